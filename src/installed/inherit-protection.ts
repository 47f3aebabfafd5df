/**
 * Loads the configuration of a call by one rule: either the file or the flags say where, and protection follows the data.
 * Passwords and store keys are never inherited, because flags can name any address.
 */
import { type Call, type CommandName, leadsToBackup, traitsOf, usesEtcd } from '../config/command-traits.ts';
import { isDefaultFilePutAside } from '../config/load/choose-file.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { realFiles, rereadable } from '../config/load/file-access.ts';
import { isEmptyList } from '../config/load/given-values.ts';
import { type HostCluster, type HostFile, readHostFile } from '../config/load/host-file.ts';
import { loadConfig, type LoadedConfig, type LoadInput } from '../config/load/load.ts';
import { ConfigError } from '../config/load/problems.ts';
import type { Given, GivenValue } from '../config/load/schema.ts';
import { storeWordsOf } from '../config/load/store-selection.ts';
import { UNNAMED_CLUSTER } from '../config/options/cluster.ts';
import { storeAddressOf } from '../config/store-locations.ts';
import type { ClusterConfig, Secret } from '../config/types.ts';
import { usageError } from '../errors.ts';
import { orUndefined } from '../util/values.ts';
import { closest } from '../util/suggestions.ts';

export interface CommandCall extends Call {
  readonly name: CommandName;
}

/** How a call uses the data of its cluster. */
interface DataUse {
  readonly talksToEtcd: boolean;
  readonly readsStore: boolean;
  readonly storesData: boolean;
  /** `import` and `copy` handle the data of any etcd, and leave signatures as they are. */
  readonly isTransfer: boolean;
}

/** A call without a file, beside the file of this host. */
interface Situation {
  readonly call: CommandCall;
  readonly use: DataUse;
  readonly own: ClusterConfig;
  readonly host: HostFile;
  readonly atEndpoints: readonly HostCluster[];
  readonly atStores: readonly HostCluster[];
}

/** A second etcd on this host often has one of these names too: without --cluster, and from `init` or the examples. */
const COMMON_NAMES: ReadonlySet<string> = new Set([UNNAMED_CLUSTER, 'main']);

/** These restore nothing. With trusted keys, they would never verify or prune the backups of a user who cannot sign. */
const KEEP_SERIES: ReadonlySet<CommandName> = new Set(['backup', 'run', 'prune']);

const WHOLE_FILE = { kind: 'file', path: DEFAULT_FILE, line: 0 } as const;
const CHECK_FILE = `etcd-warden config check --config ${DEFAULT_FILE}`;

/**
 * @param findLocal looks for the etcd of this host, once the settings of the call are known to be valid
 * @throws ConfigError
 */
export async function loadProtectedConfig(
  call: CommandCall,
  given: LoadInput,
  findLocal?: (loaded: LoadedConfig) => Promise<LoadInput['local']>,
): Promise<LoadedConfig> {
  const { flags = {}, env = process.env } = given;
  const input = { ...given, files: rereadable(given.files ?? realFiles) };
  const warnings: string[] = [];
  const host = isDefaultFilePutAside(flags, env) ? readHostFile(input.files, env, warnings) : undefined;
  const storeName = host && findStoreName(host, input, warnings);
  if (storeName !== undefined) return loadNamedStore(storeName, call, input);

  const draft = { ...input, mayInherit: host !== undefined };
  const configured = loadConfig(draft);
  const local = (await findLocal?.(configured)) ?? input.local;
  const connected = local === input.local ? configured : loadConfig({ ...draft, local });
  const loaded = host === undefined ? connected : await inherit(call, host, connected, { ...input, local });
  return { ...loaded, warnings: [...warnings, ...loaded.warnings] };
}

function findStoreName({ storeNames }: HostFile, { flags = {}, env = process.env }: LoadInput, warnings: string[]): string | undefined {
  for (const word of storeWordsOf(flags, env)) {
    if (storeNames.includes(word)) return word;
    const similar = closest(word, storeNames);
    if (similar !== undefined)
      warnings.push(`${word} means the directory ./${word}; did you mean the store ${similar} of ${DEFAULT_FILE}?`);
  }
  return undefined;
}

/** The name of a store selects the file, which then says where everything is. */
async function loadNamedStore(store: string, call: CommandCall, input: LoadInput): Promise<LoadedConfig> {
  const hint = `${store} is a store of ${DEFAULT_FILE}, so that file applies. For a directory, write ./${store}`;
  let loaded: LoadedConfig;
  try {
    loaded = loadConfig({ ...input, flags: { ...input.flags, config: DEFAULT_FILE }, endpointsFlag: false });
  } catch (error) {
    throw error instanceof ConfigError ? Object.assign(error, { hint }) : error;
  }
  const { env = process.env } = input;
  const variable = ['ETCD_WARDEN_ENDPOINTS', 'ETCDCTL_ENDPOINTS'].find((name) => env[name]);
  const { etcd, writesBackups } = traitsOf(call.name);
  const actsOnEtcd = usesEtcd(call.name, call) && (etcd !== 'consulted' || writesBackups === true);
  if (variable === undefined || !actsOnEtcd) return loaded;
  const clusters = Object.values(loaded.config.clusters).filter(({ name }) => name === (loaded.selected.cluster ?? name));
  const configured = clusters.flatMap(({ endpoints }) => endpoints);
  if (await sharesEndpoint(configured, env[variable]!.split(/[\s,]+/))) return loaded;
  throw usageError(
    `${variable} names none of the endpoints of ${DEFAULT_FILE} (${configured.join(', ')})`,
    `${hint}. For the etcd of the file, unset ${variable}`,
  );
}

async function sharesEndpoint(first: readonly string[], second: readonly string[]): Promise<boolean> {
  const { haveSharedEndpoint } = await import('../platform/instances/endpoints.ts');
  return haveSharedEndpoint(first, second);
}

async function inherit(call: CommandCall, host: HostFile, { config, selected }: LoadedConfig, input: LoadInput): Promise<LoadedConfig> {
  const own = Object.values(config.clusters)[0]!;
  const addresses = Object.values(config.stores).map(storeAddressOf);
  const use = dataUseOf(call, own, addresses.length > 0);
  // A cluster whose endpoints cannot be read may be any etcd.
  const isAtEndpoints = async ({ settings: { endpoints } }: HostCluster): Promise<boolean> =>
    use.talksToEtcd && (endpoints.length === 0 || sharesEndpoint(endpoints, own.endpoints));
  const shared = await Promise.all(host.clusters.map(isAtEndpoints));
  const atEndpoints = host.clusters.filter((_, index) => shared[index]);
  const atStores = host.clusters.filter(({ storeAddresses }) => storeAddresses.some((address) => addresses.includes(address)));
  const situation = { call, use, own, host, atEndpoints, atStores };
  const loaded = loadInheriting(situation, own.name, input);
  if (!use.readsStore || selected.cluster !== undefined) return loaded;

  // Only the store shows whose backups the command reads.
  const byName = new Map<string, ClusterConfig>();
  const settingsFor = (name: string): ClusterConfig => {
    if (!byName.has(name)) byName.set(name, loadInheriting(situation, name, input).config.clusters[own.name]!);
    return byName.get(name)!;
  };
  return { ...loaded, config: { ...loaded.config, settingsFor } };
}

function dataUseOf(call: CommandCall, own: ClusterConfig, hasStores: boolean): DataUse {
  const { etcd, stores, writesBackups = false } = traitsOf(call.name);
  const isTransfer = call.name === 'import' || call.name === 'copy';
  // `config` shows what the other commands get with its flags.
  const isConfig = call.name === 'config';
  const readsStore = hasStores && (stores === 'from' || (isConfig && call.flags.has('--from')));
  const needsEtcd = etcd === 'required' && !(isConfig && readsStore);
  // A profile may export the endpoints of another etcd than the one whose backups are read.
  const namesEtcd = usesEtcd(call.name, call) && (call.flags.has('--endpoints') || (writesBackups && own.hasGivenEndpoints));
  const storesData = hasStores && (writesBackups || isTransfer || (isConfig && !readsStore));
  return { talksToEtcd: !isTransfer && (needsEtcd || namesEtcd), readsStore, storesData, isTransfer };
}

/**
 * Finds the cluster of the file whose data the call uses.
 * @param name of the cluster in the stores
 * @returns several clusters if only a store that they share matches
 */
function findMatches({ call, use, own, host, atEndpoints, atStores }: Situation, name: string): readonly HostCluster[] {
  const named = host.clusters.filter(({ settings }) => settings.name === name);
  // A name that the file lacks, and that the operator has not given, may come from anyone who can write to the store.
  const isOtherName = name !== UNNAMED_CLUSTER && (named.length > 0 || own.name === name);
  const byStore = isOtherName ? atStores.filter((cluster) => named.includes(cluster)) : atStores;
  // The endpoints of a reader say where the data goes, not whose it is.
  const owners = named.length > 0 ? named : byStore;
  if (use.readsStore && !use.storesData && owners.length > 0) return owners;

  const byName = use.readsStore || !COMMON_NAMES.has(name) ? named : [];
  const worksOnEtcd = use.talksToEtcd && leadsToBackup(call.name, call) && call.name !== 'restore';
  const isUnnamed = use.readsStore && !worksOnEtcd && name === UNNAMED_CLUSTER;
  // A recovery stores a backup, which must not be plain only because the file has several clusters.
  const byHost = isUnnamed && (host.clusters.length === 1 || (use.storesData && byStore.length === 0)) ? host.clusters : [];
  const candidates = [...atEndpoints, ...byName, ...(byStore.length === 1 ? byStore : []), ...byHost];
  if (candidates.length === 0) return byStore;
  return candidates.toSorted((a, b) => strengthOf(b) - strengthOf(a)).slice(0, 1);
}

/** A file may have one etcd twice, for example with two schedules. Its most protected entry counts. */
function strengthOf({ settings, protection, unread }: HostCluster): number {
  const hasKey = !isEmptyList(protection.get('encryption.recipients')?.value) || settings.encryption.identityOrigin === 'named';
  if (hasKey || unread.includes('encryption')) return 3;
  const paths = [...protection.keys(), ...unread];
  if (paths.some((path) => path.startsWith('signing'))) return 2;
  return paths.length > 0 ? 1 : 0;
}

/** Loads the call again, with the protection that the file gives the backups of this name. */
function loadInheriting(situation: Situation, name: string, input: LoadInput): LoadedConfig {
  const { call, use, own, host, atStores } = situation;
  const matches = findMatches(situation, name);
  const unread = new Set([...host.unread, ...matches.flatMap((match) => match.unread)]);
  const hasHostStore = matches.some((match) => atStores.includes(match));
  const common = commonProtectionOf(matches, use);
  const inherited = new Map([...common].filter(([path, { secret }]) => wantsOption(situation, path) && isReadable(secret)));
  const keepsHistory = unread.has('maintenance') || leavesOutMaintenance(call, matches);
  if (keepsHistory) inherited.set('maintenance.compaction', { value: 'off', origin: WHOLE_FILE });
  const loaded = loadConfig({ ...input, inherited });

  const cluster = loaded.config.clusters[own.name]!;
  const identity = chooseIdentity(situation, matches[0], secretOf(common, 'encryption.identity'), cluster.encryption);
  const encryption = { ...cluster.encryption, ...identity };
  const inheritsKey = identity?.identityOrigin === 'named' || encryption.recipients.length > own.encryption.recipients.length;
  const otherwise = atStores.length > 0 ? 'same-store' : undefined;
  const inheritsTrust = cluster.signing.trusted.length > own.signing.trusted.length;
  const protectedCluster: ClusterConfig = {
    ...cluster,
    encryption: { ...encryption, hostFile: inheritsKey ? 'inherited' : unread.has('encryption') ? 'unread' : otherwise },
    signing: {
      ...cluster.signing,
      hostFile: trustOriginOf(situation, cluster, name, unread.has('signing')),
      isForOtherStores: inheritsTrust && atStores.length === 0,
    },
  };

  const warnings = unread.size === 0 ? [] : [`${DEFAULT_FILE} has a mistake that may hide protection: see \`${CHECK_FILE}\``];
  const signingKey = secretOf(common, 'signing.key');
  if (signingKey !== undefined && cluster.signing.key === undefined && use.storesData && call.name !== 'copy')
    warnings.push(
      `new backups are not signed, because the key of ${DEFAULT_FILE} (${signingKey.origin}) cannot be read: run as root, or add --signing-key-file`,
    );
  const config = { ...loaded.config, clusters: { [own.name]: protectedCluster } };
  return { ...loaded, config, warnings: [...loaded.warnings, ...warnings], hasHostStore };
}

/** A cron line may do the maintenance that the service leaves out. Of that, only compaction removes data. */
function leavesOutMaintenance({ name }: CommandCall, matches: readonly HostCluster[]): boolean {
  const isAutomatic = name === 'run' || name === 'config';
  return isAutomatic && matches.length > 0 && matches.every(({ settings }) => !settings.maintenance.enabled);
}

function trustOriginOf(
  { call, use, own, host, atStores }: Situation,
  { signing }: ClusterConfig,
  name: string,
  isUnread: boolean,
): ClusterConfig['signing']['hostFile'] {
  if (signing.trusted.length === 0) return isUnread && use.readsStore ? 'unread' : undefined;
  if (own.signing.trusted.length > 0) return undefined;
  const hasNameOfFile = !COMMON_NAMES.has(name) && host.clusters.some(({ settings }) => settings.name === name);
  const mayBeOwnSeries = atStores.length === 0 && !hasNameOfFile;
  return mayBeOwnSeries && KEEP_SERIES.has(call.name) ? 'if-signed' : 'inherited';
}

/** Returns what all these clusters agree on. A reader trusts the keys of each, because the backups may be of any. */
function commonProtectionOf(matches: readonly HostCluster[], { readsStore }: DataUse): Given {
  const textOf = (given: GivenValue | undefined): string => String(given?.value);
  const isCommon = ([path, given]: [string, GivenValue]): boolean =>
    matches.every(({ protection }) => textOf(protection.get(path)) === textOf(given));
  const common = new Map([...(matches[0]?.protection ?? [])].filter(isCommon));
  const trusted = matches.flatMap(({ protection }) => protection.get('signing.trusted') ?? []);
  if (readsStore && trusted[0] !== undefined)
    common.set('signing.trusted', { ...trusted[0], value: trusted.flatMap(({ value }) => value as readonly string[]) });
  return common;
}

function wantsOption(situation: Situation, path: string): boolean {
  const { use, own } = situation;
  if (path === 'encryption.recipients') return wantsEncryption(situation);
  if (path === 'signing.trusted') return !use.isTransfer;
  // See leavesOutMaintenance().
  if (path === 'maintenance.enabled') return false;
  // A credential of the call is not among its given values.
  if (path.startsWith('encryption.identity')) return own.encryption.identity === undefined;
  return !path.startsWith('signing.key') || own.signing.key === undefined;
}

/** A command that only reads needs no recipients, and its backups may be encrypted for others. */
function wantsEncryption({ call, use }: Situation): boolean {
  if (call.flags.has('--accept-less-protection')) return false;
  return use.storesData || call.name === 'config' || leadsToBackup(call.name, call);
}

/** @returns undefined if the call keeps its own identity, or there is none */
function chooseIdentity(
  situation: Situation,
  match: HostCluster | undefined,
  ofMatch: Secret | undefined,
  { recipients, identity }: ClusterConfig['encryption'],
): Pick<ClusterConfig['encryption'], 'identity' | 'identityOrigin'> | undefined {
  const { call, use, own, host, atStores } = situation;
  const needsKey = use.storesData && wantsEncryption(situation) && recipients.length === 0 && own.encryption.identityOrigin !== 'named';
  // It gives the recipients. If it is unreadable, the command must fail.
  if (needsKey && ofMatch !== undefined && match?.settings.encryption.identityOrigin === 'named')
    return { identity: ofMatch, identityOrigin: 'named' };
  if (own.encryption.identity !== undefined) return undefined;
  const mustFit = match !== undefined && atStores.includes(match) && own.encryption.recipients.length === 0;
  if (identity !== undefined) return { identity, identityOrigin: mustFit ? 'found' : 'borrowed' };
  // An identity is sent nowhere, and a name does not always show whose backups these are.
  const all = use.readsStore || call.flags.has('--from') ? joinIdentities(host.clusters) : undefined;
  return all && { identity: all, identityOrigin: 'borrowed' };
}

/** An identity file may hold several identities. */
function joinIdentities(clusters: readonly HostCluster[]): Secret | undefined {
  const secrets = clusters.flatMap(({ protection }) => secretOf(protection, 'encryption.identity') ?? []).filter(isReadable);
  const distinct = [...new Map(secrets.map((secret) => [secret.read(), secret])).values()];
  if (distinct.length <= 1) return distinct[0];
  return { origin: `the identities of ${DEFAULT_FILE}`, read: () => distinct.map((secret) => secret.read()).join('\n') };
}

function secretOf(protection: Given, path: string): Secret | undefined {
  return (protection.get(path) ?? protection.get(`${path}File`))?.secret;
}

function isReadable(secret: Secret | undefined): boolean {
  return secret === undefined || orUndefined(() => secret.read()) !== undefined;
}
