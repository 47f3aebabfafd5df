/**
 * The `record` job records the change log of a cluster until the daemon stops it. If the revisions stop being
 * contiguous, the job requests a backup from the daemon and keeps recording in the meantime.
 */
import { readdir, rm, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadIdentities } from '../../archive/age/age.ts';
import type { ClusterConfig, StoreConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, messageWithHint, withRetryNote } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { refuseUntrustedLinks, UntrustedLinkError } from '../../util/links.ts';
import { mountOf, readMounts } from '../../util/mounts.ts';
import { serializeDiskCalls } from '../../disk/disk-timeout.ts';
import { Semaphore, semaphoresByName } from '../../util/semaphore.ts';
import { requireHeadroom } from '../../disk/free-space.ts';
import { clusterOf, withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { AuthMonitor } from './auth-monitor.ts';
import type { Break } from './revision-chain.ts';
import { Checkpoints, type PredictStall } from './hash-monitor.ts';
import { Leftovers, openUploads, readInheritedState } from './leftovers.ts';
import {
  type BackupNeed,
  changesDirectory,
  type EndedHistory,
  readRecordingState,
  type RecordingState,
  writeRecordingState,
} from '../recorder-state.ts';
import { readTail } from '../last-recorded.ts';
import { Recorder } from './recorder.ts';
import { connectToCluster, readBackups } from './start-inputs.ts';
import { RecorderGate, type Uploads } from './uploads.ts';
import type { RecordingReport } from './recording-report.ts';
import { chooseStart, meetsNeed, type NewestBackup, type Start } from './start-position.ts';
import { coverage, readStoredChanges } from '../segments/segments.ts';
import { PENDING } from './segment-spool.ts';

/** After this time, the daemon restarts the job, which frees what its clients have accumulated. */
const MAX_RUN_MS = 6 * 60 * 60_000;
const REPORT_MS = 2_000;
/** Report interval while nothing changes. The daemon treats the report as a heartbeat. */
const HEARTBEAT_MS = 20_000;
const SAVE_MS = 10_000;
const RETRY_MS = 5_000;
/** Poll intervals for a new backup: while one is needed, and otherwise. */
const BACKUP_POLL_MS = 5_000;
const IDLE_BACKUP_POLL_MS = 10 * 60_000;
/** Delay before the first hash checkpoint, and the interval between later ones. */
const FIRST_CHECKPOINT_MS = 60_000;
const CHECKPOINT_INTERVAL_MS = 30 * 60_000;
/** Share of the daemon's grace period for uploading the last changes (see STOP_SHARE in daemon/jobs/executor.ts). */
const FLUSH_SHARE = 0.25;
/**
 * Backup listings are large, and one process records many clusters, which often start together. The limit is per set of
 * stores, so that a slow store delays no others.
 */
const listingSlots = semaphoresByName(8);
/** Recording starts only with room for a burst of changes, so that it does not stop again at once. */
const RESUME_BYTES = 8 * 2 ** 20;
/** Limits concurrent HashKV calls. A backup waits for the lock that such a call takes, so the call must not take long. */
const hashSlots = new Semaphore(4);

/**
 * Resolves when the context's signal aborts, or when the job should be restarted.
 * @throws WardenError
 */
export async function recordChanges(
  { cluster: name }: { readonly cluster: string },
  context: JobContext,
  predictStall: PredictStall,
): Promise<void> {
  const cluster = clusterOf(context.config, name);
  const names = [...new Set([...cluster.backup.stores, ...cluster.changes.stores])];
  await shareDisks(names.map((store) => context.config.stores[store]));
  await withStores(context.config, names, context.logger, async (stores) => {
    const among = (some: readonly string[]): Store[] => stores.filter((store) => some.includes(store.name));
    const byUse = { changes: among(cluster.changes.stores), backups: among(cluster.backup.stores) };
    await new RecordJob(cluster, byUse, context, predictStall).run();
  });
}

/** One process records many clusters. If the disk of a store hangs, the clusters that use it must not occupy all threads. */
async function shareDisks(stores: readonly (StoreConfig | undefined)[]): Promise<void> {
  const mounts = await readMounts();
  for (const store of stores) {
    if (store?.type !== 'local') continue;
    const directory = resolve(store.path);
    serializeDiskCalls(directory, mountOf(directory, mounts)?.device ?? '');
  }
}

interface Stores {
  readonly changes: readonly Store[];
  readonly backups: readonly Store[];
}

class RecordJob {
  readonly #cluster: ClusterConfig;
  readonly #stores: Stores;
  readonly #context: JobContext;
  readonly #directory: string;
  readonly #listingSlots: Semaphore;
  readonly #stop: AbortSignal;
  readonly #limit = new AbortController();
  readonly #gate: RecorderGate;
  readonly #uploads: Uploads;
  readonly #leftovers: Leftovers;
  readonly #authMonitor: AuthMonitor;
  readonly #checkpoints: Checkpoints;
  #recorder: Recorder | undefined;
  #state: RecordingState | undefined;
  #saving: Promise<void> = Promise.resolve();
  #isSaved = true;
  /** Why the last contiguous range ended. */
  #break: Break | undefined;
  #backup: NewestBackup | undefined;
  #breaks: RecordingReport['broken'];
  #problem: Error | undefined;
  #storedMs: number | undefined;
  #reported = { text: '', atMs: -Infinity };

  constructor(cluster: ClusterConfig, stores: Stores, context: JobContext, predictStall: PredictStall) {
    const { config, logger, signal } = context;
    this.#cluster = cluster;
    this.#stores = stores;
    this.#context = context;
    this.#directory = changesDirectory(config, cluster);
    this.#listingSlots = listingSlots([...stores.backups, ...stores.changes].map(({ location }) => location).join(' '));
    this.#stop = abortAfter(MAX_RUN_MS, signal);
    this.#checkpoints = new Checkpoints(cluster, predictStall, context);
    this.#authMonitor = new AuthMonitor(accessOf(cluster), { logger, now: context.now });
    this.#gate = new RecorderGate(cluster, { config, logger, signal: this.#limit.signal });
    this.#uploads = openUploads(cluster, stores.changes, this.#gate, { config, logger, signal: this.#limit.signal });
    this.#leftovers = new Leftovers(cluster, this.#uploads, 'active', { config, logger, signal: this.#stop });
  }

  async run(): Promise<void> {
    const flushMs = this.#context.config.daemon.graceMs * FLUSH_SHARE;
    this.#stop.addEventListener('abort', () => setTimeout(() => this.#limit.abort(), flushMs).unref(), { once: true });
    const timers = [setInterval(() => this.#report(), REPORT_MS), setInterval(() => this.#save(), SAVE_MS)];
    try {
      while (!this.#stop.aborted) await this.#recordOrWait();
    } finally {
      for (const timer of timers) clearInterval(timer);
      this.#save();
      await this.#saving;
    }
  }

  async #recordOrWait(): Promise<void> {
    try {
      this.#break = await this.#record();
    } catch (thrown) {
      if (this.#stop.aborted) return;
      const error = asError(thrown);
      const isNew = this.#problem?.message !== error.message;
      this.#problem = error;
      this.#context.logger[isNew ? 'warn' : 'debug'](
        { error },
        withRetryNote('cannot record the change log', 'the daemon will retry', error),
      );
      // The disk may be full, and uploading frees up space.
      await this.#uploads.send();
      await this.#sleep(RETRY_MS);
    }
  }

  /**
   * Records one contiguous range of revisions.
   * @returns why the range ended; undefined if recording can simply resume
   */
  async #record(): Promise<Break | undefined> {
    const { logger, now } = this.#context;
    const { changes } = this.#cluster;
    await refuseUntrustedLinks(this.#directory);
    this.#state ??= await readRecordingState(this.#directory);
    await this.#uploads.recover();
    await this.#leftovers.collectIfDue();
    if (this.#break?.reason === 'folder-full') await this.#drain();
    await requireHeadroom(this.#directory, 'work', RESUME_BYTES);
    const { start, clusterId } = await this.#start();
    const pending = join(this.#directory, PENDING);
    const isNewNeed = start.need !== undefined && start.need !== this.#state?.need;
    if (start.adopt !== undefined) await this.#adopt(pending, start.adopt);
    else if (start.generationId !== undefined || isNewNeed) await rm(pending, { recursive: true, force: true });
    const same = this.#state?.clusterId === clusterId && this.#break?.reason !== 'other-history' ? this.#state : undefined;
    const { term = 0n, index = 0n, authRevision } = same ?? {};
    const known = same?.recorded === start.last ? (same.records ?? []) : [];
    const records = known.length > 0 ? known : await this.#readRecords(start);
    const left = start.need?.reason === 'other-history' ? abandonedHistory(this.#state) : undefined;
    this.#recorder = undefined;
    const { generationId, last: recorded, need } = start;
    this.#state = { clusterId, generationId, recorded, term, index, authRevision, need, records, ended: left };
    await writeRecordingState(this.#directory, this.#state);
    this.#break = undefined;
    if (isNewNeed) this.#announce(start.need);
    const ended = new AbortController();
    this.#recorder = new Recorder({
      access: accessOf(this.#cluster),
      generationId: start.generationId,
      clusterId,
      last: start.last,
      raft: { term, index },
      records,
      directory: this.#directory,
      uploads: this.#uploads,
      everyMs: changes.everyMs,
      sizeBytes: changes.size,
      limitBytes: changes.limit,
      heldBytes: await readDirectorySize(pending),
      logger,
      now,
      stop: AbortSignal.any([this.#stop, ended.signal]),
      limit: this.#limit.signal,
    });
    this.#problem = undefined;
    logger.info({ after: String(start.last), lineage: start.generationId }, 'recording the change log');
    const watching = Promise.all([
      this.#watch(ended),
      this.#recordCheckpoints(this.#recorder, ended.signal),
      this.#collectLeftovers(ended.signal),
    ]);
    try {
      return await this.#recorder.run();
    } finally {
      ended.abort();
      await watching;
      this.#save();
    }
  }

  async #start(): Promise<{ readonly start: Start; readonly clusterId: string }> {
    const { config, logger, now } = this.#context;
    const { name } = this.#cluster;
    const signal = this.#stop;
    const { client, ...observed } = await connectToCluster(accessOf(this.#cluster), { signal, logger });
    client.close();
    const [{ generation, backup }, stored] = await this.#listingSlots.run(
      async () => [
        await readBackups(this.#stores.backups, name, observed, { config, gate: this.#gate, signal }),
        await readStoredChanges(this.#stores.changes, name, signal),
      ],
      signal,
    );
    const areStoresUnreachable = stored.unreachable.length === this.#stores.changes.length;
    const known = { clusterId: observed.clusterId, generationId: backup?.generationId, areStoresUnreachable };
    this.#state ??= await readInheritedState(config, this.#cluster, known);
    const nowMs = now().getTime();
    const segments = [...stored.segments, ...this.#uploads.queued.map((segment) => ({ ...segment, storedMs: nowMs }))].filter(
      ({ generationId }) => generationId === backup?.generationId,
    );
    const start = chooseStart({
      ...observed,
      generation: areStoresUnreachable ? undefined : generation,
      backup,
      ranges: coverage(segments),
      state: this.#state,
      broken: this.#break,
      nowMs,
    });
    this.#backup = backup;
    this.#storedMs ??= stored.segments.reduce((latest, { storedMs }) => Math.max(latest, storedMs), backup?.timeMs ?? 0) || undefined;
    return { start, clusterId: observed.clusterId };
  }

  /** Reads the fingerprints of the last changes, which another daemon may have recorded. Empty if this host cannot read them. */
  async #readRecords({ generationId, last }: Start): Promise<readonly string[]> {
    if (generationId === undefined) return [];
    const { changes } = this.#stores;
    const signal = this.#stop;
    try {
      const { segments } = await readStoredChanges(changes, this.#cluster.name, signal);
      const newest = segments.filter((segment) => segment.generationId === generationId && segment.last === last).at(-1);
      if (newest !== undefined)
        return (await readTail([newest], { stores: changes, identities: await loadIdentities(this.#cluster), signal })).records;
    } catch (error) {
      this.#context.logger.debug({ error: asError(error) }, 'cannot compare the end of the change log with the cluster');
    }
    return this.#backup?.generationId === generationId && this.#backup.revision === last ? (this.#backup.records ?? []) : [];
  }

  /** Assigns the changes that were waiting for a backup to the generation of that backup. */
  async #adopt(pending: string, generationId: string): Promise<void> {
    for (const name of (await readdir(pending).catch((): string[] => [])).toSorted())
      await this.#uploads.encode(join(pending, name), generationId);
    void this.#uploads.send();
  }

  /** Waits until the changes that fill the directory have been uploaded. */
  async #drain(): Promise<void> {
    const { limit: limitBytes } = this.#cluster.changes;
    this.#context.logger.error(
      { limit: limitBytes },
      'change log recording has stopped because the local directory has reached its size limit',
    );
    while (this.#uploads.bytes > limitBytes / 2 && !this.#stop.aborted) {
      await this.#uploads.send();
      if (this.#uploads.failure !== undefined) await this.#sleep(RETRY_MS);
    }
  }

  #announce(need: BackupNeed | undefined): void {
    if (need === undefined) return;
    this.#breaks = { reason: need.reason, count: (this.#breaks?.count ?? 0) + 1 };
    const { logger } = this.#context;
    const fields = { reason: need.reason, revision: String(need.from) };
    // `no-backup` is normal for every new cluster.
    logger[need.reason === 'no-backup' ? 'info' : 'warn'](fields, `a full backup is needed: ${BREAK_DESCRIPTIONS[need.reason]}`);
    this.#report();
  }

  /** Polls for changed users, and ends the range when a new backup determines the generation of the changes. */
  async #watch(ended: AbortController): Promise<void> {
    let polledMs = performance.now();
    for (; !ended.signal.aborted && !this.#stop.aborted; await this.#sleep(BACKUP_POLL_MS, ended.signal)) {
      const need = await this.#authMonitor.poll(this.#state?.authRevision, this.#backup, this.#stop);
      if (typeof need === 'bigint') this.#save({ authRevision: need });
      else if (need !== undefined && this.#state?.need === undefined) {
        this.#save({ need });
        this.#announce(need);
      }
      if (this.#state?.need === undefined && performance.now() - polledMs < IDLE_BACKUP_POLL_MS) continue;
      polledMs = performance.now();
      if (await this.#pollForNewGeneration()) ended.abort();
    }
  }

  async #collectLeftovers(ended: AbortSignal): Promise<void> {
    while (!ended.aborted && !this.#stop.aborted) {
      await this.#leftovers.collectIfDue();
      await this.#sleep(RETRY_MS, ended);
    }
  }

  async #recordCheckpoints({ spool }: Recorder, ended: AbortSignal): Promise<void> {
    const signal = AbortSignal.any([this.#stop, ended]);
    for (let waitMs = FIRST_CHECKPOINT_MS; ; waitMs = CHECKPOINT_INTERVAL_MS) {
      await this.#sleep(waitMs, ended);
      if (signal.aborted) return;
      const entry = await hashSlots.run(() => this.#checkpoints.fetchHashEntry(spool.taken, signal), signal).catch(() => undefined);
      if (entry !== undefined) spool.queueEntry(entry);
    }
  }

  /** Whether a new backup changes the generation of the changes. */
  async #pollForNewGeneration(): Promise<boolean> {
    const { config, logger } = this.#context;
    try {
      const signal = this.#stop;
      const { client, ...observed } = await connectToCluster(accessOf(this.#cluster), { signal, logger });
      client.close();
      const { backup } = await this.#listingSlots.run(
        () => readBackups(this.#stores.backups, this.#cluster.name, observed, { config, gate: this.#gate, signal }),
        signal,
      );
      if (backup === undefined || this.#state === undefined) return false;
      this.#backup = backup;
      const { need, generationId } = this.#state;
      const isMet = need !== undefined && meetsNeed(backup, need);
      if (generationId === undefined) return isMet;
      if (isMet) this.#save({ need: undefined });
      return backup.generationId !== generationId;
    } catch (error) {
      if (!this.#stop.aborted) logger.debug({ error: asError(error) }, 'cannot check for a new backup');
      return false;
    }
  }

  #save(part: Partial<RecordingState> = {}): void {
    const before = this.#state;
    if (before === undefined) return;
    const { spool, raft } = this.#recorder ?? {};
    const state: RecordingState = {
      ...before,
      ...(spool === undefined ? {} : { recorded: spool.saved, records: spool.savedRecords }),
      ...(raft === undefined ? {} : { term: raft.term, index: raft.index }),
      ...part,
    };
    const isSame = Object.entries(state).every(([name, value]) => before[name as keyof RecordingState] === value);
    if (isSame && this.#isSaved) return;
    this.#isSaved = true;
    this.#state = state;
    this.#saving = this.#saving
      .then(() => writeRecordingState(this.#directory, state))
      .catch((error: unknown) => {
        this.#isSaved = false;
        this.#context.logger.debug({ error: asError(error) }, 'cannot save the recorder state');
      });
  }

  #report(): void {
    const { spool, syncedMs, failure } = this.#recorder ?? {};
    const { need, recorded = 0n } = this.#state ?? {};
    this.#storedMs = spool?.storedMs ?? this.#storedMs;
    const { lastUploaded } = this.#uploads;
    const changes: RecordingReport = {
      revision: String(spool?.taken ?? recorded),
      recordedMs: syncedMs,
      storedMs: this.#storedMs,
      uploaded: lastUploaded && { generationId: lastUploaded.generationId, revision: String(lastUploaded.last) },
      waitingBytes: spool?.bytes ?? this.#uploads.bytes,
      need: need && { reason: need.reason, sinceMs: need.sinceMs },
      broken: this.#breaks,
      problem: (this.#problem ?? failure ?? this.#uploads.failure)?.message,
      refusal: this.#problem instanceof UntrustedLinkError ? messageWithHint(this.#problem) : undefined,
    };
    const text = JSON.stringify(changes);
    const nowMs = performance.now();
    if (text === this.#reported.text && nowMs - this.#reported.atMs < HEARTBEAT_MS) return;
    this.#reported = { text, atMs: nowMs };
    this.#context.progress({
      step: 'record',
      bytes: changes.waitingBytes,
      message: `recorded up to revision ${changes.revision}`,
      changes,
    });
  }

  async #sleep(ms: number, signal: AbortSignal = this.#stop): Promise<void> {
    await sleep(ms, undefined, { signal: AbortSignal.any([this.#stop, signal]) }).catch(() => undefined);
  }
}

const BREAK_DESCRIPTIONS: Readonly<Record<BackupNeed['reason'], string>> = {
  jump: 'etcd did not send all changes',
  compacted: 'etcd compacted changes before they were recorded',
  'other-history': 'the cluster was replaced, or rolled back to an earlier state',
  'no-backup': 'the change log has no base backup',
  'users-changed': 'etcd users or roles have changed',
  'folder-full': 'recording stopped because the local directory was full',
};

/** Returns the history that the cluster has diverged from, as far as it was recorded. */
function abandonedHistory(before: RecordingState | undefined): EndedHistory | undefined {
  if (before?.generationId === undefined) return before?.ended;
  return { clusterId: before.clusterId, generationId: before.generationId, recorded: before.recorded, records: before.records ?? [] };
}

async function readDirectorySize(directory: string): Promise<number> {
  const names = await readdir(directory).catch((): string[] => []);
  const sizes = await Promise.all(names.map((name) => stat(join(directory, name)).then(({ size }) => size)));
  return sizes.reduce((sum, size) => sum + size, 0);
}
