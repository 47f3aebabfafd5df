/** Builds the key index of a published backup from its spool, or leaves that to the daemon's `index` job. */
import { collectGarbage } from '../../archive/free-memory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { Manifest } from '../../format/types.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { AttemptResult } from './snapshot.ts';
import type { StoreResult } from './uploads.ts';
import { type BackupRun, remainingMs } from './backup-run.ts';
import { runAdvisory } from '../advisory.ts';

/** Enough to sort and upload the key index of a few million records. */
const MIN_INDEX_TIME_MS = 30_000;

/** The scan of a smaller snapshot uses too little memory for a garbage collection to pay off. */
const LARGE_SNAPSHOT_BYTES = 512 * 2 ** 20;

export function wantsKeyIndex({ request, cluster }: BackupRun): boolean {
  if (!cluster.index.enabled) return false;
  return request.index !== 'later' || isOnlyChanceToIndex(cluster);
}

/** Never rejects, even after an abort: the backup is published. */
export async function buildKeyIndex(
  run: BackupRun,
  manifest: Manifest,
  attempt: AttemptResult,
  results: readonly StoreResult[],
): Promise<void> {
  const advice = await runAdvisory('key-index', { maxMs: remainingMs(run) }, () => buildAndUpload(run, manifest, attempt, results));
  if (advice.kind === 'failed') run.warn(advice.warning.code, advice.warning.message);
}

/** A store that does not get the index causes only a warning. */
async function buildAndUpload(run: BackupRun, manifest: Manifest, attempt: AttemptResult, results: readonly StoreResult[]): Promise<void> {
  if (!wantsKeyIndex(run) || 'failure' in attempt.scanResult) return;
  const records = await attempt.endScan();
  if (isLeftToDaemon(run, { hasRecords: records !== undefined })) return;

  const { indexPublished } = await import('../key-index.ts');
  // Sorting the key index needs the memory of the scan.
  if (records === undefined || manifest.plain.bytes >= LARGE_SNAPSHOT_BYTES) collectGarbage();
  const stored = results.filter(({ outcome }) => outcome === 'stored').map(({ store }) => store);
  const stores = run.stores.filter(({ name }) => stored.includes(name));
  const context = { ...run.context, signal: createIndexSignal(run) };
  const lines = await indexPublished(manifest, attempt.file, stores, run.cluster.encryption.recipients, context, records);
  for (const { store, error } of lines) {
    if (error !== undefined) run.warn('no-index', `${store} has no key index for this backup: ${error.message}`);
  }
}

/** A host without a private key cannot read an encrypted backup later. */
function isOnlyChanceToIndex({ encryption }: ClusterConfig): boolean {
  return encryption.recipients.length > 0 && encryption.identity === undefined;
}

function isLeftToDaemon({ cluster, deadlineMs }: BackupRun, { hasRecords }: { readonly hasRecords: boolean }): boolean {
  // Only the daemon sets a deadline, and its `index` job builds what is missing.
  if (deadlineMs === undefined || isOnlyChanceToIndex(cluster)) return false;
  return !hasRecords || deadlineMs - Date.now() < MIN_INDEX_TIME_MS;
}

/** Indexing also ends at the deadline. It needs no member, so it ignores the cluster lock. */
function createIndexSignal({ callerSignal, timeoutSignal, deadlineMs }: BackupRun): AbortSignal {
  if (deadlineMs === undefined) return AbortSignal.any([callerSignal, timeoutSignal]);
  return abortAfter(Math.max(0, deadlineMs - Date.now()), callerSignal, timeoutSignal);
}
