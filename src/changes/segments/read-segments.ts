/** Reads stored segments. If a copy is damaged or unreadable, the next store is tried. */
import { decodeStream } from '../../archive/decode.ts';
import { createSweeper } from '../../archive/free-memory.ts';
import type { Trust } from '../../catalog/types.ts';
import { hostFileNoteOf } from '../../config/load/default-file.ts';
import { asError, WardenError } from '../../errors.ts';
import { readBudget } from '../../store/read/budget.ts';
import { readAhead } from '../../store/read/read-ahead.ts';
import { release } from '../../store/release-buffer.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { getOrCreate } from '../../util/values.ts';
import type { TimeMark } from '../point-in-time.ts';
import { completeEntries, readEntries, type SegmentEntry } from './frames.ts';
import type { StoredSegment } from './segments.ts';
import { readSignedDigest, verifyUnchanged } from './signature.ts';

export interface ReadSegmentOptions {
  readonly stores: readonly Store[];
  readonly identities: readonly string[] | undefined;
  readonly signal: AbortSignal;
  /** Undefined: signatures are not checked. */
  readonly trust?: Trust | undefined;
  /** Called with a message for the user about a copy that could not be read. */
  readonly note?: ((message: string) => void) | undefined;
}

/**
 * Reads the entries of the segments in order. After a failure, the next copy is read from its start, so entries can
 * appear twice.
 * @throws WardenError `key-missing`; `changes-damaged` if no copy of a segment is readable
 */
export function readSegments(segments: readonly StoredSegment[], options: ReadSegmentOptions): AsyncGenerator<SegmentEntry> {
  return readCopies(segments, options, (blocks, name) => readEntries(sweepAfterUse(blocks), name));
}

/** Like {@link readSegments}, but yields whole blocks and frees their memory after use. This is much faster. */
export function readSegmentBlocks(segments: readonly StoredSegment[], options: ReadSegmentOptions): AsyncGenerator<Buffer> {
  return readCopies(segments, options, (blocks, name) => completeEntries(releaseAfterUse(blocks), name));
}

/** Like {@link readSegmentBlocks}, for one copy and without its signature. @throws the errors of the store and of decoding */
export function readCopyBlocks(
  store: SegmentCopy,
  { key }: Pick<StoredSegment, 'key'>,
  options: Pick<ReadSegmentOptions, 'identities' | 'signal'>,
): AsyncGenerator<Buffer> {
  return completeEntries(releaseAfterUse(decodeStream(store, key, options)), key);
}

async function* readCopies<Part>(
  segments: readonly StoredSegment[],
  options: ReadSegmentOptions,
  read: (blocks: AsyncIterable<Buffer>, name: string) => AsyncIterable<Part>,
): AsyncGenerator<Part> {
  for await (const { segment, copies } of prefetchSegments(segments, options)) {
    let failure: Error | undefined;
    for (const store of copies) {
      if (failure !== undefined) options.note?.(`${failure.message}; reading the copy on ${store.name} instead`);
      try {
        const digest = options.trust && (await readTrustedDigest(store, segment, options.trust, options));
        const blocks = decodeStream(store, segment.key, options);
        for await (const part of read(verifyUnchanged(blocks, digest, segment.key), `${segment.key} on ${store.name}`)) yield part;
        failure = undefined;
        break;
      } catch (thrown) {
        failure = recoverableError(thrown, options.signal);
      }
    }
    if (failure !== undefined) throw unreadable(segment, failure);
  }
}

/** Whether each segment has a copy that a trusted key has signed. */
export async function areTrusted(segments: readonly StoredSegment[], options: ReadSegmentOptions): Promise<boolean> {
  const { trust } = options;
  if (trust === undefined) return true;
  const isTrusted = async (store: SegmentCopy, segment: StoredSegment): Promise<boolean> => {
    try {
      await readTrustedDigest(store, segment, trust, options);
      return true;
    } catch (error) {
      recoverableError(error, options.signal);
      return false;
    }
  };
  async function hasTrustedCopy(segment: StoredSegment, copies: readonly SegmentCopy[]): Promise<boolean> {
    for (const copy of copies) if (await isTrusted(copy, segment)) return true;
    return false;
  }
  for await (const { segment, copies } of prefetchSegments(segments, options)) {
    if (!(await hasTrustedCopy(segment, copies))) return false;
  }
  return true;
}

/** Caches digests by store and object key, because a command reads some segments several times. */
const digests = new WeakMap<Trust, Map<string, string>>();

/**
 * A segment must be verified before its first change is used, because the signature comes last.
 * @throws WardenError `not-signed`
 */
async function readTrustedDigest(store: SegmentCopy, segment: StoredSegment, trust: Trust, options: ReadSegmentOptions): Promise<string> {
  const known = getOrCreate(digests, trust, () => new Map<string, string>());
  const name = `${store.name}/${segment.key}`;
  const digest = known.get(name) ?? (await readSignedDigest(store, segment, trust.keys, options));
  if (digest === undefined)
    throw new WardenError('not-signed', `${segment.key} on ${store.name} is not signed by any key in signing.trusted`, {
      hint: `use a point in time before revision ${segment.first}, or a backup; if you trust these changes, name the backup, as in \`${command('etcd-warden', 'restore', 'ID', '--revision', String(segment.last), '--accept-unsigned', '--plan')}\`${hostFileNoteOf(trust)}`,
    });
  known.set(name, digest);
  return digest;
}

/** Readers copy parts of the entries, and those copies are outside the V8 heap too. */
async function* sweepAfterUse(blocks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const sweep = createSweeper();
  for await (const block of blocks) {
    yield block;
    sweep(COPIES * block.length);
  }
}

const COPIES = 4;

async function* releaseAfterUse(blocks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const sweep = createSweeper();
  for await (const block of blocks) {
    yield block;
    sweep(block.length);
    release(block);
  }
}

export async function readMarks(segment: StoredSegment, options: ReadSegmentOptions): Promise<TimeMark[]> {
  const marks: TimeMark[] = [];
  for await (const entry of readSegments([segment], options)) if (entry.kind === 'time') marks.push(entry);
  return marks;
}

/** Reads only the start of a segment. */
export async function readFirstMark(segment: StoredSegment, options: ReadSegmentOptions): Promise<TimeMark | undefined> {
  for await (const entry of readSegments([segment], options)) if (entry.kind === 'time') return entry;
  return undefined;
}

/** Rethrows errors that another copy cannot fix. All copies are encrypted for the same recipients, so they need the same key. */
function recoverableError(thrown: unknown, signal: AbortSignal): Error {
  signal.throwIfAborted();
  const error = asError(thrown);
  if (error instanceof WardenError && (error.code === 'key-missing' || error.code === 'changed-meanwhile')) throw error;
  return error;
}

function unreadable({ key, first, last }: StoredSegment, cause: Error): WardenError {
  if (cause instanceof WardenError && cause.code === 'not-signed') return cause;
  return new WardenError('changes-damaged', `cannot read any copy of ${key}, which holds revisions ${first} to ${last}: ${cause.message}`, {
    hint: `the nearest earlier point in time is revision ${first - 1n}, as in \`${command('etcd-warden', 'restore', '--revision', String(first - 1n), '--plan')}\``,
    cause,
  });
}

// Fetches small segments ahead of their reader. An hour of changes has 180 of them, and each costs a round trip.

/** The store of one copy of a segment, or its stand-in that has the bytes in memory. */
export type SegmentCopy = Pick<Store, 'name' | 'stream'>;

export interface SegmentWithCopies {
  readonly segment: StoredSegment;
  /** In the order of the stores. */
  readonly copies: readonly SegmentCopy[];
  /** The first of them, if its bytes are in memory. */
  readonly inMemory?: SegmentCopy | undefined;
}

/** Yields the segments in order. Only first copies are fetched, and a failure is thrown only when that copy is read. */
export function prefetchSegments(
  segments: readonly StoredSegment[],
  { stores, signal }: { readonly stores: readonly Store[]; readonly signal: AbortSignal },
): AsyncGenerator<SegmentWithCopies, void> {
  // A larger segment is streamed, and the stream reads ahead itself. The reader of a single segment may need only its start.
  const maxBytes = segments.length > 1 ? readBudget().bytes / 4 : 0;
  async function prefetch(segment: StoredSegment, reading: AbortSignal): Promise<SegmentWithCopies> {
    const copies = stores.filter(({ name }) => segment.stores.includes(name));
    const [first, ...others] = copies;
    if (first === undefined || first.kind === 'local' || segment.bytes > maxBytes) return { segment, copies };
    const fetched = await first.get(segment.key, { signal: reading, maxLength: maxBytes }).catch(asError);
    const standIn = standInFor(first, fetched);
    return { segment, copies: [standIn, ...others], inMemory: fetched instanceof Error ? undefined : standIn };
  }
  return readAhead(segments, prefetch, { signal, bytesOf: ({ bytes }) => bytes });
}

function standInFor({ name }: Store, fetched: Buffer | Error): SegmentCopy {
  return {
    name,
    async *stream() {
      if (fetched instanceof Error) throw fetched;
      yield fetched;
    },
  };
}

/** A decoder holds plain frames beside the stored bytes, and has a context of its own. */
const DECODER_BYTES = 1 << 19;
const PLAIN_PER_STORED = 5;
const MIN_CONCURRENT_DECODERS = 4;

/** The share of the read budget that a segment takes while it is decoded beside others. */
export function decodingBytesOf({ bytes }: Pick<StoredSegment, 'bytes'>): number {
  const decoding = Math.min(DECODER_BYTES + PLAIN_PER_STORED * bytes, readBudget().bytes / MIN_CONCURRENT_DECODERS);
  return Math.max(bytes, decoding);
}
