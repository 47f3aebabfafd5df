/**
 * Takes one backup: locks the cluster, receives a snapshot, checks its history, scans it, proves it and publishes it.
 * An incomplete backup is never visible in a store, because the data is written first, then the acceptance of a new
 * generation, and the manifest last.
 */
import { randomBytes } from 'node:crypto';
import { collectGarbage } from '../archive/free-memory.ts';
import { withNewBackup } from '../catalog/assemble.ts';
import { writeAcceptance } from '../catalog/facts.ts';
import { detectGeneration, earlierLineages } from '../catalog/history/generations.ts';
import { catalogCache, readTrustedCatalog } from '../catalog/load.ts';
import { lapsesOf } from '../catalog/safeguards.ts';
import { loadSigner, trustOf } from '../catalog/signing/settings.ts';
import { type Catalog } from '../catalog/types.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, WardenError } from '../errors.ts';
import { type LastRecorded, readLastRecorded } from '../changes/last-recorded.ts';
import { accessOf } from '../etcd/client/access.ts';
import { chooseMembers } from '../etcd/cluster/snapshot-candidates.ts';
import { ClusterLock } from '../etcd/coordination/cluster-lock.ts';
import { openCoordination, type Coordination } from '../etcd/coordination/coordination.ts';
import { hex } from '../etcd/ids.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import type { Candidate, ClusterAccess, ClusterView } from '../etcd/types.ts';
import { notesOf } from '../etcd/cluster/cluster-view.ts';
import { FACT_SCHEMA } from '../format/facts.ts';
import { newId } from '../format/ids.ts';
import { dataKey } from '../format/object-keys.ts';
import { backupLockPurpose } from '../format/released-texts.ts';
import type { Signer } from '../format/sshsig.ts';
import type { Acceptance, Manifest } from '../format/types.ts';
import type { Head } from '../mvcc/head.ts';
import { findSharedDeviceWarning } from '../platform/shared-device.ts';
import { command } from '../util/quote.ts';
import { READABLE } from '../store/local/network-share.ts';
import { clusterOf, targetStoresOf, withStores } from '../store/stores.ts';
import { StoreFull } from '../store/store-full.ts';
import type { Store } from '../store/types.ts';
import { LOG_MESSAGES } from '../telemetry/log-messages.ts';
import { toolName } from '../version.ts';
import { readShortage } from './cleanup/reserve.ts';
import { type AttemptResult, memberFailureOf, type StoreResult } from './take/attempt.ts';
import { SLOW_STORE_GRACE_MS, Destinations } from './take/destinations.ts';
import type { BackupFiles } from './files/files.ts';
import { assignLineage, observedClusterOf, type LineageAssignment, type HistoryRequest } from './take/generation.ts';
import { HistoryCheck } from './take/history-check.ts';
import type { ControlPlaneFiles } from './kubernetes/control-plane.ts';
import { lagWarning } from './take/lag.ts';
import {
  composeManifest,
  resultOf,
  resultOfConcurrentBackup,
  skippedResult,
  type BackupResult,
  type CheckedSnapshot,
} from './take/manifest.ts';
import { noSnapshotError, receiveFrom, type StreamedSnapshot, type SnapshotTarget } from './take/member-snapshot.ts';
import { BackupProof } from './take/proof.ts';
import { publishEach } from './take/publish.ts';
import { uploadToRecovered } from './take/recovered-stores.ts';
import { checkSpool, neededBytes, prepareSpoolDirectory } from './take/spool-directory.ts';
import { findV2Data } from './take/v2-data.ts';
import { reviewKeptKeys } from './inventory/kept-keys.ts';
import { newerReleaseWarning } from './inventory/limits.ts';
import { canReuseBackup } from './take/concurrent-backup.ts';
import { isMajorityDown } from '../etcd/cluster/presence.ts';
import { backupsOfCluster } from '../catalog/history/successions.ts';
import { learnSuccessions, type Relatives, runningRelatives, supersededWarning } from './take/succession.ts';
import { SideChoice, withUnseenDivergence } from './take/side-choice.ts';

export type { BackupResult } from './take/manifest.ts';

export interface BackupRequest extends HistoryRequest {
  readonly label?: string | undefined;
  /** The scheduled time (RFC 3339). The backup is skipped if another daemon has already taken it. */
  readonly slot?: string | undefined;
  /**
   * Once one store has the backup, the other stores have until this deadline (RFC 3339). The daemon copies the backup
   * to them later. Without a deadline, the backup timeout applies. The field keeps its name because a running daemon
   * sends it to jobs of a newer binary.
   */
  readonly deadline?: string | undefined;
  /**
   * Which job builds the key index. `now` (default): this job, unless it has a deadline and would miss it. `later`: an
   * `index` job. Without a private key, only this job can index an encrypted backup, so it always does.
   */
  readonly index?: 'now' | 'later' | undefined;
  /** If a store is full, first remove the backups that the retention policy allows to be removed. */
  readonly freeUpSpace?: boolean | undefined;
  /** A manual backup waits until another process has finished its backup or other work on the members. */
  readonly manual?: boolean | undefined;
  /** The backup is meant to lack the encryption, signature or host files that earlier ones had. */
  readonly acceptLessProtection?: boolean | undefined;
}

interface TakenBackup {
  readonly result: BackupResult;
  /** The earlier listing plus this backup. Undefined if retention needs a fresh listing. */
  readonly catalog?: Catalog | undefined;
}

/** Longer than {@link SLOW_STORE_GRACE_MS}, because a backup that does not find its history would start a new one. */
const HISTORY_LISTING_TIMEOUT_MS = 30_000;

/** Enough to sort and upload the key index of a few million records. */
const MIN_INDEX_TIME_MS = 30_000;

/** The scan of a smaller snapshot uses too little memory for a garbage collection to pay off. */
const LARGE_SNAPSHOT_BYTES = 512 * 2 ** 20;

/**
 * @throws WardenError when no store has the backup. If only some have it, the outcome is `partial`.
 */
export async function runBackup(request: BackupRequest, context: JobContext): Promise<BackupResult> {
  const { config, logger } = context;
  const cluster = clusterOf(config, request.cluster);
  return withStores(config, cluster.backup.stores, logger, async (stores) => {
    return (await takeBackups({ freeUpSpace: true, ...request }, stores, context)).result;
  });
}

/**
 * Like {@link runBackup}, but with stores that are already open. The majority of the endpoints decides which cluster is
 * backed up first, and after a recovery the old members may be that majority. So each other cluster of the recovery is
 * backed up too. If the first is superseded, the result or error is that of its successor.
 * @param afterListing called before a backup needs any space
 * @returns `backups`: those of the result's cluster, if they are known
 */
export async function takeBackups(
  request: BackupRequest,
  stores: readonly Store[],
  context: JobContext,
  afterListing?: RunContext['afterListing'],
): Promise<TakenBackup & { readonly backups: Catalog['backups'] }> {
  const { config, logger, signal } = context;
  const cluster = clusterOf(config, request.cluster);
  let relatives: Relatives = { endpoints: [], isSuperseded: false };
  const outcomes = [
    await takeBackup(request, stores, context, { afterListing, onRelatives: (found) => (relatives = found) }).catch(asError),
  ];
  for (const endpoints of relatives.endpoints) {
    signal.throwIfAborted();
    const narrowed = { ...config, clusters: { ...config.clusters, [cluster.name]: { ...cluster, endpoints } } };
    outcomes.push(await takeBackup(request, stores, { ...context, config: narrowed }, { afterListing }).catch(asError));
  }
  const main = outcomes[relatives.isSuperseded && outcomes.length > 1 ? 1 : 0]!;
  const warnings = outcomes.filter((each) => each !== main).flatMap(otherBackupWarning);
  for (const { code, message } of warnings) logger.warn({ code }, message);
  if (main instanceof Error) throw main;
  const { result, catalog } = main;
  if (outcomes.length === 1) return { result, catalog, backups: catalog?.backups ?? [] };
  const clusterId = catalog?.backups.find(({ id }) => id === result.id)?.manifest.clusterId;
  return {
    result: { ...result, warnings: [...result.warnings, ...warnings] },
    backups: catalog === undefined ? [] : backupsOfCluster(catalog, clusterId),
  };
}

function otherBackupWarning(outcome: TakenBackup | Error): BackupResult['warnings'] {
  const [code, other] = ['other-cluster', 'the other cluster at the configured endpoints'];
  if (outcome instanceof Error) return [{ code, message: `the backup of ${other} failed: ${outcome.message}` }];
  const { id, outcome: state } = outcome.result;
  return state === 'skipped' ? [] : [{ code, message: `took the ${state} backup ${id} of ${other}` }];
}

async function takeBackup(
  request: BackupRequest,
  stores: readonly Store[],
  context: JobContext,
  hooks: Pick<RunContext, 'afterListing' | 'onRelatives'>,
): Promise<TakenBackup> {
  const cluster = clusterOf(context.config, request.cluster);
  const { name, keyPrefix, backup } = cluster;
  const { logger } = context;
  const access = accessOf(cluster);
  const deadline = AbortSignal.timeout(backup.timeoutMs);
  const coordination = cluster.coordinate ? openCoordination(access, { keyPrefix, logger }) : undefined;
  const run = new BackupRun({
    request,
    cluster,
    access,
    stores,
    coordination,
    context: { ...context, signal: AbortSignal.any([context.signal, deadline]) },
    caller: context.signal,
    ...hooks,
  });
  try {
    return await run.run();
  } catch (error) {
    if (!deadline.aborted || context.signal.aborted) throw error;
    throw new WardenError('timeout', `the backup of ${name} timed out after ${backup.timeoutMs / 1000} s`, {
      hint: 'find the slow step in the log, or increase backup.timeout',
      cause: error,
    });
  } finally {
    await coordination?.close();
  }
}

interface RunContext {
  readonly request: BackupRequest;
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly stores: readonly Store[];
  readonly coordination: Coordination | undefined;
  /** Its signal aborts at the deadline too. */
  readonly context: JobContext;
  readonly caller: AbortSignal;
  readonly afterListing: ((catalog: Catalog) => Promise<void>) | undefined;
  /** Called as soon as they are known, because this backup may still fail. */
  readonly onRelatives?: (relatives: Relatives) => void;
}

/** The context for receiving a snapshot from a member. */
interface ReceiveContext {
  readonly target: SnapshotTarget;
  readonly view: ClusterView;
  readonly assignment: LineageAssignment;
  readonly recorded: Promise<LastRecorded | undefined>;
  readonly check: HistoryCheck;
  /** Set if the members have diverged. */
  readonly sides: SideChoice | undefined;
  readonly proof: BackupProof;
  readonly context: JobContext;
}

class BackupRun {
  readonly #runContext: RunContext;
  readonly #destinations: Destinations;
  readonly #lock: ClusterLock;
  /** The manifest and the result share this list. */
  readonly #warnings: BackupResult['warnings'][number][] = [];
  readonly #startedAt: Date;
  readonly #started = performance.now();
  readonly #deadlineMs: number | undefined;
  #signer: Signer | undefined;
  /** A store was full, so backups may have been removed since the listing. */
  #hasRemoved = false;

  constructor(params: RunContext) {
    const { request, cluster, stores, coordination, context } = params;
    const { name, keyPrefix } = cluster;
    this.#runContext = params;
    const targets = stores.filter(({ name }) => cluster.backup.baseStores?.includes(name) !== true);
    this.#destinations = new Destinations(targets, context.logger);
    const { logger, progress } = context;
    const { manual } = request;
    this.#lock = new ClusterLock(coordination, { work: 'backup', purpose: backupLockPurpose(name), keyPrefix, logger, manual, progress });
    this.#startedAt = context.now();
    this.#deadlineMs = request.deadline === undefined ? undefined : Date.parse(request.deadline);
  }

  async run(): Promise<TakenBackup> {
    const { request, cluster, access, context, afterListing } = this.#runContext;
    const { signal, logger } = context;
    context.progress({ step: 'choose', message: 'querying the members' });
    try {
      // Wait for both to settle before throwing, so that the lock is always released.
      const probing = probeCluster(access, { signal, logger });
      const [probed, lock] = await Promise.allSettled([
        probing,
        this.#lock.acquire(
          signal,
          probing.then(isMajorityDown, () => false),
        ),
      ]);
      if (probed.status === 'rejected') throw probed.reason;
      let view = probed.value;
      try {
        if (lock.status === 'rejected') throw lock.reason;
        this.#lock.requireCluster(view.clusterId);
      } catch (error) {
        // A successor has its own lock, and still needs its backup.
        if (view.strays.some(({ clusterId }) => clusterId !== view.clusterId)) await this.#listStores(view).catch(() => undefined);
        throw error;
      }
      for (const note of notesOf(view)) this.#warn('cluster', note);
      if (this.#lock.missing !== undefined) this.#warn('no-lock', `taken without the cluster lock: ${this.#lock.missing}`);
      // If two first backups run concurrently, the lock ensures that the second sees the first. Otherwise each would
      // start its own history.
      const catalog = await this.#listStores(view);
      const superseded = supersededWarning(catalog, view);
      if (superseded !== undefined) this.#warn('superseded', superseded);
      const { waitedFor } = this.#lock;
      // Since the members were probed, another process may have transferred leadership. It may also have taken a
      // backup, which would look as if the history had moved back.
      if (waitedFor !== undefined || detectGeneration(catalog, observedClusterOf(view)).kind === 'new') {
        view = await probeCluster(access, { signal, logger });
        this.#lock.requireCluster(view.clusterId);
      }
      const assignment = assignLineage(catalog, view, request, randomBytes);
      if (await this.#isSlotServed(backupsOfCluster(catalog, hex(view.clusterId))))
        return { result: skippedResult(cluster.name, this.#warnings) };
      const mayReuse = waitedFor !== undefined && request.acceptLessProtection !== true;
      if (mayReuse && assignment.parent !== undefined && canReuseBackup(assignment, probed.value, cluster, request.label))
        return {
          result: resultOfConcurrentBackup(assignment.parent, targetStoresOf(cluster), waitedFor, context.now().getTime()),
          catalog,
        };
      await afterListing?.(catalog);
      const locked = { ...context, signal: AbortSignal.any([signal, this.#lock.signal]) };
      return await this.#take(locked, view, catalog, assignment).catch(async (error: unknown) => {
        if (!(await this.#freeSpaceForSpool(error, catalog, locked))) throw error;
        return this.#take(locked, view, catalog, assignment);
      });
    } finally {
      await this.#lock.release();
    }
  }

  async #listStores(view: ClusterView): Promise<Catalog> {
    const { cluster, access, stores, context, onRelatives } = this.#runContext;
    const listed = await readTrustedCatalog(stores, cluster.name, context, {
      cache: catalogCache(context.config),
      // If the fast stores know this history, the slow ones add nothing.
      timeoutMs: (soFar) =>
        detectGeneration(soFar, observedClusterOf(view)).kind === 'same' ? SLOW_STORE_GRACE_MS : HISTORY_LISTING_TIMEOUT_MS,
    });
    this.#destinations.dropUnreachable(listed);
    const catalog = await learnSuccessions(listed, view, { cluster, stores: this.#destinations.responsive }, context);
    onRelatives?.(runningRelatives(catalog, view, access));
    return catalog;
  }

  async #take(context: JobContext, view: ClusterView, catalog: Catalog, assignment: LineageAssignment): Promise<TakenBackup> {
    const { request, cluster, access, coordination } = this.#runContext;
    const { signal, logger } = context;
    const { recipients } = cluster.encryption;
    const id = newId(this.#startedAt, randomBytes);
    const key = dataKey(cluster.name, id, recipients.length > 0 ? 'age' : 'none');
    const ranked = chooseMembers(view, cluster.member);
    const sides = view.divergence && new SideChoice(view.divergence, catalog, assignment);
    const candidates = sides?.order(ranked) ?? ranked;
    const spaceFor = (bytes: number): number => neededBytes(bytes, assignment.parent?.manifest);
    const largest = Math.max(0, ...candidates.map(({ status }) => status.dbSize));
    await this.#checkStores(spaceFor(largest), catalog, context);
    if (this.#deadlineMs !== undefined) this.#destinations.dropSlow();
    const stores = this.#destinations.ready;
    for (const { code, message } of stores.flatMap(({ remarks }) => remarks ?? []))
      if (code !== READABLE || recipients.length === 0) this.#warn(code, message);
    const directory = await prepareSpoolDirectory(this.#destinations.responsive, context.config.stateDir);
    const spareBytes = await checkSpool(directory, spaceFor(largest));
    const addresses = view.members.flatMap(({ askedAt }) => askedAt ?? []);
    // This reads a file for every process, so the stream does not wait for it.
    const wanted = { endpoints: addresses, clusterIds: [hex(view.clusterId)] };
    const shared = findSharedDeviceWarning(directory, cluster.dataDir, wanted, cluster.backup.maxRate).then((warning) => {
      if (warning !== undefined) this.#warn('shared-device', warning);
    });
    const v2Data = findV2Data(access, view, signal);
    const proof = new BackupProof({ cluster, access, view, catalog, lineage: assignment.lineage, directory, context });
    // Without this revision, only records written by clients are compared with the last backup.
    const identityRevision = await (isMajorityDown(view) ? undefined : coordination)
      ?.ensureIdentityRevision(signal)
      .catch((error: unknown) => {
        signal.throwIfAborted();
        logger.debug({ err: asError(error) }, 'failed to read the key that identifies this etcd cluster');
        return undefined;
      });
    const recorded = readLastRecorded(this.#destinations.responsive, cluster, context);
    const check = new HistoryCheck({ catalog, view, assignment, request, identityRevision, recorded, random: randomBytes, signal });
    const target: SnapshotTarget = {
      access,
      key,
      spoolDirectory: directory,
      stores,
      recipients,
      indexScratch: this.#wantsIndex ? { directory: scratchDirectory(context.config), maxBytes: spareBytes } : undefined,
      maxRate: cluster.backup.maxRate,
      requireSpace: async (bytes) => void (await checkSpool(directory, spaceFor(bytes))),
      warn: (code, message) => this.#warn(code, message),
    };
    let files: BackupFiles | undefined;
    let streamed: StreamedSnapshot | undefined;
    try {
      if (cluster.backup.files.length > 0) {
        const { BackupFiles: Files } = await import('./files/files.ts');
        files = new Files(cluster, id, context, (code, message) => this.#warn(code, message), [...access.endpoints, ...addresses]);
      }
      streamed = await this.#receive(candidates, { target, view, assignment, recorded, check, sides, proof, context });
      await shared;
      const { attempt } = streamed;
      await check.recordFingerprints(attempt.db, attempt.head);
      const storedFiles = await files?.waitForArchive();
      // The members compute their hashes in the meantime.
      const kubernetes = await this.#findKubernetesRequirements(
        attempt,
        files?.controlPlane,
        [...access.endpoints, ...addresses],
        directory,
        context,
      );
      await this.#warnOfLimits(id, streamed, await v2Data, catalog, signal);
      const proved = await proof.finish(attempt);
      const verdict = sides?.conclude(proved, streamed.candidate) ?? withUnseenDivergence(proved, view, check.assignment);
      for (const { code, message } of verdict.warnings) this.#warn(code, message);
      const follows = earlierLineages(catalog, check.assignment.lineage);
      const taken: CheckedSnapshot = {
        streamed,
        assignment: check.assignment,
        follows,
        history: check.history,
        verdict,
        files: storedFiles,
        kubernetes,
      };
      this.#signer = this.#openSigner();
      this.#warnOfLapses(catalog, storedFiles);
      const manifest = this.#buildManifest(id, taken, view, logger);
      const [{ results, acceptances }] = await Promise.all([
        this.#publish(context, catalog, manifest, key, taken, files),
        files?.storeSeparately(),
      ]);
      const result = resultOf(manifest, taken, results, performance.now() - this.#started, files?.result());
      const { revision, outcome, storedBytes, durationMs } = result;
      logger.info({ id, revision, outcome, storedBytes, durationMs, provedBy: manifest.proof?.members }, LOG_MESSAGES.backupPublished);
      await this.#index(manifest, attempt, results);
      // Retention may use the old listing, because this verified backup justifies each removal.
      const isTrusted = this.#signer !== undefined || trustOf(cluster) === undefined;
      const canReuseCatalog =
        !this.#hasRemoved && isTrusted && outcome === 'complete' && catalog.unreachable.length === 0 && !('failure' in attempt.scanResult);
      const isIntact = result.suspect === undefined && result.warnings.every(({ code }) => code !== 'files-missing');
      return {
        result,
        catalog: canReuseCatalog && isIntact ? withNewBackup(catalog, manifest, acceptances, this.#signer !== undefined) : undefined,
      };
    } finally {
      proof.close();
      await files?.close();
      await streamed?.attempt.dispose();
    }
  }

  /** Reports what will make a restore fail or incomplete, although the snapshot is intact. */
  async #warnOfLimits(
    id: string,
    { attempt, candidate }: StreamedSnapshot,
    v2Data: string | undefined,
    catalog: Catalog,
    signal: AbortSignal,
  ): Promise<void> {
    if (v2Data !== undefined) this.#warn('v2-data-not-backed-up', v2Data);
    const release = newerReleaseWarning({ id, etcdVersion: candidate.status.version, storageVersion: attempt.head.storageVersion });
    if (release !== undefined) this.#warn('etcd-too-new', release);
    const { limits } = await reviewKeptKeys(catalog.backups, this.#runContext.cluster, signal);
    for (const { message } of limits) this.#warn('encryption-key-removed', message);
  }

  #warnOfLapses({ backups }: Catalog, files: Manifest['files']): void {
    const { request, cluster, context } = this.#runContext;
    const { recipients, identity } = cluster.encryption;
    const safeguards = { encrypted: recipients.length > 0, signed: this.#signer !== undefined, files };
    const lapses = request.acceptLessProtection === true ? [] : lapsesOf(backups, safeguards);
    // The next backup inherits them, and a manifest keeps only the first warnings.
    this.#warnings.unshift(...lapses);
    for (const { code, message } of lapses) context.logger.warn({ code }, message);
    if (recipients.length === 0 && identity !== undefined)
      this.#warn(
        'not-encrypted',
        'the backup is not encrypted: encryption.identity only decrypts, so set encryption.recipients (--recipients) too',
      );
    if (cluster.signing.key === undefined && trustOf(cluster) !== undefined)
      this.#warn(
        'not-signed',
        'the backup is not signed, so restores ignore it: signing.trusted only verifies, so set signing.key (--signing-key-file) too',
      );
  }

  async #findKubernetesRequirements(
    attempt: AttemptResult,
    files: ControlPlaneFiles | undefined,
    urls: readonly string[],
    directory: string,
    context: JobContext,
  ): Promise<Manifest['kubernetes']> {
    const { scanResult } = attempt;
    const { cluster } = this.#runContext;
    const isKubernetes = !('failure' in scanResult) && (scanResult.kubernetes || scanResult.encryptedAtRest);
    if (!isKubernetes && files === undefined) return undefined;
    const { findFilesGap } = await import('./files/completeness.ts');
    const isRequired = isKubernetes && cluster.kubernetes.checkFiles;
    const gap = await findFilesGap(cluster.backup.files, files?.paths ?? [], isRequired, context.signal, files?.flagFiles);
    if (gap !== undefined) this.#warn(gap.code, gap.message);
    if (!isKubernetes) return undefined;
    const { findRequirements } = await import('./kubernetes/requirements.ts');
    return findRequirements(attempt, {
      cluster,
      urls,
      files,
      scratchDirectory: directory,
      context,
      warn: (code, message) => this.#warn(code, message),
    });
  }

  /** Tries the members in order until one delivers an intact snapshot that continues the history. */
  async #receive(candidates: readonly Candidate[], params: ReceiveContext): Promise<StreamedSnapshot> {
    const failures: { readonly endpoint: string; readonly error: Error }[] = [];
    for (const candidate of candidates) {
      const { name, endpoint } = candidate.status;
      try {
        return await this.#receiveFrom(candidate, candidate !== candidates.at(-1), params);
      } catch (thrown) {
        const error = memberFailureOf(thrown);
        if (error === undefined) throw thrown;
        failures.push({ endpoint, error });
        this.#warn('member-failed', `the snapshot stream from ${name || endpoint} failed: ${error.message}`);
        // A member must not hash and stream at the same time.
        await params.proof.settled();
      }
    }
    throw noSnapshotError(this.#runContext.cluster.name, failures);
  }

  /** @param hasFallback whether another member can be tried if this one fails */
  async #receiveFrom(candidate: Candidate, hasFallback: boolean, params: ReceiveContext): Promise<StreamedSnapshot> {
    const { target, view, assignment, recorded, check, sides, proof, context } = params;
    const { received, end } = await receiveFrom(candidate, target, context);
    try {
      const { db, head, keys } = received;
      await sides?.requireHistory(candidate, () => check.continuesHistory(db, head));
      this.#checkRevision(head, candidate, view, assignment, await recorded);
      await check.evaluate(db, head, candidate, hasFallback);
      // The members compute their hashes while the rest of the file is scanned.
      proof.begin(head, keys, candidate.status);
      const attempt = await received.scan(!hasFallback);
      return { candidate, attempt, ...(await end) };
    } catch (error) {
      await end;
      await received.dispose(asError(error));
      throw error;
    }
  }

  async #checkStores(bytes: number, catalog: Catalog, context: JobContext): Promise<void> {
    const freeSpaceOn = (store: Store, full: StoreFull): Promise<void> => this.#freeUpSpace(store, full, bytes, catalog, context);
    await this.#destinations.check(bytes, context.signal, this.#runContext.request.freeUpSpace === true ? freeSpaceOn : undefined);
    if (this.#runContext.request.freeUpSpace !== true) return;
    for (const store of this.#destinations.responsive) await this.#restoreReserve(store, bytes, catalog, context);
  }

  /** The backup fits, so a failure here does not stop it. */
  async #restoreReserve(store: Store, bytes: number, catalog: Catalog, context: JobContext): Promise<void> {
    const { cluster, stores } = this.#runContext;
    const shortage = await readShortage(store, catalog, bytes, context.signal);
    if (shortage === 0) return;
    const { restoreReserve } = await import('./cleanup/free-space.ts');
    const request = { stores, catalog, cluster, neededBytes: bytes, warn: this.#warn.bind(this), context };
    const hasRemoved = await restoreReserve(store, shortage, request).catch((error: unknown) => {
      context.signal.throwIfAborted();
      context.logger.warn({ store: store.name, err: asError(error) }, 'failed to free up space');
      return true;
    });
    this.#hasRemoved ||= hasRemoved;
  }

  /** @param full the error, or the message of a failed write */
  async #freeUpSpace(
    store: Store,
    full: StoreFull | string,
    bytes: number | undefined,
    catalog: Catalog,
    context: JobContext,
  ): Promise<void> {
    const { cluster, stores } = this.#runContext;
    const { freeUpSpace } = await import('./cleanup/free-space.ts');
    this.#hasRemoved = true;
    const cause = typeof full === 'string' ? new StoreFull(full, undefined) : full;
    await freeUpSpace(store, cause, { stores, catalog, cluster, neededBytes: bytes, warn: this.#warn.bind(this), context });
  }

  /**
   * The spool is in the first local store, so a quota on that store fails the stream itself.
   * @returns whether backups were removed
   */
  async #freeSpaceForSpool(error: unknown, catalog: Catalog, context: JobContext): Promise<boolean> {
    const store = this.#destinations.responsive.find(({ spoolDirectory }) => spoolDirectory !== undefined);
    const isFull = error instanceof WardenError && error.code === 'disk-full';
    if (!isFull || store === undefined || this.#runContext.request.freeUpSpace !== true) return false;
    return this.#freeUpSpace(store, error.message, undefined, catalog, context).then(
      () => true,
      () => false,
    );
  }

  #buildManifest(id: string, taken: CheckedSnapshot, view: ClusterView, logger: JobContext['logger']): Manifest {
    const { request, cluster } = this.#runContext;
    const { attempt, candidate, clusterIdAtEnd } = taken.streamed;
    const { clusterId } = candidate.status;
    const { uncertainty } = taken.assignment;
    if (uncertainty !== undefined) {
      const accept = command('etcd-warden', 'accept-cluster', '--cluster', cluster.name);
      this.#warn(
        'history-unclear',
        `${uncertainty}; until you accept this backup, retention keeps the newest verified backup before it: ${accept}`,
      );
    }
    if (clusterIdAtEnd !== clusterId)
      this.#warn('cluster-id-changed', `the cluster ID changed during the stream, from ${hex(clusterId)} to ${hex(clusterIdAtEnd)}`);
    const { head, encoded, streamMs } = attempt;
    logger.info(
      { revision: String(head.revision), bytes: encoded.plainBytes, streamMs: Math.round(streamMs) },
      LOG_MESSAGES.snapshotChecked,
    );
    const manifest = composeManifest(taken, {
      id,
      cluster: cluster.name,
      startedAt: this.#startedAt,
      label: request.label ?? cluster.backup.label,
      totalMs: performance.now() - this.#started,
      stores: targetStoresOf(cluster),
      warnings: this.#warnings,
      voters: view.listed === undefined ? undefined : view.voters,
    });
    if (manifest.suspect !== undefined) logger.error({ id, reason: manifest.suspect }, 'the backup is suspect');
    return manifest;
  }

  /** A backup without a signature is better than none. */
  #openSigner(): Signer | undefined {
    try {
      return loadSigner(this.#runContext.cluster);
    } catch (error) {
      this.#warn('not-signed', `the backup is not signed: ${asError(error).message}`);
      return undefined;
    }
  }

  async #publish(
    context: JobContext,
    catalog: Catalog,
    manifest: Manifest,
    key: string,
    { streamed, assignment }: CheckedSnapshot,
    files: BackupFiles | undefined,
  ): Promise<{ readonly results: readonly StoreResult[]; readonly acceptances: readonly Acceptance[] }> {
    const { signal, logger, progress, now, yieldSignal } = context;
    const { request, cluster, stores, caller } = this.#runContext;
    const { id, lineage, clusterId } = manifest;
    const { accepts: reason } = assignment;
    const time = now();
    const fields = { kind: 'accept', lineage, clusterId, backup: id } as const;
    const acceptances = reason === undefined ? [] : [{ schema: FACT_SCHEMA, time: time.toISOString(), tool: toolName, ...fields, reason }];
    progress({ step: 'publish', message: 'waiting for the stores' });
    const { uploads, uploadTo, encoded } = streamed.attempt;
    const uploadsDone = new AbortController();
    void Promise.all(uploads).then(() => uploadsDone.abort());
    const recoveredUploads = uploadToRecovered(this.#destinations.unavailable, uploadTo, {
      neededBytes: encoded.storedBytes,
      stopSignal: AbortSignal.any([uploadsDone.signal, signal]),
    });
    const signer = this.#signer;
    const published = await publishEach([...uploads, ...recoveredUploads], {
      manifest,
      signer,
      key,
      stores,
      logger,
      signal,
      progress,
      // A crash before the manifest is written is harmless: the acceptance of a lineage without backups has no effect.
      before: async (store) => {
        await files?.storeOn(store);
        if (reason !== undefined)
          await writeAcceptance(
            [store],
            cluster.name,
            { ...fields, reason },
            { tool: toolName, now: time, random: randomBytes, signal, signer },
          );
      },
      freeUpSpace:
        request.freeUpSpace === true
          ? (store, message, waiting) => this.#freeUpSpace(store, message, undefined, catalog, { ...context, signal: waiting })
          : undefined,
      uploadTo,
      dropped: this.#destinations.unavailable.map(({ store }) => store),
      // From here on only the stores are busy, so other jobs may use the members.
      first: async () => {
        uploadsDone.abort();
        await this.#recordSlot(id);
        await this.#lock.release();
      },
      deadlineMs: this.#deadlineMs,
      yieldSignal,
      startedMs: this.#started,
    });
    // If the caller has aborted this run, throw, although the published copies stay. If the deadline has passed
    // instead, the result reports which stores have the backup.
    caller.throwIfAborted();
    return { results: this.#destinations.results(published), acceptances };
  }

  /** A host without a private key cannot read an encrypted backup later. */
  get #isOnlyChanceToIndex(): boolean {
    const { recipients, identity } = this.#runContext.cluster.encryption;
    return recipients.length > 0 && identity === undefined;
  }

  get #wantsIndex(): boolean {
    const { request, cluster } = this.#runContext;
    return cluster.index.enabled && (request.index !== 'later' || this.#isOnlyChanceToIndex);
  }

  async #index(manifest: Manifest, attempt: AttemptResult, results: readonly StoreResult[]): Promise<void> {
    const { cluster, stores, context } = this.#runContext;
    if (!this.#wantsIndex || 'failure' in attempt.scanResult) return;
    const records = await attempt.endScan();
    // Only the daemon sets a deadline, and its `index` job builds what is missing.
    const isLeftToDaemon = this.#deadlineMs !== undefined && (records === undefined || this.#deadlineMs - Date.now() < MIN_INDEX_TIME_MS);
    if (isLeftToDaemon && !this.#isOnlyChanceToIndex) return;
    const { indexPublished } = await import('./key-index.ts');
    // Sorting the key index needs the memory of the scan.
    if (records === undefined || manifest.plain.bytes >= LARGE_SNAPSHOT_BYTES) collectGarbage();
    const storesWithBackup = stores.filter(({ name }) => results.some(({ store, outcome }) => store === name && outcome === 'stored'));
    const deadlineSignals = this.#deadlineMs === undefined ? [] : [AbortSignal.timeout(Math.max(0, this.#deadlineMs - Date.now()))];
    const indexing = { ...context, signal: AbortSignal.any([context.signal, ...deadlineSignals]) };
    const lines = await indexPublished(manifest, attempt.file, storesWithBackup, cluster.encryption.recipients, indexing, records);
    for (const { store, error } of lines) {
      if (error !== undefined) this.#warn('no-index', `${store} has no key index for this backup: ${error.message}`);
    }
  }

  /** A lagging member sends an old snapshot without any error. */
  #checkRevision(
    { revision }: Head,
    { status }: Candidate,
    view: ClusterView,
    { parent }: LineageAssignment,
    recorded: LastRecorded | undefined,
  ): void {
    // Behind a load balancer, the status may be that of another member.
    if (revision < status.revision && status.balanced !== true) {
      throw new WardenError(
        'verification-failed',
        `the snapshot of ${status.endpoint} has revision ${revision}, but the member was already at revision ${status.revision}`,
        { hint: 'the member was rolled back, or its database is damaged; back up a different member with --member' },
      );
    }
    const highest = observedClusterOf(view).revision;
    if (revision < highest && view.divergence === undefined)
      this.#warn('lagging-member', `the snapshot has revision ${revision}, but another member was already at revision ${highest}`);
    const behind = lagWarning({ revision, status, view, parent, recorded });
    if (behind !== undefined) this.#warn('lagging-member', behind);
    if (parent !== undefined && revision < BigInt(parent.manifest.revision))
      this.#warn(
        'older-than-last',
        `revision ${revision} is lower than revision ${parent.manifest.revision} of the last backup ${parent.id}`,
      );
  }

  /** etcd may record a backup that the stores do not show yet. */
  async #isSlotServed(own: Catalog['backups']): Promise<boolean> {
    const { request, coordination, context } = this.#runContext;
    const { slot } = request;
    if (slot === undefined) return false;
    const [slotMs, nowMs] = [Date.parse(slot), context.now().getTime()];
    const isForSlot = ({ timeMs, state }: Catalog['backups'][number]): boolean =>
      state !== 'damaged' && timeMs >= slotMs && timeMs <= nowMs;
    if (own.some(isForSlot)) return true;
    // Stores without any backup are new, so the record in etcd refers to different stores.
    if (coordination === undefined || own.length === 0) return false;
    return coordination.isSlotServed(slot, context.signal).catch((error: unknown) => {
      this.#warn('slot-unknown', `another daemon may have taken this backup already: ${asError(error).message}`);
      return false;
    });
  }

  async #recordSlot(id: string): Promise<void> {
    const { request, coordination, context, caller } = this.#runContext;
    if (request.slot === undefined) return;
    await coordination
      ?.recordSlot(request.slot, id, caller)
      .catch((error: unknown) => context.logger.warn({ err: asError(error) }, LOG_MESSAGES.slotNotRecorded));
  }

  #warn(code: string, message: string): void {
    this.#warnings.push({ code, message });
    this.#runContext.context.logger.warn({ code }, message);
  }
}
