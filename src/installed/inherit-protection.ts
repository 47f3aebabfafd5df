/**
 * Loads the configuration of a call by one rule: either the file or the flags say where, and protection follows the data.
 * Passwords and store keys are never inherited, because flags can name any address.
 */
import { type Call, type CommandName, hasTask, leadsToBackup, traitsOf, usesEtcd } from '../config/command-traits.ts';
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
import { maximum, orUndefined } from '../util/values.ts';
import { closest } from '../util/suggestions.ts';
import type * as Identify from './identify-etcd.ts';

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
  /** The clusters of the file that are the call's etcd. */
  readonly atEndpoints: readonly HostCluster[];
  readonly atStores: readonly HostCluster[];
}

/** The questions that addresses do not answer. They query etcd, this host and the stores. */
export type Identifier = Pick<typeof Identify, 'fetchAdvertisedUrls' | 'isSourceOfBackups'>;

const IDENTIFIER: Identifier = {
  fetchAdvertisedUrls: async (...args) => (await import('./identify-etcd.ts')).fetchAdvertisedUrls(...args),
  isSourceOfBackups: async (...args) => (await import('./identify-etcd.ts')).isSourceOfBackups(...args),
};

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
  identifier = IDENTIFIER,
): Promise<LoadedConfig> {
  const { flags = {}, env = process.env } = given;
  const input = { ...given, files: rereadable(given.files ?? realFiles) };
  const warnings: string[] = [];
  const host = isDefaultFilePutAside(flags, env) ? readHostFile(input.files, env, flags, warnings) : undefined;
  const storeName = host && findStoreName(host, input, warnings);
  if (storeName !== undefined) return loadNamedStore(storeName, call, input);

  const draft = { ...input, mayInherit: host !== undefined };
  const configured = loadConfig(draft);
  const local = (await findLocal?.(configured)) ?? input.local;
  const connected = local === input.local ? configured : loadConfig({ ...draft, local });
  const loaded = host === undefined ? connected : await inherit(call, host, connected, { ...input, local }, identifier);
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

async function inherit(
  call: CommandCall,
  host: HostFile,
  { config, selected }: LoadedConfig,
  input: LoadInput,
  identifier: Identifier,
): Promise<LoadedConfig> {
  const own = Object.values(config.clusters)[0]!;
  const addresses = Object.values(config.stores).map(storeAddressOf);
  const use = dataUseOf(call, own, addresses.length > 0);
  // The endpoints of a mere reader decide little, so its etcd is not queried.
  const isMereReader = use.readsStore && !leadsToBackup(call.name, call);
  const atEndpoints = use.talksToEtcd ? await findAtEndpoints(own, host.clusters, isMereReader ? undefined : identifier) : [];
  const atStores = host.clusters.filter(({ storeAddresses }) => storeAddresses.some((address) => addresses.includes(address)));
  const situation = { call, use, own, host, atEndpoints, atStores };
  const loaded = { ...loadInheriting(situation, own.name, input), ...limitsByClusterId(situation, input, identifier) };
  if (!use.readsStore || selected.cluster !== undefined) return loaded;

  // Only the store shows whose backups the command reads.
  const byName = new Map<string, ClusterConfig>();
  const settingsFor = (name: string): ClusterConfig => {
    if (!byName.has(name)) byName.set(name, loadInheriting(situation, name, input).config.clusters[own.name]!);
    return byName.get(name)!;
  };
  return { ...loaded, config: { ...loaded.config, settingsFor } };
}

async function findAtEndpoints(
  own: ClusterConfig,
  clusters: readonly HostCluster[],
  identifier: Identifier | undefined,
): Promise<HostCluster[]> {
  // A cluster whose endpoints cannot be read may be any etcd.
  const findSharing = (urls: readonly string[]): Promise<HostCluster[]> =>
    filterAsync(clusters, async ({ settings: { endpoints } }) => endpoints.length === 0 || sharesEndpoint(endpoints, urls));
  const direct = await findSharing(own.endpoints);
  const strength = maximum([0, ...direct.map(strengthOf)]);
  const stronger = clusters.filter((cluster) => strengthOf(cluster) > strength).flatMap(({ settings }) => settings.endpoints);
  if (identifier === undefined || stronger.length === 0) return direct;
  // The command handles no signals yet, so they end the process.
  const advertised = await identifier.fetchAdvertisedUrls(own, stronger, new AbortController().signal);
  return findSharing([...own.endpoints, ...advertised]);
}

async function filterAsync<T>(items: readonly T[], matches: (item: T) => Promise<boolean>): Promise<T[]> {
  const matched = await Promise.all(items.map(matches));
  return items.filter((_, index) => matched[index]);
}

/** Any etcd's backups may be called `default`. Of the limits of compaction, a restore acts only on `off`. */
function limitsByClusterId(situation: Situation, input: LoadInput, identifier: Identifier): Pick<LoadedConfig, 'settingsForBackups'> {
  const { call, use, own, host, atEndpoints } = situation;
  const { config } = host;
  const limiting = host.clusters.filter(
    ({ settings, unread }) => settings.maintenance.compaction === 'off' || unread.includes('maintenance'),
  );
  const restores = use.readsStore && hasTask(traitsOf(call.name), 'restore') && call.name !== 'export';
  const recoversEtcdOfFile = call.name === 'recover' && atEndpoints.length > 0;
  if (!restores || recoversEtcdOfFile || config === undefined || limiting.length === 0) return {};
  return {
    async settingsForBackups(name, backups, signal) {
      if (name !== UNNAMED_CLUSTER || backups.length === 0) return undefined;
      const owners = await filterAsync(limiting, ({ settings }) => identifier.isSourceOfBackups(settings, config, backups, signal));
      return loadInheriting(situation, name, input, owners.slice(0, 1)).config.clusters[own.name];
    },
  };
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
function findMatches(situation: Situation, name: string): readonly HostCluster[] {
  const { use, host, atEndpoints } = situation;
  const { named, byStore, owners } = findOwners(situation, name);
  // The endpoints of a reader say where the data goes, not whose it is.
  if (use.readsStore && !use.storesData && owners.length > 0) return owners;

  const byName = use.readsStore || !COMMON_NAMES.has(name) ? named : [];
  const isUnnamed = use.readsStore && !readsBackupsOfEtcd(situation) && name === UNNAMED_CLUSTER;
  // A recovery stores a backup, which must not be plain only because the file has several clusters.
  const byHost = isUnnamed && (host.clusters.length === 1 || (use.storesData && byStore.length === 0)) ? host.clusters : [];
  const candidates = [...atEndpoints, ...byName, ...(byStore.length === 1 ? byStore : []), ...byHost];
  if (candidates.length === 0) return byStore;
  return candidates.toSorted((a, b) => strengthOf(b) - strengthOf(a)).slice(0, 1);
}

/** Finds the clusters of the file that store backups of this name, or use the call's stores. */
function findOwners({ own, host, atStores }: Situation, name: string): Record<'named' | 'byStore' | 'owners', readonly HostCluster[]> {
  const named = host.clusters.filter(({ settings }) => settings.name === name);
  // A name that the file lacks, and that the operator has not given, may come from anyone who can write to the store.
  const isOtherName = name !== UNNAMED_CLUSTER && (named.length > 0 || own.name === name);
  const byStore = isOtherName ? atStores.filter((cluster) => named.includes(cluster)) : atStores;
  return { named, byStore, owners: named.length > 0 ? named : byStore };
}

/** Whether the command takes the backups that it reads for those of the etcd that it names. */
function readsBackupsOfEtcd({ call, use }: Situation): boolean {
  return use.talksToEtcd && leadsToBackup(call.name, call) && call.name !== 'restore';
}

interface ReaderTrust {
  readonly trusted: GivenValue | undefined;
  /** The keys apply only if one of them has signed a backup in these stores. */
  readonly isIfSigned: boolean;
  /** The clusters whose keys count. */
  readonly lenders: readonly HostCluster[];
}

/** A reader's keys follow the backups, not its endpoints. Any cluster of the file may have written backups called `default`. */
function readerTrustOf(situation: Situation, name: string): ReaderTrust {
  const { host, atEndpoints } = situation;
  const checksSignatures = ({ protection, unread }: HostCluster): boolean =>
    protection.has('signing.trusted') || unread.includes('signing');
  const { owners } = findOwners(situation, name);
  const isOfOtherEtcd = readsBackupsOfEtcd(situation) && !atEndpoints.some(checksSignatures);
  const mayBeOfAnyCluster = name === UNNAMED_CLUSTER && !isOfOtherEtcd && !owners.some(checksSignatures);
  const lenders = mayBeOfAnyCluster ? host.clusters : owners;
  const lists = lenders.flatMap(({ protection }) => protection.get('signing.trusted') ?? []);
  const trusted = lists[0] && { ...lists[0], value: [...new Set(lists.flatMap(({ value }) => value as readonly string[]))] };
  return { trusted, lenders, isIfSigned: mayBeOfAnyCluster && owners.length > 0 };
}

/** A file may have one etcd twice, for example with two schedules. Its most protected entry counts. */
function strengthOf({ settings, protection, unread }: HostCluster): number {
  const hasKey = !isEmptyList(protection.get('encryption.recipients')?.value) || settings.encryption.identityOrigin === 'named';
  if (hasKey || unread.includes('encryption')) return 3;
  const paths = [...protection.keys(), ...unread];
  if (paths.some((path) => path.startsWith('signing'))) return 2;
  return paths.length > 0 ? 1 : 0;
}

/**
 * Loads the call again, with the protection that the file gives the backups of this name.
 * @param limiting the clusters whose limits of compaction apply. Default: the matching ones
 */
function loadInheriting(situation: Situation, name: string, input: LoadInput, limiting?: readonly HostCluster[]): LoadedConfig {
  const { call, use, own, host, atStores } = situation;
  const matches = findMatches(situation, name);
  const reader = use.readsStore ? readerTrustOf(situation, name) : undefined;
  const lenders = { encryption: matches, signing: reader?.lenders ?? matches, maintenance: limiting ?? matches };
  const isUnread = (section: keyof typeof lenders): boolean => [host, ...lenders[section]].some(({ unread }) => unread.includes(section));
  const unread = new Set((['encryption', 'signing', 'maintenance'] as const).filter(isUnread));
  const hasHostStore = matches.some((match) => atStores.includes(match));
  const common = new Map([
    ...commonProtectionOf(matches).filter(([path]) => !isLimit(path)),
    ...commonProtectionOf(lenders.maintenance).filter(([path]) => isLimit(path)),
  ]);
  if (reader !== undefined) common.delete('signing.trusted');
  if (reader?.trusted !== undefined) common.set('signing.trusted', reader.trusted);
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
      hostFile: reader?.isIfSigned === true && inheritsTrust ? 'if-signed' : trustOriginOf(situation, cluster, name, unread.has('signing')),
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

function isLimit(path: string): boolean {
  return path.startsWith('maintenance.');
}

/** Returns what all these clusters agree on. */
function commonProtectionOf(matches: readonly HostCluster[]): [string, GivenValue][] {
  const textOf = (given: GivenValue | undefined): string => String(given?.value);
  const isCommon = ([path, given]: [string, GivenValue]): boolean =>
    matches.every(({ protection }) => textOf(protection.get(path)) === textOf(given));
  return [...(matches[0]?.protection ?? [])].filter(isCommon);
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
