/**
 * The phases of one backup of one cluster, in order, and the choice of the member that it streams from. An incomplete backup is
 * never visible in a store, because the data is written first, then the acceptance of a new generation, and the manifest last.
 */
import { randomBytes } from 'node:crypto';
import { OtherClusterError, refusalOf } from '../../catalog/generations/refusal.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { LastRecorded } from '../../changes/last-recorded.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { chooseMembers } from '../../etcd/cluster/snapshot-candidates.ts';
import { hex } from '../../etcd/ids.ts';
import type { Candidate, ClusterView } from '../../etcd/types.ts';
import { NO_QUORUM_WARNING } from '../../format/backup-warnings.ts';
import { newId } from '../../format/ids.ts';
import type { Head } from '../../mvcc/head.ts';
import { withInstancesObserved } from '../../platform/record/observe.ts';
import { connectEarly } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { clusterText, memberText } from '../../util/names.ts';
import { clearRefusals, saveRefusal } from '../cleanup/refusals.ts';
import { recordFailedCopies } from '../failures.ts';
import type { BackupFiles } from '../files/files.ts';
import { isSlotServed, reuseConcurrentBackup } from './already-taken.ts';
import { advise, type BackupHooks, type BackupRequest, type BackupRun, openRun, type SnapshotRun, type TakenBackup } from './backup-run.ts';
import { buildKeyIndex } from './build-index.ts';
import { finishChecks, type RunningChecks, startChecks } from './checks.ts';
import { retryAfterSpoolFailure } from './destinations.ts';
import { chooseGeneration } from './generation.ts';
import { lackedQuorum, lagWarning, SideChoice } from './history.ts';
import { startReadingHostFiles } from './host-files.ts';
import { skippedResult, withAcceptance } from './manifest.ts';
import {
  catalogForRetention,
  listStores,
  openSigner,
  passGate,
  probeAgainIfStale,
  probeAndLock,
  warnIfSuperseded,
  warnOfLessProtection,
} from './prepare.ts';
import { buildManifest, publishBackup } from './publish-backup.ts';
import { memberFailureOf, noSnapshotError, receiveFrom, type SnapshotTarget, type StreamedSnapshot } from './snapshot.ts';
import { prepareTarget, StoreSpace } from './space.ts';
import { discardUploads } from './uploads.ts';

/** @throws WardenError when no store has the backup */
export async function takeBackup(
  request: BackupRequest,
  stores: readonly Store[],
  context: JobContext,
  hooks: BackupHooks,
): Promise<TakenBackup> {
  const run = openRun(request, stores, context, hooks);
  try {
    return await lockAndBackUp(run);
  } catch (error) {
    const hasTimedOut = run.timeoutSignal.aborted && !run.callerSignal.aborted;
    throw hasTimedOut ? timeoutError(run.cluster, error) : error;
  } finally {
    await run.coordination?.close();
  }
}

async function lockAndBackUp(run: BackupRun): Promise<TakenBackup> {
  const stopConnecting = connectEarly(run.stores, run.context.signal);
  try {
    const initialView = await probeAndLock(run);
    await run.hooks.afterLock?.();
    // List under the lock, so that the second of two first backups sees the other. Otherwise each would start its own history.
    const listed = await listStores(run, initialView);
    stopConnecting();
    run.hooks.onListed?.(listed);
    warnIfSuperseded(run, listed, initialView);
    // Probe again after a wait for the lock, or if the history looks new: another process may have acted since the first probe.
    const view = await probeAgainIfStale(run, listed, initialView);
    return await backUpIfNeeded(run, listed, { initialView, view }).catch(async (error: unknown) => {
      // A later `prune` on this host probably has the same cluster's rules.
      if (error instanceof OtherClusterError)
        await saveRefusal(listed, refusalOf(listed, hex(view.clusterId), error, run.context.now()), run.context);
      throw error;
    });
  } finally {
    stopConnecting();
    // A published backup has released the lock already.
    await run.lock.release();
  }
}

/** Decides whether a new snapshot is needed, and then takes it. */
async function backUpIfNeeded(
  run: BackupRun,
  listed: Catalog,
  { initialView, view }: Record<'initialView' | 'view', ClusterView>,
): Promise<TakenBackup> {
  const { cluster, lock, context } = run;
  const { catalog, assignment, request } = await chooseGeneration(run, listed, view);

  if (await isSlotServed(run, catalog, view)) return { result: skippedResult(cluster.name, run.warnings) };
  const gated = await passGate(run, catalog, view);
  const reused = reuseConcurrentBackup(gated, assignment, initialView);
  if (reused !== undefined) return { result: withAcceptance(reused, catalog), catalog };

  await advise(run, 'leftovers', async (limited) => run.hooks.afterListing?.(catalog, limited));
  const signal = AbortSignal.any([context.signal, lock.signal]);
  const snapshotRun = { ...gated, request, view, catalog, assignment, context: { ...context, signal } };
  const space = new StoreSpace(snapshotRun);
  const retry = { destinations: run.destinations, signal, freeUpSpace: space.freeUpForSpool.bind(space) };
  const backUp = (): Promise<TakenBackup> => retryAfterSpoolFailure(retry, () => snapshotAndPublish(snapshotRun, space));
  return withInstancesObserved(signal, () => space.guard(backUp));
}

async function snapshotAndPublish(run: SnapshotRun, space: StoreSpace): Promise<TakenBackup> {
  const id = newId(run.startedAt, randomBytes);
  const sources = chooseSources(run);
  const target = await prepareTarget(run, id, sources.candidates, space);
  const checks = await startChecks(run, sources.sides, target.spoolDirectory);
  let files: BackupFiles | undefined;
  let streamed: StreamedSnapshot | undefined;
  const manifestSentTo = new Set<Store>();
  try {
    files = await startReadingHostFiles(run, id);
    // The uploads run during the stream, and complete only if the snapshot is accepted.
    streamed = await receiveFromAnyMember(run, sources.candidates, target, checks);
    // A failed proof does not discard the backup, which may be the only copy. The manifest records the verdict.
    const snapshot = await finishChecks(run, checks, { id, streamed, files });
    streamed.attempt.resumeUploads();

    const signer = openSigner(run);
    warnOfLessProtection(run, signer, snapshot.files);
    await advise(run, 'space-forecast', () => space.warnIfFilling(snapshot.streamed.attempt.encoded));
    const manifest = buildManifest(run, id, snapshot);
    const backup = { manifest, signer, key: target.key, snapshot, files, manifestSentTo };
    const published = await publishBackup(run, backup, space);
    await clearRefusals(run.catalog, run.context);
    await recordFailedCopies(published.result, run.context);
    run.hooks.onPublished?.(published.result);

    await buildKeyIndex(run, manifest, streamed.attempt, published.result.stores);
    const catalog = space.mayHaveRemovedBackups ? undefined : catalogForRetention(backup, published);
    return { result: published.result, catalog };
  } finally {
    checks.proof.close();
    await files?.close();
    await streamed?.attempt.dispose();
    const hasOrphanedUploads = streamed !== undefined && manifestSentTo.size === 0;
    if (hasOrphanedUploads) await discardUploads(target.stores, { cluster: run.cluster.name, id, key: target.key }, run.context.logger);
  }
}

function timeoutError({ name, backup }: ClusterConfig, cause: unknown): WardenError {
  return new WardenError('timeout', `the backup of ${clusterText(name)} timed out after ${backup.timeoutMs / 1000} s`, {
    hint: 'find the slow step in the log, or increase backup.timeout',
    cause,
  });
}

// Chooses the members to stream from, and tries them until one delivers a usable snapshot.

interface Sources {
  /** In the order in which to try them. */
  readonly candidates: readonly Candidate[];
  /** Set if the members have diverged. */
  readonly sides: SideChoice | undefined;
}

function chooseSources({ cluster, view, catalog, assignment }: SnapshotRun): Sources {
  const ranked = chooseMembers(view, cluster.member);
  if (view.divergence === undefined) return { candidates: ranked, sides: undefined };
  const sides = new SideChoice(view.divergence, catalog, assignment);
  return { candidates: sides.order(ranked), sides };
}

/**
 * Tries the members in order until one delivers an intact snapshot that continues the history. From the last member,
 * even a damaged snapshot is kept. The caller must dispose of the result.
 */
async function receiveFromAnyMember(
  run: SnapshotRun,
  candidates: readonly Candidate[],
  target: SnapshotTarget,
  checks: RunningChecks,
): Promise<StreamedSnapshot> {
  const failures: { readonly endpoint: string; readonly error: Error }[] = [];
  for (const candidate of candidates) {
    const { name, endpoint } = candidate.status;
    const hasFallback = candidate !== candidates.at(-1);
    try {
      return await receiveAndScan(run, { candidate, hasFallback }, target, checks);
    } catch (thrown) {
      const error = memberFailureOf(thrown);
      if (error === undefined) throw thrown;
      failures.push({ endpoint, error });
      run.warn('member-failed', `the snapshot stream from ${name || endpoint} failed: ${error.message}`);
      // Wait for the requested hashes, because the next member must not hash and stream at the same time.
      await checks.proof.settled();
    }
  }
  throw noSnapshotError(run.cluster.name, failures);
}

interface Source {
  readonly candidate: Candidate;
  /** Whether another member can be tried if this one fails. */
  readonly hasFallback: boolean;
}

async function receiveAndScan(
  run: SnapshotRun,
  { candidate, hasFallback }: Source,
  target: SnapshotTarget,
  checks: RunningChecks,
): Promise<StreamedSnapshot> {
  const { sides, historyCheck, proof } = checks;
  const { received, end } = await receiveFrom(candidate, target, run.context);
  try {
    const { db, head, keys } = received;
    await sides?.requireHistory(candidate, () => historyCheck.continuesHistory(db, head));
    const recorded = await checks.lastRecorded;
    requireReportedRevision(head, candidate);
    warnOfLag(run, head, candidate, recorded);
    await historyCheck.evaluate(db, head, candidate, hasFallback);
    // The members compute their hashes while the rest of the file is scanned.
    proof.begin(head, keys, candidate.status);
    const attempt = await received.scan(!hasFallback);
    const streamEnd = await end;
    if (lackedQuorum(candidate.status, streamEnd.leaderAtEnd, run.view)) warnOfNoQuorum(run, candidate);
    return { candidate, attempt, ...streamEnd };
  } catch (error) {
    await end;
    await received.dispose(asError(error));
    throw error;
  }
}

/** Rejects a snapshot that is older than the status of its own member. */
function requireReportedRevision({ revision }: Head, { status }: Candidate): void {
  if (revision >= status.revision) return;
  // Behind a load balancer, the status may be that of another member.
  if (status.balanced === true) return;
  throw new WardenError(
    'verification-failed',
    `the snapshot of ${status.endpoint} has revision ${revision}, but the member was already at revision ${status.revision}`,
    { hint: 'the member was rolled back, or its database is damaged; back up a different member with --member' },
  );
}

/** Warns if newer data is known or likely, because a lagging member sends an old snapshot without any error. */
function warnOfLag(run: SnapshotRun, { revision }: Head, { status }: Candidate, recorded: LastRecorded | undefined): void {
  const { view } = run;
  const { parent } = run.assignment;
  const highest = observedClusterOf(view).revision;
  if (revision < highest && view.divergence === undefined)
    run.warn('lagging-member', `the snapshot has revision ${revision}, but another member was already at revision ${highest}`);
  const behind = lagWarning({ revision, status, view, parent, recorded });
  if (behind !== undefined) run.warn('lagging-member', behind);
  if (parent !== undefined && revision < BigInt(parent.manifest.revision))
    run.warn('older-than-last', `revision ${revision} is lower than revision ${parent.manifest.revision} of the last backup ${parent.id}`);
}

function warnOfNoQuorum({ warn }: SnapshotRun, { status }: Candidate): void {
  const member = memberText(status.name || status.endpoint);
  warn(
    NO_QUORUM_WARNING,
    `this backup may be stale: ${member} has no quorum, and the other members may have accepted newer writes. Check those members, and the network to them`,
  );
}
