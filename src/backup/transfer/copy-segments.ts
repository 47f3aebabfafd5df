/** Copies change log segments to a store that lacks them or has them damaged. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { createSpool, type Spool } from '../../archive/spool.ts';
import type { Gate } from '../../catalog/encryption-gate.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import { pendingSegmentsFor } from '../../changes/pending-segments.ts';
import { prefetchSegments, type SegmentCopy, type SegmentWithCopies } from '../../changes/segments/read-segments.ts';
import { damageMarkKey, type Segment, segmentKey } from '../../changes/segments/segments.ts';
import type { JobContext } from '../../context.ts';
import { type ErrorDetails, errorDetails, WardenError } from '../../errors.ts';
import { temporaryName } from '../../disk/temporary-files.ts';
import type { Store } from '../../store/types.ts';
import { hasIntactBytes, readVerdict, verifySegment } from '../../verify/verify-segment.ts';
import { prepareSpoolDirectory } from '../take/spool-directory.ts';

export interface SegmentCopyRequest {
  readonly catalog: Catalog;
  readonly changes: ClusterChanges | undefined;
  readonly sources: readonly Store[];
  readonly to: Store;
  readonly gate: Gate;
  /** When to stop, on the clock of `performance.now()`. Default: after the last segment. */
  readonly endMs?: number;
}

export interface SegmentCopyLine {
  readonly to: string;
  readonly outcome: 'copied' | 'failed';
  /** The number of segments that were copied, and their size. */
  readonly segments: number;
  readonly bytes: number;
  readonly error?: ErrorDetails;
}

/**
 * Starts with the newest segment, which the latest points in time need.
 * @returns undefined if the store lacks nothing
 * @throws only when the signal aborts
 */
export async function copySegments(request: SegmentCopyRequest, context: JobContext): Promise<SegmentCopyLine | undefined> {
  const { catalog, changes, sources, to, endMs = Infinity } = request;
  const pending = pendingSegmentsFor(catalog, changes, to.name, context.now().getTime());
  if (pending.length === 0) return undefined;
  const totalBytes = pending.reduce((sum, segment) => sum + segment.bytes, 0);
  let segments = 0;
  let bytes = 0;
  let error: ErrorDetails | undefined;
  for await (const fetched of prefetchSegments(pending.toReversed(), { stores: sources, signal: context.signal })) {
    context.progress({ step: 'copy', message: `copying the change log to ${to.name}`, bytes, totalBytes });
    try {
      await copySegment(fetched, request, context);
      segments += 1;
      bytes += fetched.segment.bytes;
    } catch (thrown) {
      context.signal.throwIfAborted();
      error = errorDetails(thrown);
      const affectsOnlyThisSegment = error.code === 'changes-damaged' || error.code === 'object-missing';
      if (!affectsOnlyThisSegment) break;
    }
    if (performance.now() >= endMs) break;
  }
  if (segments > 0) context.logger.info({ to: to.name, segments }, 'change log segments copied');
  return { to: to.name, outcome: error === undefined ? 'copied' : 'failed', segments, bytes, ...(error && { error }) };
}

async function copySegment(fetched: SegmentWithCopies, request: SegmentCopyRequest, context: JobContext): Promise<void> {
  const { segment } = fetched;
  const { sources, to, gate } = request;
  const { signal } = context;
  if (!segment.encrypted) await gate.admitPlainData(to, signal);
  const from = await findIntactSource(fetched, sources, context);
  await to.requireModifiable?.(signal);
  await to.check(segment.bytes, { signal });
  const directory = await prepareSpoolDirectory([to], context);
  const spool = await createSpool(join(directory, temporaryName()), segment.bytes);
  try {
    for await (const block of from.stream(segment.key, { signal })) await spool.append([block]);
    spool.end();
    await spool.sync();
    const key = await prepareKey(segment, request, signal);
    await uploadOnce(to, key, spool, signal);
  } finally {
    await spool.remove();
  }
}

/** Verifies the source first, so that damage does not spread. */
async function findIntactSource(
  { segment, inMemory }: SegmentWithCopies,
  sources: readonly Store[],
  context: JobContext,
): Promise<SegmentCopy> {
  if (inMemory !== undefined) {
    const verdict = await readVerdict(segment, inMemory, {}, context.signal);
    if (hasIntactBytes(verdict)) return inMemory;
  }
  let failure = new WardenError('object-missing', `no other store has ${segment.key} anymore`);
  for (const store of sources.filter(({ name }) => segment.stores.includes(name))) {
    const verdict = await verifySegment(segment, store, {}, context);
    if (verdict.kind === 'damaged')
      failure = new WardenError('changes-damaged', `${segment.key} on ${store.name} is damaged: ${verdict.reason}`);
    else if (verdict.kind === 'unreadable')
      failure = new WardenError(verdict.error.code, verdict.error.message, { hint: verdict.error.hint });
    else if (verdict.kind !== 'gone') return store;
  }
  throw failure;
}

/** Frees the segment's key in the destination. If a damaged copy cannot be deleted there, the new copy gets a new name. */
async function prepareKey(segment: Segment, { catalog, changes, to }: SegmentCopyRequest, signal: AbortSignal): Promise<string> {
  const isDamaged = changes?.damaged?.some(({ key, stores }) => key === segment.key && stores.includes(to.name)) === true;
  if (!isDamaged) return segment.key;
  // The mark goes last: without it, the damaged copy would count as intact.
  for (const key of [segment.key, damageMarkKey(segment)]) {
    const isDeleted = await tryDelete(to, key, signal);
    if (!isDeleted) return segmentKey(catalog.cluster, segment, randomBytes);
  }
  return segment.key;
}

async function tryDelete(store: Store, key: string, signal: AbortSignal): Promise<boolean> {
  try {
    const { outcome } = await store.delete(key, { signal });
    return outcome !== 'kept';
  } catch (error) {
    if (errorDetails(error).code === 'store-denied') return false;
    throw error;
  }
}

async function uploadOnce(store: Store, key: string, spool: Spool, signal: AbortSignal): Promise<void> {
  try {
    await store.upload(key, spool, { signal, alwaysReadable: true });
  } catch (error) {
    // The recorder has uploaded the segment since the listing.
    if (errorDetails(error).code !== 'object-exists') throw error;
  }
}
