/**
 * The phases of one backup of one cluster, in order. An incomplete backup is never visible in a store, because the data is
 * written first, then the acceptance of a new generation, and the manifest last.
 */
import { randomBytes } from 'node:crypto';
import { OtherClusterError, refusalOf } from '../../catalog/generations/refusal.ts';
import type { ClusterConfig } from '../../config/types.ts';
import { asError, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { newId } from '../../format/ids.ts';
import { withInstancesObserved } from '../../platform/record/observe.ts';
import type { Store } from '../../store/types.ts';
import { clusterText } from '../../util/names.ts';
import { clearRefusals, saveRefusal } from '../cleanup/refusals.ts';
import { sweepListed } from '../cleanup/sweep.ts';
import { recordFailedCopies } from '../failures.ts';
import type { BackupFiles } from '../files/files.ts';
import { isSlotServed, reuseConcurrentBackup } from './already-taken.ts';
import { advise, type BackupRun, type SnapshotRun, type TakenBackup } from './backup-run.ts';
import { buildKeyIndex } from './build-index.ts';
import { finishChecks, startChecks } from './checks.ts';
import { retryAfterSpoolFailure } from './destinations.ts';
import { chooseGeneration } from './generation.ts';
import { startReadingHostFiles } from './host-files.ts';
import { skippedResult, withAcceptance } from './manifest.ts';
import { addLock, catalogForRetention, type Listing, lockAndList, openSigner, passGate, warnOfLessProtection } from './prepare.ts';
import { buildManifest, publishBackup } from './publish-backup.ts';
import type { StreamedSnapshot } from './snapshot.ts';
import { chooseSources, receiveFromAnyMember } from './sources.ts';
import { prepareTarget, StoreSpace } from './space.ts';
import { discardUploads } from './uploads.ts';

/**
 * Returns once the backup is published. The caller must then await `indexing` of the run.
 * @throws WardenError when no store has the backup
 */
export async function takeBackup(opened: BackupRun): Promise<TakenBackup> {
  const run = addLock(opened);
  const { cluster, stores, context, lock } = run;
  let listing: Listing | undefined;
  try {
    listing = await lockAndList(run);
    const { listed, view, initialView } = listing;
    const { catalog, assignment } = await chooseGeneration(run, listed, view);

    if (await isSlotServed(run, catalog, view)) return { result: skippedResult(cluster.name, run.warnings) };
    await passGate(run, catalog, view);
    const reused = reuseConcurrentBackup(run, assignment, initialView);
    if (reused !== undefined) return { result: withAcceptance(reused, catalog), catalog };

    // Sweep before the snapshot, because the backup may need the space that the leftovers occupy.
    if (run.request.caller !== 'daemon') await advise(run, 'leftovers', (signal) => sweepListed(stores, catalog, { ...context, signal }));
    run.context = { ...context, signal: AbortSignal.any([context.signal, lock.signal]) };
    return await snapshotWithinLimits(Object.assign(run, { view, catalog, assignment }));
  } catch (error) {
    if (error instanceof OtherClusterError && listing !== undefined) {
      const { listed, view } = listing;
      // A later `prune` on this host probably has the same cluster's rules.
      await saveRefusal(listed, refusalOf(listed, hex(view.clusterId), error, context.now()), context);
    }
    const hasTimedOut = run.timeoutSignal.aborted && !run.callerSignal.aborted;
    throw hasTimedOut ? timeoutError(cluster, error) : error;
  } finally {
    // A published backup has released the lock already.
    await lock.release();
    await run.coordination?.close();
  }
}

/** Leaves the headroom of every disk, and starts once more if the store that holds the spool fails. */
function snapshotWithinLimits(run: SnapshotRun): Promise<TakenBackup> {
  const { signal } = run.context;
  const space = new StoreSpace(run);
  const retry = { destinations: run.destinations, signal, freeUpSpace: space.freeUpForSpool.bind(space) };
  const attempts = (): Promise<TakenBackup> => retryAfterSpoolFailure(retry, () => snapshotAndPublish(run, space));
  return withInstancesObserved(signal, () => space.guard(attempts));
}

async function snapshotAndPublish(run: SnapshotRun, space: StoreSpace): Promise<TakenBackup> {
  const id = newId(run.startedAt, randomBytes);
  const sources = chooseSources(run);
  const target = await prepareTarget(run, id, sources.candidates, space);
  const checks = await startChecks(run, sources.sides, target.spoolDirectory);
  let files: BackupFiles | undefined;
  let streamed: StreamedSnapshot | undefined;
  const manifestSentTo = new Set<Store>();

  async function cleanUp(): Promise<void> {
    checks.proof.close();
    await files?.close();
    await streamed?.attempt.dispose();
    const hasOrphanedUploads = streamed !== undefined && manifestSentTo.size === 0;
    if (hasOrphanedUploads) await discardUploads(target.stores, { cluster: run.cluster.name, id, key: target.key }, run.context.logger);
  }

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
    const catalog = space.mayHaveRemovedBackups ? undefined : catalogForRetention(backup, published);

    run.indexing = buildKeyIndex(run, manifest, streamed.attempt, published.result.stores)
      .then(cleanUp)
      .catch((error: unknown) =>
        run.context.logger.warn({ id, error: asError(error) }, 'failed to remove the temporary files of the backup'),
      );
    return { result: published.result, catalog };
  } catch (error) {
    await cleanUp();
    throw error;
  }
}

function timeoutError({ name, backup }: ClusterConfig, cause: unknown): WardenError {
  return new WardenError('timeout', `the backup of ${clusterText(name)} timed out after ${backup.timeoutMs / 1000} s`, {
    hint: 'find the slow step in the log, or increase backup.timeout',
    cause,
  });
}
