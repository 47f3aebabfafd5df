/** Decides everything about a restore before anything is written: the backup, the new cluster, and all reasons to refuse. */
import type { RandomAccess } from '../boltdb/random-access.ts';
import { resolve } from 'node:path';
import { TRAILER_LENGTH } from '../archive/snapshot-receiver.ts';
import type { Catalog } from '../catalog/types.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import type { JobContext } from '../context.ts';
import { WardenError } from '../errors.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { openCopies } from '../inspect/copies.ts';
import { type NeededPath, neededPathsOf } from '../local-data/other-files.ts';
import { requireKnownSchema } from '../mvcc/schema.ts';
import { requireRevision } from '../mvcc/state.ts';
import { DEFAULT_CLUSTER_ID } from '../platform/instances/match.ts';
import type { EtcdInstance } from '../platform/instances/types.ts';
import type { DetectedPlatform } from '../platform/platform.ts';
import { kubectlFor, statefulSetOfUrls } from '../platform/statefulset/hosts.ts';
import { type Platform, PLATFORM_TABLE } from '../platform/platform-table.ts';
import { command } from '../util/quote.ts';
import type { Store } from '../store/types.ts';
import { databaseOf } from '../verify/read-snapshot.ts';
import { provesDamage } from '../verify/verify.ts';
import { chooseBuilder } from '../restore-build/builder/choose.ts';
import { chooseRecoveryPoint, type ChosenRecoveryPoint } from './changes/recovery-point-choice.ts';
import { sourceOfRecoveryPoint } from './changes/point-in-time-source.ts';
import { type BackupSelector, chooseBackup, isEligible } from './choose-backup.ts';
import { DEFAULT_REVISION_BUMP } from '../restore-build/database/revision-bump.ts';
import { checkTargets } from '../restore-build/directory/check.ts';
import { lineageOf } from './old-data.ts';
import { parseOwner } from '../restore-build/directory/owner.ts';
import { findEarlierRestore } from './earlier-restores.ts';
import { isConfirmed } from '../restore-build/confirmation.ts';
import { refuseControlCharacters, refused, usageError } from '../restore-build/errors.ts';
import { deriveToken, newCluster } from '../restore-build/identity.ts';
import type { Survivor } from '../member-data/survivor.ts';
import { type BaseBackup, type DataDirOptions, type DataDirSource, openDataDirSource } from '../member-data/data-dir-source.ts';
import { openMemberData, type StoredBase } from '../member-data/member-data.ts';
import { type NewestWrites, readNewestWrites } from '../member-data/continuity.ts';
import { suggestReadableBackup } from './archive-tier.ts';
import { withFallbackHint } from './fallback-hint.ts';
import { locateMembers, type LocationOptions, type PlannedTarget, planTargets } from './locate.ts';
import { readInstalledEtcdVersion } from '../restore-build/etcd-binaries.ts';
import { checkRunningMembers, type RunningCheck } from './running-members.ts';
import { summarizeSnapshot, type SnapshotSummary } from '../restore-build/snapshot-summary.ts';
import { factsOf } from './candidates/collect.ts';
import { findIntactCopy } from './intact-copy.ts';
import { sourceOfBackup, openFileSource } from '../restore-build/snapshot-source.ts';
import { fewerMembersNotes, requireNamedMembers, membersFromBackup, resolveMembers, type MemberOptions } from '../restore-build/targets.ts';
import type { BuilderChoice, BuildRequest, Content, NewCluster, RestoreSource } from '../restore-build/types.ts';
import { chooseMinor, type ChosenMinor } from '../restore-build/versions.ts';

/** The options of a restore, as the user gave them. */
export interface RestoreOptions
  extends LocationOptions, Pick<BuildRequest, 'acceptSuspect' | 'attempt' | 'builder' | 'etcdutl' | 'replace'> {
  /** A file, a member's data directory, or a backup selector. */
  readonly source:
    | { readonly file: string; readonly revision: bigint | undefined }
    | { readonly member: DataDirOptions; readonly revision: bigint | undefined }
    | BackupSelector;
  /** Read only from the store with this name. */
  readonly store: string | undefined;
  readonly members: MemberOptions;
  readonly token: string | undefined;
  /** The token is random, not the user's. */
  readonly isTokenGenerated?: boolean;
  readonly content: Omit<Content, 'revision'>;
  readonly etcdVersion: string | undefined;
  readonly owner: string | undefined;
  /** Works as in etcdutl, and applies only to files. */
  readonly skipHashCheck: boolean;
  /** The caller stops the old members before anything is built, and grows the new cluster afterwards. */
  readonly stopsMembers?: true;
  /** Members that run in pods, with their directories there. A plan then requires nothing of this host. */
  readonly inPods?: readonly PlannedTarget[] | undefined;
}

export interface RestoreInputs {
  /** Empty for a file, which needs no catalog either. */
  readonly stores: readonly Store[];
  readonly catalog: Catalog | undefined;
  /** Opens the stores if a member's database turns out to be damaged. An intact one needs no store. */
  readonly withBackups?: ((work: (backups: BackupInputs) => Promise<void>) => Promise<void>) | undefined;
  /** The stores that contain the change log. Default: `stores`. */
  readonly changeStores?: readonly Store[] | undefined;
  readonly identities: readonly string[] | undefined;
  readonly access: ClusterAccess | undefined;
  /** The certificates of `access` were found on this host. Only the members of that cluster may get them. */
  readonly isDetected?: boolean;
  /** The etcd instances of this host, if the caller has just listed them. */
  readonly instances?: readonly EtcdInstance[] | undefined;
  /** Prompts for confirmation. Undefined if there is no interactive terminal. */
  readonly ask?: ((question: string) => Promise<boolean>) | undefined;
}

export interface PreparedRestore {
  readonly request: BuildRequest;
  readonly chosen: ChosenRecoveryPoint | undefined;
  /** The member whose data directory is the source. */
  readonly survivor: Survivor | undefined;
  /** Undefined when the first pages of the backup could not be read. */
  readonly summary: SnapshotSummary | undefined;
  readonly minor: ChosenMinor;
  /** The expected builder. It can change once the full backup has been read. */
  readonly builder: BuilderChoice;
  readonly platform: DetectedPlatform;
  /** Set if a flag must choose the directory to replace. Only a preview can continue. */
  readonly doubt: WardenError | undefined;
  /** All members of the new cluster, including those on other hosts. */
  readonly everyTarget: readonly PlannedTarget[];
  /** False if no configured endpoint responds, so that querying the old cluster would be useless. */
  readonly responding: boolean;
  /** Endpoints of a running cluster that is unrelated to this restore. */
  readonly foreign: readonly string[];
  /** What runs at the addresses of the new cluster. Its refusal is also among {@link refusals}. */
  readonly running: RunningCheck;
  /** The cluster of the data and its other generations, in hexadecimal. Empty for a snapshot file. */
  readonly clusterIds: readonly string[];
  readonly notes: readonly string[];
  /** Reasons to refuse the restore. Nothing has been changed yet. */
  readonly refusals: readonly WardenError[];
  close(): Promise<void>;
}

/**
 * The caller must close the result.
 * @throws WardenError for invalid options, or if there is no such backup
 */
export async function prepareRestore(options: RestoreOptions, inputs: RestoreInputs, context: JobContext): Promise<PreparedRestore> {
  const { signal } = context;
  const { attempt, builder, etcdutl, replace, acceptSuspect } = options;
  const { planOnly } = options.members;
  resolveMembers(options.members); // reports invalid options before anything is opened
  for (const path of ['file' in options.source ? options.source.file : undefined, options.dataDir, options.walDir])
    if (path !== undefined) refuseControlCharacters(path, 'the path');
  // The etcd binary takes a moment to print its version, so read the backup concurrently.
  const installedVersion = readInstalledEtcdVersion(signal);
  installedVersion.catch(() => undefined); // awaited below, unless another error comes first
  const owner = options.owner === undefined ? undefined : await parseOwner(options.owner, signal);
  const opened = await openSource(options, inputs, context);
  const { source, chosen, summary } = opened;
  try {
    const oldMembers = summary?.members ?? [];
    requireNamedMembers(options.members, oldMembers);
    const backupMembers = membersFromBackup(options.members, oldMembers);
    const members = resolveMembers(backupMembers ?? options.members);
    const { inPods } = options;
    const names = inPods === undefined ? members.names : [];
    requireKnownSchema(summary?.head ?? source.backup?.manifest ?? {}, 'a data directory');
    const minor = chooseMinor({
      requested: options.etcdVersion,
      backup: source.backup?.manifest.etcdVersion,
      head: summary?.head,
      installed: await installedVersion,
    });
    const content: Content = { ...options.content, bump: bumpFor(options.content, opened), revision: opened.revision };
    const { initialCluster } = members;
    const token = options.token ?? deriveToken({ identity: source.identity, initialCluster, attempt, content });
    const cluster = newCluster(initialCluster, token);
    const { catalog, access } = inputs;
    const clusterIds = [opened.clusterId, source.backup?.manifest.clusterId, ...lineageOf(catalog)].filter((id) => id !== undefined);
    const locations = await locateMembers(
      options,
      {
        clusterIds,
        instances: inputs.instances,
        members: oldMembers,
        endpoints: access?.endpoints ?? [],
        kubernetes: source.kubernetes,
        sourceDir: 'member' in options.source ? options.source.member.path : undefined,
      },
      cluster,
      signal,
    );
    const { platform } = locations;
    const targets = locations.targetsOf(names);
    const request: BuildRequest = {
      source,
      cluster,
      targets,
      content,
      minor: minor.minor,
      builder,
      etcdutl,
      replace,
      needed: [...neededPathsOf(context.config), ...sourcePathsOf(options)],
      owner,
      acceptSuspect,
      attempt,
      scratchDirectory: scratchDirectory(context.config),
    };
    context.progress({ step: 'look', message: 'checking the peer URLs for running members' });
    const space = {
      neededBytes: source.databaseBytes,
      // The commands of a plan contain --replace where it is needed.
      replace: replace || planOnly,
      isStoppedFirst: planOnly || options.stopsMembers === true,
      needed: request.needed,
      owner,
      // With `auto`, too little space for etcdutl's plain snapshot file only means that the native builder is used.
      plainFile: builder === 'etcdutl',
      signal,
    };
    const ownPeers = platform.local === undefined ? [] : oldMembers.flatMap(({ peerUrls }) => peerUrls);
    const authenticateTo = inputs.isDetected === true ? ownPeers : undefined;
    const alarms = (summary?.head.alarms ?? []).length > 0;
    const [running, expected, everyTarget, spaceRefusal] = await Promise.all([
      checkRunningMembers({
        // Such a caller has its own probes.
        ...(options.stopsMembers
          ? { cluster: { ...cluster, members: [] }, targets: [], access: undefined }
          : { cluster, targets: names, access }),
        authenticateTo,
        ownIds: clusterIds.filter((id) => id !== DEFAULT_CLUSTER_ID),
        signal,
      }),
      chooseBuilder({ ...request, kubernetes: source.kubernetes === true, alarms }, signal),
      inPods ?? planTargets(locations, initialCluster, { names: members.names, oldMembers }, signal),
      catchRefusal(() => checkTargets(targets, space)),
    ]);
    const earlier = findEarlierRestore(inputs.catalog ?? { backups: [], acceptances: [] }, {
      clusterId: hex(cluster.clusterId),
      attempt,
      // One refusal for the same cluster is enough.
      running: running.running || running.refusal !== undefined,
      tokenGiven: options.token !== undefined,
      now: context.now(),
    });
    return {
      request,
      chosen,
      survivor: opened.survivor,
      summary,
      minor,
      builder: expected,
      platform,
      doubt: inPods === undefined ? locations.doubt : undefined,
      everyTarget,
      // If the old cluster caused the refusal, it is responding.
      responding: running.found.listening === true || running.refusal !== undefined,
      foreign: running.foreign,
      running,
      clusterIds,
      notes: [
        ...(options.stopsMembers ? [] : fewerMembersNotes(members, oldMembers)),
        ...(backupMembers === undefined || initialCluster.size < 2
          ? []
          : ['the plan uses the members and addresses of the backup: to change them, use --initial-cluster']),
        ...(chosen?.notes ?? []),
        ...(planOnly && inPods === undefined ? podsNote(cluster) : []),
        ...(inPods === undefined ? locations.notes : []),
        ...opened.notes,
        ...minor.notes,
        ...earlier.notes,
        ...running.notes,
      ],
      refusals: [
        acceptSuspect ? undefined : refuseSuspect(source, summary),
        planOnly || options.dataDir !== undefined ? undefined : refuseRancher(platform.platform),
        running.refusal,
        earlier.refusal,
        spaceRefusal,
      ].filter((each) => each !== undefined),
      close: () => source.close(),
    };
  } catch (error) {
    await source.close();
    throw error;
  }
}

/** Clients may have cached what a salvage has lost, and only a bump makes them read again. */
function bumpFor({ bump }: RestoreOptions['content'], { survivor }: OpenedSource): Content['bump'] {
  if (survivor?.reconstruction?.loss === undefined || typeof bump === 'object') return bump;
  if (bump === 'none') throw usageError('--no-bump does not work with salvaged data', 'clients must not keep what they have cached');
  return { by: DEFAULT_REVISION_BUMP };
}

function sourcePathsOf({ source, directory }: RestoreOptions): NeededPath[] {
  const path = 'file' in source ? source.file : 'member' in source ? source.member.path : undefined;
  return path === undefined ? [] : [{ path: resolve(directory, path), what: 'the source', isSource: true }];
}

function podsNote({ members }: NewCluster): string[] {
  const pods = statefulSetOfUrls(members.flatMap(({ peerUrls }) => peerUrls));
  if (pods === undefined) return [];
  const print = kubectlFor(`${pods.namespace ?? ''}/${pods.name}`, 'get', 'statefulset', pods.name, '-o', 'yaml');
  return [`these members are pods of a StatefulSet, and this plan is for hosts: add --manifest with the output of \`${print}\``];
}

/** Catches a refusal, so that all refusals can be reported together. */
async function catchRefusal(check: () => Promise<void>): Promise<WardenError | undefined> {
  try {
    await check();
    return undefined;
  } catch (error) {
    if (!(error instanceof WardenError) || error.code === 'interrupted') throw error;
    return error;
  }
}

function refuseSuspect(source: RestoreSource, summary: SnapshotSummary | undefined): WardenError | undefined {
  const { backup, name } = source;
  const corrupt = !isConfirmed(source) && summary?.head.alarms.some(({ type }) => type === 'CORRUPT') === true;
  const reason = backup?.suspect ?? (corrupt ? 'the CORRUPT alarm of its cluster was active' : undefined);
  if (reason === undefined) return undefined;
  return refused(
    `${name} is suspect: ${reason}`,
    'choose another backup from `etcd-warden list`, or restore this one anyway with --accept-suspect',
  );
}

/** A user who specifies a data directory wants it for a plain etcd. */
function refuseRancher(platform: Platform): WardenError | undefined {
  if (PLATFORM_TABLE[platform].rancher === undefined) return undefined;
  return refused(
    `${platform} restores a backup with its own procedure, not from a data directory`,
    '`--plan` prints the steps; --data-dir creates a directory anyway, for a plain etcd',
  );
}

interface OpenedSource extends Pick<PreparedRestore, 'chosen' | 'notes' | 'summary'>, Partial<Pick<PreparedRestore, 'survivor'>> {
  readonly source: RestoreSource;
  readonly revision: bigint | undefined;
  /** Set for a member's data directory. */
  readonly clusterId?: string | undefined;
}

async function openSource(options: RestoreOptions, inputs: RestoreInputs, context: JobContext): Promise<OpenedSource> {
  const { stores, catalog, identities } = inputs;
  if ('file' in options.source) {
    const { file, revision } = options.source;
    const { skipHashCheck } = options;
    const source = await openFileSource(file, identities, context, { skipHashCheck });
    const { summary } = source;
    try {
      if (revision !== undefined) requireRevision(summary.head, revision);
    } catch (error) {
      await source.close();
      throw error;
    }
    const notes = source.trailer
      ? []
      : [
          `${file} ${skipHashCheck ? 'does not end with the SHA-256 of its data, and --skip-hash-check ignores that' : 'has no SHA-256 trailer'}, so corruption may go undetected. Every page and record is still checked`,
        ];
    return { source, chosen: undefined, summary, revision: revision === summary.head.revision ? undefined : revision, notes };
  }
  if ('member' in options.source) {
    const source = await openMember(options.source.member, inputs, context);
    const { summary, notes, directory, usedBy, noEtcd, etcdOrigin, lostEntries, reconstruction } = source;
    const log = { unapplied: directory.log?.entries.length ?? 0, warnings: directory.warnings };
    const survivor = { name: factsOf(directory).name, usedBy, noEtcd, etcdOrigin, lostEntries, log, reconstruction };
    return {
      source,
      chosen: undefined,
      summary,
      revision: options.source.revision,
      notes,
      survivor,
      clusterId: factsOf(directory).clusterId,
    };
  }
  if (catalog === undefined) throw usageError('no store was specified', 'specify one with --from');
  const { store, skipHashCheck } = options;
  const changeStores = (inputs.changeStores ?? stores).filter(({ name }) => store === undefined || name === store);
  const warnings = skipHashCheck
    ? ['--skip-hash-check applies only to files. The hashes of a stored backup are always checked, because another copy may be intact']
    : [];
  const readOptions = { stores: changeStores, identities, signal: context.signal, note: (message: string) => void warnings.push(message) };
  const commandFor = (...args: readonly string[]): string => command('etcd-warden', 'restore', ...args);
  const candidates = store === undefined ? catalog : onStore(catalog, store);
  const chosen = await chooseRecoveryPoint(candidates, options.source, {
    ...readOptions,
    now: context.now(),
    command: commandFor,
    ask: inputs.ask,
  });
  const { backup, recoveryPoint } = chosen;
  const { summary, notes } = await summarizeBackup(chosen, { store, planOnly: options.members.planOnly }, inputs, context);
  const kubernetes = summary?.kubernetes;
  const source =
    recoveryPoint === undefined
      ? sourceOfBackup(backup, stores, identities, context, { store, kubernetes })
      : sourceOfRecoveryPoint(recoveryPoint, { stores, changeStores, identities, store }, context, kubernetes);
  return { source, chosen, summary, revision: chosen.revision, notes: [...warnings, ...notes] };
}

export type BackupInputs = Pick<RestoreInputs, 'stores' | 'catalog' | 'identities'>;

/** Opens a member's data directory. A backup is its base if `--onto` says so, or if its database is damaged. */
export async function openMember(
  member: DataDirOptions,
  inputs: BackupInputs & Pick<RestoreInputs, 'withBackups'>,
  context: JobContext,
): Promise<DataDirSource> {
  if (member.onto !== undefined) return openDataDirSource(member, context, await openBase(member.onto, inputs, context));
  const basesIn = (backups: BackupInputs): StoredBase[] =>
    (backups.catalog?.backups ?? [])
      .filter(isEligible)
      .map(({ id, manifest }) => ({
        id,
        clusterId: manifest.clusterId,
        databaseBytes: manifest.plain.bytes,
        open: () => openBase(id, backups, context),
      }))
      .toReversed();
  const { withBackups = (work) => work(inputs) } = inputs;
  return openMemberData(member, (work) => withBackups((backups) => work(basesIn(backups))), context);
}

/** Opens the backup given with `--onto`, which replaces a damaged database. */
export async function openBase(reference: string, inputs: BackupInputs, context: JobContext): Promise<BaseBackup> {
  const { catalog, stores, identities } = inputs;
  if (catalog === undefined) throw usageError('no store was specified', 'specify the store of the backup with --from');
  const chosen = chooseBackup(catalog, { reference }, context.now());
  let newest: NewestWrites | undefined;
  const alsoRead = async (database: RandomAccess): Promise<void> => void (newest = await readNewestWrites(database, context.signal));
  const readOptions = { store: undefined, planOnly: false, alsoRead };
  const { summary } = await summarizeBackup(chosen, readOptions, inputs, context);
  if (summary === undefined || newest === undefined)
    throw refused(`the first pages of ${chosen.backup.id} cannot be read now`, 'specify a different backup with --onto');
  return { source: sourceOfBackup(chosen.backup, stores, identities, context, { kubernetes: summary.kubernetes }), summary, newest };
}

function onStore(catalog: Catalog, store: string): Catalog {
  const backups = catalog.backups
    .map((backup) => ({ ...backup, copies: backup.copies.filter((copy) => copy.store === store) }))
    .filter(({ copies }) => copies.length > 0);
  return { ...catalog, backups, unreachable: catalog.unreachable.filter((each) => each.store === store) };
}

/**
 * Continues after errors that may be transient.
 * @throws WardenError if all copies are damaged: a plan for them would stop a cluster for nothing
 */
async function summarizeBackup(
  { backup, older, substitute }: Pick<ChosenRecoveryPoint, 'backup' | 'older' | 'substitute'>,
  selection: {
    readonly store: string | undefined;
    readonly planOnly: boolean;
    readonly alsoRead?: (database: RandomAccess) => Promise<void>;
  },
  { stores, identities, catalog }: Pick<RestoreInputs, 'stores' | 'identities' | 'catalog'>,
  context: JobContext,
): Promise<Pick<OpenedSource, 'summary' | 'notes'>> {
  const { signal } = context;
  const notes: string[] = [];
  const note = (message: string): void => void notes.push(message);
  try {
    const store =
      catalog?.trust === undefined ? selection.store : await findIntactCopy(backup, { stores, store: selection.store }, context, note);
    const snapshot = await openCopies(backup, { stores, identities, signal, store, note });
    try {
      const database = databaseOf(snapshot.file, { databaseBytes: snapshot.file.size - TRAILER_LENGTH });
      await selection.alsoRead?.(database);
      return { summary: await summarizeSnapshot(database, signal), notes };
    } finally {
      await snapshot.close();
    }
  } catch (error) {
    signal.throwIfAborted();
    if (!(error instanceof WardenError) || error.code === 'key-missing' || error.code === 'nothing-found') throw error;
    if (provesDamage(error.code)) throw withFallbackHint(error, older, substitute);
    if (error.code === 'object-frozen') {
      const candidates = stores.filter(({ name }) => selection.store === undefined || name === selection.store);
      const archived = await suggestReadableBackup(error, older, candidates, signal);
      if (!selection.planOnly) throw archived;
      return { summary: undefined, notes: [...notes, `${archived.message}${archived.hint === undefined ? '' : `: ${archived.hint}`}`] };
    }
    return { summary: undefined, notes: [...notes, `cannot read the first pages of ${backup.id}: ${error.message}`] };
  }
}
