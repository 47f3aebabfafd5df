/** Verifies one copy of a change log segment, and keeps its damage mark up to date. */
import { checkWithoutKey } from '../archive/self-checking.ts';
import type { Trust } from '../catalog/types.ts';
import { damaged, entryAt, revisionLengthAt } from '../changes/segments/frames.ts';
import { readCopyBlocks, type SegmentCopy } from '../changes/segments/read-segments.ts';
import { damageMarkKey, type Segment } from '../changes/segments/segments.ts';
import { readSignedDigest } from '../changes/segments/signature.ts';
import type { JobContext } from '../context.ts';
import { asError, type ErrorDetails, errorDetails, provesDamage } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { toolName } from '../version.ts';

export interface SegmentKeys {
  /** Without identities, only the stored bytes of an encrypted segment are checked. */
  readonly identities?: readonly string[] | undefined;
  /** Undefined: signatures are not checked. */
  readonly trust?: Trust | undefined;
}

export type SegmentVerdict =
  | { readonly kind: 'intact' }
  /** Intact, but no trusted key has signed it. */
  | { readonly kind: 'unsigned' }
  /** It was not decrypted. Older segments have no checksum that can be read without the key. */
  | { readonly kind: 'encrypted'; readonly hasChecksum: boolean }
  /** It was joined, pruned or lost after the listing. The next listing shows which. */
  | { readonly kind: 'gone' }
  | { readonly kind: 'damaged'; readonly reason: string }
  | { readonly kind: 'unreadable'; readonly error: ErrorDetails };

/** @throws only when the signal aborts */
export async function verifySegment(segment: Segment, store: Store, keys: SegmentKeys, context: JobContext): Promise<SegmentVerdict> {
  let verdict = await readVerdict(segment, store, keys, context.signal);
  // A mark hides the segment from restores, so one bad transfer must not cause it.
  if (verdict.kind === 'damaged') verdict = await readVerdict(segment, store, keys, context.signal);
  try {
    await updateMark(segment, store, verdict, context);
  } catch (error) {
    // A read-only store can be verified too.
    context.signal.throwIfAborted();
    context.logger.warn({ key: segment.key, store: store.name, error: asError(error) }, 'failed to record the verification result');
  }
  return verdict;
}

/** Reads a copy once, and changes no mark. */
export async function readVerdict(segment: Segment, store: SegmentCopy, keys: SegmentKeys, signal: AbortSignal): Promise<SegmentVerdict> {
  const { identities, trust } = keys;
  try {
    if (segment.encrypted && identities === undefined) {
      const result = await checkWithoutKey(store.stream(segment.key, { signal }));
      return { kind: 'encrypted', hasChecksum: result === 'intact' };
    }
    const isSigned = trust !== undefined && (await readSignedDigest(store, segment, trust.keys, { identities, signal })) !== undefined;
    if (isSigned) return { kind: 'intact' };
    await checkEntries(segment, readCopyBlocks(store, segment, { identities, signal }));
    return { kind: trust === undefined ? 'intact' : 'unsigned' };
  } catch (thrown) {
    signal.throwIfAborted();
    const error = errorDetails(thrown);
    // A damaged header looks like a wrong identity. The checksum tells them apart.
    if (error.code === 'key-missing' && identities !== undefined) return readVerdict(segment, store, {}, signal);
    if (error.code === 'object-missing') return { kind: 'gone' };
    return provesDamage(error.code) ? { kind: 'damaged', reason: error.message } : { kind: 'unreadable', error };
  }
}

/** Decoding checks the bytes. This checks that they are those of the revisions in the segment's name. */
async function checkEntries({ key, first, last }: Segment, blocks: AsyncIterable<Buffer>): Promise<void> {
  for await (const bytes of blocks) {
    for (let at = 0; at < bytes.length; at += 4 + bytes.readUInt32LE(at)) {
      const isRecord = revisionLengthAt(bytes, at) > 0;
      if (isRecord) continue;
      const entry = entryAt(bytes, at, key);
      if (entry?.kind === 'header' && entry.header.first !== String(first))
        throw damaged(key, `it starts at revision ${entry.header.first}`);
      if (entry?.kind === 'end' && entry.last !== last) throw damaged(key, `it ends at revision ${entry.last}`);
    }
  }
}

async function updateMark(segment: Segment, store: Store, verdict: SegmentVerdict, { signal, now }: JobContext): Promise<void> {
  const key = damageMarkKey(segment);
  const isMarked = segment.damaged === true;
  if (!isMarked && verdict.kind === 'damaged') {
    const mark = { schema: 1, time: now().toISOString(), tool: toolName, reason: verdict.reason };
    await store.put(key, Buffer.from(`${JSON.stringify(mark, undefined, 2)}\n`), { signal });
  } else if (isMarked && hasIntactBytes(verdict)) {
    await store.forget?.(key);
    await store.delete(key, { signal });
  }
}

export function hasIntactBytes(verdict: SegmentVerdict): boolean {
  if (verdict.kind === 'encrypted') return verdict.hasChecksum;
  return verdict.kind === 'intact' || verdict.kind === 'unsigned';
}
