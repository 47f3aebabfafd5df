/** Finds the last revision in a cluster's change log. Compaction must not go past it. */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { changesDirectory } from '../changes/local-directory.ts';
import { readRecordingState } from '../changes/recorder-state.ts';
import { readStoredChanges, type StoredSegment } from '../changes/segments/stored-segments.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { withStores } from '../store/stores.ts';
import { abortAfter } from '../util/timeouts.ts';

/** A running recorder saves its state more often than this. */
const MAX_STATE_AGE_MS = 60_000;
const STORE_TIMEOUT_MS = 10_000;

/**
 * Reads the state of the recorder on this host, and falls back to the stores.
 * @returns 0n if there is a change log but its last revision is unknown; undefined if there is no change log
 * @throws only when the context's signal aborts
 */
export async function readRecordedRevision(
  cluster: ClusterConfig,
  context: JobContext,
  timeoutMs = STORE_TIMEOUT_MS,
): Promise<bigint | undefined> {
  const { config, logger, now, signal } = context;
  if (cluster.changes.keepMs === undefined) return undefined;
  const directory = changesDirectory(config, cluster);
  const state = await readRecordingState(directory);
  const savedMs = await stat(join(directory, 'state.json')).then(
    ({ mtimeMs }) => mtimeMs,
    () => 0,
  );
  if (state !== undefined && now().getTime() - savedMs < MAX_STATE_AGE_MS) return state.recorded;
  try {
    const deadline = abortAfter(timeoutMs, signal);
    const { segments, unreachable } = await withStores(config, cluster.changes.stores, logger, (stores) =>
      readStoredChanges(stores, cluster.name, deadline),
    );
    if (segments.length > 0) return lastRevisionOf(segments);
    return unreachable.length === 0 ? undefined : (state?.recorded ?? 0n);
  } catch {
    signal.throwIfAborted();
    return state?.recorded ?? 0n;
  }
}

/** The newest segment determines which generation is current. */
function lastRevisionOf(segments: readonly StoredSegment[]): bigint {
  const newest = segments.reduce((a, b) => (b.storedMs > a.storedMs ? b : a));
  return segments
    .filter(({ generationId }) => generationId === newest.generationId)
    .reduce((last, each) => (each.last > last ? each.last : last), 0n);
}
