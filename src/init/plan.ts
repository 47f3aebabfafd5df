/** Decides what `init` writes. It reads from this host, etcd and the stores, and changes nothing. */
import { resolve } from 'node:path';
import { hasConfiguredKey } from '../catalog/plain-data.ts';
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { realFiles } from '../config/load/file-access.ts';
import { mergeGiven } from '../config/load/given-values.ts';
import { storeWordsOf } from '../config/load/store-selection.ts';
import { OPTIONS } from '../config/options/table.ts';
import type { ClusterConfig, Config } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { drillBytesOf } from '../data-dir/drill-directory.ts';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { readNearestFreeBytes } from '../disk/free-space.ts';
import { refuseSpecialFile } from '../disk/special-file.ts';
import { refused, usageError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import type { ClusterView } from '../etcd/types.ts';
import { isSameFile } from '../platform/instances/files.ts';
import { findInServicePath, isScript, type UnitBinary } from '../platform/instances/units.ts';
import { findDataDirOnSameDevice } from '../platform/shared-device.ts';
import { probeIsExposedBeforeUse, readableShareError } from '../store/local/network-share.ts';
import { maximum, orUndefined, pushAll } from '../util/values.ts';
import { borrowNetworkVariables } from '../util/net/proxy.ts';
import { formatHistory } from '../util/units.ts';
import { addRetention } from './add-retention.ts';
import { agreeOnCluster, clusterNamesIn, optionsIn, recordOf } from './config-text.ts';
import { requireResponsiveDisk, resolveLinks } from './directories.ts';
import { addStoreAccess, readDraft, type Draft, type ExistingFile } from './draft.ts';
import { addEncryption, checkExistingKey, IDENTITY, type IdentitySource } from './encryption.ts';
import { chooseEndpoints } from './endpoints.ts';
import { planRecord } from './etcd-record.ts';
import { exists, moveAsideCommandOf, type NewFile, readState } from './files.ts';
import { chooseEtcd, type ChosenEtcd, type InitRequest } from './local-etcd.ts';
import { addNetworkAccess, readSavedEnvironment, type ServiceAccess } from './network.ts';
import { clusterFlagsOf, readExistingFile, refuseSecondName, shareKeys, shareStores } from './other-clusters.ts';
import { isExample } from './packaged-files.ts';
import { earlierChoicesOf, type EarlierChoices } from './retention-choices.ts';
import { planService, type ServicePlan } from './service.ts';
import { findUnnamedBackups } from './stores.ts';

const DEFAULT_STORE = '/var/lib/etcd-warden/backups';

export type InitContext = Omit<JobContext, 'config'>;

export interface InitPlan extends Omit<ServicePlan, 'files'> {
  readonly draft: Draft;
  readonly config: Config;
  /** The options that the cluster gets from `clusterDefaults`. */
  readonly inherited: readonly string[];
  readonly etcd: ChosenEtcd;
  readonly view: ClusterView;
  /** Undefined without encryption. */
  readonly identity: IdentitySource | undefined;
  /** The identity cannot decrypt the newest backup, and the warnings say so. */
  readonly hasWarnedOfKey: boolean;
  /** The configuration is last. Of an existing one, it has only the lines of the cluster. */
  readonly files: readonly (NewFile & { readonly exists: boolean })[];
  /** The new name of the example configuration, if that is in the way. */
  readonly movesExampleTo: string | undefined;
}

/** @throws WardenError `refused` if a file is in the way or the service could not work; errors of etcd and the stores */
export async function planInit(request: InitRequest, context: InitContext): Promise<InitPlan> {
  const { env } = request;
  const { signal, logger, progress } = context;
  const path = resolve((givenOf(request, 'config') as string | undefined) ?? DEFAULT_FILE);
  await refuseSpecialFile(path, 'the service reads its configuration from a file; --dry-run prints the configuration');
  if (mergeGiven(OPTIONS.cluster, { env, flags: request.flags }).has('backup.enabled'))
    throw usageError(
      'init sets up backups, so it does not accept --no-backups or ETCD_WARDEN_BACKUPS',
      'for maintenance alone, write the configuration in docs/guides/maintenance.md#maintenance-without-backups',
    );
  const text = (await isExample(path)) ? undefined : orUndefined(() => realFiles.read(path));
  if (text !== undefined && request.flags['noConfig'] === true)
    throw usageError(`init cannot ignore ${path}, because it writes that file`, 'omit --no-config, or write another file with --config');
  const name = givenOf(request, 'cluster') as string | undefined;
  const existing = text === undefined || name === undefined ? undefined : await readExistingFile(path, text, name, env);
  const etcd = await chooseEtcd(request, signal);
  const { draft, access } =
    existing === undefined
      ? await draftWholeFile(path, text, etcd, request, signal)
      : await draftAddition(path, existing, etcd, request, signal);
  const identity = await offerEncryption(draft, etcd, request);
  const { config: preliminary } = draft.load();
  if (identity === undefined) await refuseReadableStores(preliminary, signal);

  progress({ step: 'ask', message: 'querying the members and the stores' });
  const view = await probeCluster(accessOf(preliminary.clusters[draft.cluster]!), { signal, logger });
  if (existing !== undefined) refuseSecondName(preliminary.clusters[draft.cluster]!, view, etcd, existing);
  const earlier = text === undefined ? undefined : earlierChoicesOf(text, name ?? clusterNamesIn(text)[0] ?? '');
  const chosen = chooseEndpoints(preliminary.clusters[draft.cluster]!.endpoints, view, earlier?.endpoints);
  draft.set(draft.option('endpoints'), chosen.endpoints);
  pushAll(draft.notes, describeCompaction(preliminary.clusters[draft.cluster]!));
  const warnings = [...access.warnings];
  if (chosen.warning !== undefined) warnings.push(chosen.warning);
  if (name === undefined) pushAll(warnings, await continueUnnamedBackups(draft, view, identity, { ...context, config: preliminary }));
  pushAll(warnings, await addDiskSettings(draft, { view, etcd, identity, earlier }, { ...context, config: draft.load().config }));
  const keyWarning = await checkExistingKey(draft, identity, { ...context, config: draft.load().config });
  if (keyWarning !== undefined) warnings.push(keyWarning);
  pushAll(warnings, await addDrillBinary(draft, etcd.binary));
  if (identity === undefined)
    warnings.push(
      `the backups are not encrypted${etcd.filesPreset === undefined ? '' : ', and lack the files of the control plane'}: --encrypt changes that`,
    );

  const loaded = draft.load();
  const ofCluster = loaded.entries.filter((entry) => entry.path.startsWith(draft.option('')));
  const inherited = ofCluster.filter(({ origin }) => origin.kind === 'file' && origin.isInherited === true);
  const service = await planService(draft, loaded, access, signal);
  const isRemoteAddition = existing !== undefined && etcd.name === undefined;
  const record = isRemoteAddition ? [] : (await planRecord(signal)).files;
  return {
    ...service,
    ...(await readExisting([...service.files, ...record], draft, text)),
    draft,
    config: loaded.config,
    inherited: inherited.map(({ option }) => option.path),
    etcd,
    view,
    identity,
    hasWarnedOfKey: keyWarning !== undefined,
    warnings: [...warnings, ...service.warnings],
  };
}

function givenOf({ flags, env }: InitRequest, flag: string): unknown {
  return flags[flag] ?? (env[`ETCD_WARDEN_${flag.toUpperCase()}`] || undefined);
}

interface Started {
  readonly draft: Draft;
  readonly access: ServiceAccess;
}

/** @param text of the file, if it exists */
async function draftWholeFile(
  path: string,
  text: string | undefined,
  etcd: ChosenEtcd,
  request: InitRequest,
  signal: AbortSignal,
): Promise<Started> {
  const { env, ask } = request;
  const question = 'Store for the backups (a directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX)';
  const hasStore = (givenOf(request, 'to') ?? givenOf(request, 'from')) !== undefined;
  const store = hasStore ? {} : { to: (await ask?.(question, DEFAULT_STORE)) ?? DEFAULT_STORE };
  const flags = { ...request.flags, ...etcd.flags, ...store, cluster: givenOf(request, 'cluster') ?? 'main' };
  const inFile = Object.keys(recordOf(optionsIn(text ?? '')['stores']));
  const named = storeWordsOf(flags, env).find((word) => inFile.includes(word));
  if (named !== undefined)
    throw usageError(
      `${named} is a store of ${path}, which init names only for a cluster that it adds`,
      `to add one, give it a new --cluster NAME. For a directory, write ./${named}`,
    );
  const { draft, given } = readDraft(path, flags, env);
  await requireResponsiveStores(given.config, signal);
  const saved = await readSavedEnvironment();
  borrowNetworkVariables(saved?.outside ?? {}, env);
  const storeAccess = await addStoreAccess(draft, Object.values(given.config.stores), env);
  const access = await addNetworkAccess(draft, storeAccess, env, saved);
  return { draft, access: { ...access, warnings: [...given.warnings, ...access.warnings] } };
}

/** The service already reaches the stores of its file. */
async function draftAddition(
  path: string,
  existing: ExistingFile,
  etcd: ChosenEtcd,
  request: InitRequest,
  signal: AbortSignal,
): Promise<Started> {
  const flags = { ...clusterFlagsOf(request.flags, existing.loaded), ...etcd.flags };
  const { draft, given } = readDraft(path, flags, request.env, existing);
  if (draft.inherits('backup.enabled')) draft.set(draft.option('backup.enabled'), true);
  shareStores(draft, existing, givenOf(request, 'to') ?? givenOf(request, 'from'));
  shareKeys(draft, existing, request.flags['encrypt'] === true);
  await requireResponsiveStores(draft.loadWithoutFiles(), signal);
  return { draft, access: { environment: {}, reads: [], credentialVariables: {}, keepsEnvironmentFile: false, warnings: given.warnings } };
}

async function requireResponsiveStores({ stores }: Config, signal: AbortSignal): Promise<void> {
  for (const store of Object.values(stores)) if (store.type === 'local') await requireResponsiveDisk(store.path, signal);
}

/** A script gets a key only if it asks for one: a key that nobody has copied is lost with the host. */
async function offerEncryption(draft: Draft, etcd: ChosenEtcd, { flags, ask }: InitRequest): Promise<IdentitySource | undefined> {
  const agrees = async (question: string): Promise<boolean | undefined> => {
    for (;;) {
      const response = await ask?.(`${question} (yes or no)`, 'yes');
      if (response === undefined || /^(y|yes|n|no)$/i.test(response)) return response === undefined ? undefined : /^y/i.test(response);
    }
  };
  const cluster = draft.loadWithoutFiles().clusters[draft.cluster]!;
  const { recipients } = cluster.encryption;
  const files = draft.option('backup.files');
  const isWanted = flags['encrypt'] === true || hasConfiguredKey(cluster);
  if (!isWanted && (await agrees('Encrypt the backups? A restore then needs the key, which you must keep outside the cluster.')) !== true) {
    if (draft.has(files)) throw usageError('--backup-files needs encryption', 'add --encrypt or --recipients');
    return undefined;
  }
  const sharesIdentity = draft.existing !== undefined && hasConfiguredKey(cluster) && cluster.encryption.identity !== undefined;
  const isOwn = draft.secrets.has(draft.credential(IDENTITY));
  const identity = sharesIdentity && !isOwn ? 'kept' : await addEncryption(draft, recipients);
  if (etcd.filesPreset === undefined || draft.decides('backup.files') || flags['controlPlaneFiles'] === false) return identity;
  const question =
    'Also back up the CAs and keys of the control plane? A rebuild needs them. The service can then read every file on this host.';
  if ((await agrees(question)) !== false) draft.set(files, [etcd.filesPreset]);
  return identity;
}

/** @returns warnings */
async function continueUnnamedBackups(
  draft: Draft,
  view: ClusterView,
  identity: IdentitySource | undefined,
  context: JobContext,
): Promise<string[]> {
  const backups = await findUnnamedBackups(draft.cluster, view, context);
  const name = backups[0]?.cluster;
  if (name === undefined) return [];
  draft.renameCluster(name);
  const staysPlain = identity !== undefined && backups.some(({ manifest }) => manifest.stored.encryption === 'none');
  return [
    `the store already has backups of this cluster as "${name}", so the service keeps that name, and its retention applies to them: --cluster NAME leaves them alone`,
    ...(staysPlain ? ['the earlier backups stay unencrypted'] : []),
  ];
}

/** @param text of the configuration, unless that is missing or the example */
async function readExisting(
  others: readonly NewFile[],
  draft: Draft,
  text: string | undefined,
): Promise<Pick<InitPlan, 'files' | 'movesExampleTo'>> {
  const { path, cluster, existing } = draft;
  const aside = `${path}.example`;
  const movesExample = (await isExample(path)) && (!(await exists(aside)) || (await isExample(aside)));
  const isSame = text !== undefined && agreeOnCluster(text, draft.render(), cluster);
  const names = clusterNamesIn(text ?? '');
  // Moving this file aside would end the backups of the other clusters.
  if (!isSame && names.includes(cluster) && (existing !== undefined || names.length > 1))
    throw refused(
      `init overwrites nothing, and ${path} has other settings for the cluster ${cluster}`,
      'edit that file, or add another cluster with a new --cluster NAME',
    );
  const isInTheWay = !isSame && existing === undefined && !movesExample && (await exists(path));
  const states = await Promise.all(others.map(readState));
  const different = others.filter((file, index) => states[index] === 'different' && !('replaces' in file)).map((file) => file.path);
  if (isInTheWay) different.push(path);
  if (different.length > 0)
    throw refused(
      `init overwrites nothing, and these files have other content: ${different.join(', ')}`,
      `${isInTheWay ? 'to add a cluster, give it a new --cluster NAME. Otherwise ' : ''}edit them, or move them aside and run init again: \`${moveAsideCommandOf(different)}\``,
    );
  const files = others.map((file, index) => ({ ...file, exists: states[index] === 'same' }));
  return { files: [...files, { path, content: draft.renderOwn(), exists: isSame }], movesExampleTo: movesExample ? aside : undefined };
}

// Says that the service will discard etcd's history, which an operator who sets up backups may not expect.

/** @returns sentences for the screen and for the configuration file; none if the service does not compact regularly */
export function describeCompaction({ maintenance }: ClusterConfig): string[] {
  const { enabled, compaction, keep } = maintenance;
  if (!enabled || compaction === 'off') return [];
  const kept = formatHistory(keep).replace(/^\d+$/, '$& revisions');
  const condition = compaction === 'auto' ? ', unless etcd or Kubernetes already compacts' : '';
  return [
    `The service compacts etcd's history to the last ${kept} (maintenance.keep)${condition}.`,
    'Near the quota it keeps less, whoever compacts. Older revisions can then be neither read nor watched.',
    'NOSPACE recovery can remove all history. To keep it, set maintenance.compaction to off.',
  ];
}

// Lets the service's drills start the etcd binary of this host.

/**
 * Names the unit's binary, unless the service finds it on its PATH. The drop-in then gives access to it.
 * @returns warnings
 */
async function addDrillBinary(draft: Draft, binary: UnitBinary | undefined): Promise<string[]> {
  const option = draft.option('drill.etcd');
  if (binary === undefined || draft.decides('drill.etcd') || (await isScript(binary.path))) return [];
  const onPath = await findInServicePath('etcd');
  if (onPath !== undefined && (await isSameFile('/', onPath, binary.path))) return [];
  if (!binary.isTrusted)
    return [`drills will not start ${binary.path}, because another user may change it: make root its only writer, or set drill.etcd`];
  draft.set(option, binary.path, "the binary of etcd's unit");
  return [];
}

// Finds out before `init` writes anything that a store would refuse the plain backups.

/** @throws WardenError `refused` if other users could read the backups in a directory */
async function refuseReadableStores({ stores }: Pick<Config, 'stores'>, signal: AbortSignal): Promise<void> {
  for (const store of Object.values(stores)) {
    if (store.type !== 'local' || store.readable === true) continue;
    const isExposed = await withDiskTimeout(store.path, () => probeIsExposedBeforeUse(store.path), { signal });
    if (isExposed) throw readableShareError(store.path, '--encrypt');
  }
}

// Sets retention and drills so that the daemon stays ready with the disks and keys of this host.

interface HostFacts {
  readonly view: ClusterView;
  readonly etcd: ChosenEtcd;
  readonly identity: IdentitySource | undefined;
  readonly earlier: EarlierChoices | undefined;
}

/**
 * @returns warnings
 * @throws WardenError `refused` if a store is inside etcd's data directory, or the default retention would remove stored backups
 */
async function addDiskSettings(draft: Draft, facts: HostFacts, context: JobContext): Promise<string[]> {
  const { config } = context;
  const { dataDir = facts.etcd.dataDir } = config.clusters[draft.cluster]!;
  const stores = Object.values(config.stores);
  const paths = stores.flatMap((store) => (store.type === 'local' ? [store.path] : []));
  const warnings: string[] = [];
  for (const path of paths)
    if (dataDir !== undefined && `${await resolveLinks(path)}/`.startsWith(`${await resolveLinks(dataDir)}/`))
      throw refused(`the store ${path} is inside etcd's data directory ${dataDir}`, 'choose a directory outside it');
  if (paths.length === stores.length) {
    warnings.push('unless the store is a network share, the backups are lost with this host: add a bucket (docs/guides/stores.md)');
    if (facts.view.members.length > 1)
      warnings.push('only one daemon of a cluster takes backups: to run it on several hosts, give them the same store');
  }
  pushAll(warnings, await addRetention(draft, databaseBytesOf(facts.view), facts.earlier, context));
  pushAll(warnings, await addDrills(draft, config, facts));
  return warnings;
}

async function addDrills(draft: Draft, config: Config, { view, etcd, identity, earlier }: HostFacts): Promise<string[]> {
  const { drill, endpoints, dataDir = etcd.dataDir } = config.clusters[draft.cluster]!;
  const [schedule, sharedDisk] = [draft.option('drill.schedule'), draft.option('drill.sharedDisk')];
  const scratch = drill.folder ?? config.stateDir;
  const lacksKey = identity === 'elsewhere';
  const lacksSpace = ((await readNearestFreeBytes(scratch)) ?? Infinity) < drillBytesOf(2 * databaseBytesOf(view));
  const hasObstacle = lacksKey || lacksSpace;
  const turnsOff = earlier === undefined ? hasObstacle : !earlier.hasDrills;
  if (turnsOff && !draft.decides('drill.schedule')) {
    const obstacle = lacksKey ? 'this host has no age identity' : `${scratch} has too little free space`;
    draft.set(schedule, 'off', obstacle);
    return hasObstacle
      ? [`restore drills are off, because ${obstacle}: run \`etcd-warden drill\` on another host (docs/guides/report.md)`]
      : [];
  }
  if (!draft.decides('drill.sharedDisk') && (await findDataDirOnSameDevice(scratch, dataDir, { endpoints })) !== undefined)
    draft.set(sharedDisk, true, "the weekly drill runs on etcd's disk; if this host has another one, set drill.folder instead");
  return [];
}

function databaseBytesOf({ members }: ClusterView): number {
  return maximum([0, ...members.map(({ status }) => status?.dbSize ?? 0)]);
}
