/**
 * The phases of one backup of one cluster, in order. An incomplete backup is never visible in a store, because the data
 * is written first, then the acceptance of a new generation, and the manifest last.
 */
import { randomBytes } from 'node:crypto';
import { OtherClusterError, refusalOf } from '../../catalog/generations/refusal.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { newId } from '../../format/ids.ts';
import { withInstancesObserved } from '../../platform/record/observe.ts';
import { connectEarly } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { clearRefusals, saveRefusal } from '../cleanup/refusals.ts';
import { recordFailedCopies } from '../failed-copies.ts';
import type { BackupFiles } from '../files/files.ts';
import { skippedResult } from './manifest.ts';
import type { StreamedSnapshot } from './snapshot/member-snapshot.ts';
import { isSlotServed, reuseConcurrentBackup } from './already-taken.ts';
import { type BackupHooks, type BackupRequest, type BackupRun, openRun, type SnapshotRun, type TakenBackup } from './backup-run.ts';
import { buildKeyIndex } from './build-index.ts';
import { finishChecks, startChecks } from './checks.ts';
import { passGate } from './encryption.ts';
import { startReadingHostFiles } from './host-files.ts';
import { chooseGeneration } from './generation.ts';
import { catalogForRetention, listStores, warnIfSuperseded } from './listing.ts';
import { probeAgainIfStale, probeAndLock } from './lock.ts';
import { openSigner, warnOfLessProtection } from './protection.ts';
import { buildManifest, publishBackup } from './publish-backup.ts';
import { chooseSources, receiveFromAnyMember } from './receive.ts';
import { StoreSpace } from './space.ts';
import { prepareTarget } from './target.ts';
import { clusterText } from '../../util/names.ts';
import { advise } from './advise.ts';
import { discardUploads } from './stores/discard.ts';
import { retryAfterSpoolFailure } from './stores/spool-retry.ts';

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
  if (reused !== undefined) return { result: reused, catalog };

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
    const catalog = space.mayHaveRemovedBackups ? undefined : catalogForRetention(run, backup, published);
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
