/**
 * The integrity scan of a snapshot: a pass in file order, then the tree, then the changes of each key. types.ts defines the
 * contract.
 */
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { checkContinuity } from '../continuity.ts';
import { updateCrc32c } from '../crc32c/crc32c.ts';
import { combineCrc32c } from '../crc32c/tables.ts';
import { hashKv } from '../hash-kv.ts';
import { type Head, readHead } from '../head.ts';
import { keyOf } from '../key-value.ts';
import { isKubernetesKey } from '../kubernetes.ts';
import { endsWithName, INITIALIZE } from '../patroni.ts';
import { openRecords, type RecordSource } from '../records.ts';
import { mainOf, subOf } from '../revision.ts';
import type { Scratch } from '../scratch.ts';
import { countKeys, type DigestOptions } from '../state.ts';
import { BranchCache } from './branch-cache.ts';
import { findLiveRecords, foldChanges, type LiveRecords } from './changes.ts';
import { orderLeaves, withCachedBranches } from './leaf-order.ts';
import { LeafReader, RECORD, RECORD_WORDS, TOMBSTONE_BIT } from './leaf-reader.ts';
import type { LeafTable, OrderedLeaves } from './leaf-table.ts';
import { type LeafListener, PageScanner } from './page-scanner.ts';
import { RecordTable } from './record-table.ts';
import { rereadLeaves } from './reread.ts';
import type { IntegrityScan, IntegrityScanResult, ReportedTree } from './types.ts';

/**
 * In a store that is never compacted, all records are history. Above this many records, the per-key continuity check is
 * skipped, and the key count is derived from creations and deletions.
 */
const MAX_EAGER_RECORDS = 2 ** 20;

/** A shorter walk leaves too little garbage for a collection, which takes 40 ms. */
const MIN_LEAVES_TO_FREE_MEMORY = 2 ** 16;

export interface IntegrityScanOptions {
  readonly scratch: Scratch;
  /** The 32-bit seed for key digests, ideally random. */
  readonly seed?: number | undefined;
  readonly onLeaf?: LeafListener | undefined;
  /** Accepts pages whose last elements were cleared, and receives a warning for each. New backups and imports must not set it. */
  readonly onCleared?: ((warning: string) => void) | undefined;
  /** Called periodically during a long walk, to trigger garbage collection. */
  readonly freeMemory?: (() => void) | undefined;
  /** Awaited every few milliseconds during `finish`, so that the process can do other work. */
  readonly yieldToEventLoop?: (() => Promise<void>) | undefined;
  /**
   * For tests: a smaller limit for records in memory, for MAX_EAGER_RECORDS, and for the tables of
   * keys.
   */
  readonly heldBytes?: number | undefined;
  readonly eagerRecords?: number | undefined;
  readonly foldBytes?: number | undefined;
}

interface FinishOptions extends IntegrityScanOptions {
  readonly seed: number;
  readonly signal: AbortSignal;
}

export function createIntegrityScan(options: IntegrityScanOptions): Promise<IntegrityScan> {
  const { seed = 0 } = options;
  const records = new RecordTable(options.scratch, options.heldBytes);
  const reader = new LeafReader(seed);
  const branches = new BranchCache(options.scratch);
  const scan = new PageScanner(records, branches, reader, options.onLeaf);
  return Promise.resolve({
    write: (bytes) => scan.write(bytes),
    keysSince: (revision) => (revision === 0n ? records.count : scan.leaves.creationsSince(Number(revision))),
    async finish(file, signal) {
      try {
        return await finish(withCachedBranches(file, scan, options.yieldToEventLoop), scan, reader, { ...options, seed, signal });
      } finally {
        scan.end();
        await branches.close();
      }
    },
    async close() {
      await Promise.all([branches.close(), records.close()]);
    },
  });
}

async function finish(file: RandomAccess, scan: PageScanner, reader: LeafReader, options: FinishOptions): Promise<IntegrityScanResult> {
  const { signal, eagerRecords = MAX_EAGER_RECORDS } = options;
  const { leaves, records, layout, seen } = scan;
  const db = await openBolt(file, signal);
  const head = await readHead(db, signal);
  const order = await orderLeaves(db, scan, reader, options);
  if (order.length >= MIN_LEAVES_TO_FREE_MEMORY) options.freeMemory?.();
  if (head.revision > BigInt(Number.MAX_SAFE_INTEGER)) return await scanByTreeWalk(db, head, options);
  await records.settle();
  const [floor, compactRevision] = [Number(head.compactionFinished), Number(head.compactRevision)];
  if (!(await isGapless(db, leaves, order, compactRevision, signal))) return await recheckByTreeWalk(db, head, options);
  const totals = totalsOf(leaves, order, floor);

  const { scratch, foldBytes, yieldToEventLoop } = options;
  const input = { leaves, records, order, scratch, foldBytes, yieldToEventLoop };
  let survivors: Promise<LiveRecords> | undefined;
  let { keyCount } = totals;
  if (totals.inHistory <= eagerRecords || compactRevision > 0) {
    const changes = await foldChanges({ ...input, floor, compactRevision, keys: totals.inHistory, signal });
    if (changes.broken) return await recheckByTreeWalk(db, head, options);
    keyCount = changes.liveCount;
    survivors = Promise.resolve(changes);
  }
  function survivorsOnce(inner: AbortSignal): Promise<LiveRecords> {
    survivors ??= findLiveRecords({ ...input, signal: inner });
    survivors.catch(() => (survivors = undefined)); // an aborted call may be retried
    return survivors;
  }
  // Any later leaves were not read in file order, so their locations are unknown.
  const locationsKnown = layout?.littleEndian === true && order.every((leaf) => leaf < seen);
  return {
    head,
    keyCount,
    recordCount: totals.recordCount,
    kubernetes: totals.kubernetes,
    encryptedAtRest: totals.encryptedAtRest,
    mayHavePatroni: totals.mayHavePatroni,
    knowsLiveRecords: survivors !== undefined,
    async hashKv(memberCompactRevision, inner) {
      const compacted = Number(memberCompactRevision);
      const filtered = compacted > 0 && order.some((leaf) => leaves.firstMain(leaf) <= compacted);
      return await sumLeaves({
        leaves,
        records,
        order,
        compacted,
        survivors: filtered ? await survivorsOnce(inner) : undefined,
        signal: inner,
      });
    },
    readLeaves: locationsKnown
      ? async (read, { live, signal: inner }) => {
          const { pageSize } = layout;
          return rereadLeaves({ leaves, order, pageSize, survivors: live ? await survivorsOnce(inner) : undefined, signal: inner }, read);
        }
      : undefined,
    reportedTree: locationsKnown ? () => treeOf(leaves, order, layout) : undefined,
  };
}

/** Needs one bit for each page. */
function treeOf(leaves: LeafTable, order: Uint32Array, { pageSize, pages }: NonNullable<PageScanner['layout']>): ReportedTree {
  const bits = new Uint8Array(Math.ceil(pages / 8));
  for (const leaf of order) {
    const page = leaves.page(leaf);
    bits[page >>> 3]! |= 1 << (page & 7);
  }
  return { pageSize, has: (page) => (bits[page >>> 3]! & (1 << (page & 7))) !== 0 };
}

/** Walks all records to locate the problem. If there is none, two keys share a digest, and the result of the walk is used. */
async function recheckByTreeWalk(db: Bolt, head: Head, options: FinishOptions): Promise<IntegrityScanResult> {
  await checkContinuity(await openRecords(db, options.signal), head.compactRevision, options);
  return await scanByTreeWalk(db, head, { ...options, seed: options.seed ^ 0x5bd1e995 });
}

/** Whether no revision and no change is missing above the compact revision. */
async function isGapless(db: Bolt, leaves: LeafTable, order: Uint32Array, compactRevision: number, signal: AbortSignal): Promise<boolean> {
  // The first write to an empty store has revision 2.
  let [main, sub] = [Math.max(1, compactRevision), Infinity];
  const isNext = (nextMain: number, nextSub: number): boolean =>
    nextSub === 0 ? nextMain === main + 1 : nextMain === main && nextSub === sub + 1;
  for (const leaf of order) {
    const lastMain = leaves.lastMain(leaf);
    if (lastMain <= compactRevision) continue;
    if (leaves.hasBumpMarker(leaf)) return false;
    if (leaves.firstMain(leaf) > compactRevision) {
      if (!leaves.gapless(leaf) || !isNext(leaves.firstMain(leaf), leaves.firstSub(leaf))) return false;
    } else {
      // Only one leaf can have records on both sides of the compact revision.
      const source = await openRecords(db, signal);
      above: for await (const batch of source.records({ from: BigInt(compactRevision) + 1n, signal })) {
        for (const { key } of batch) {
          const [nextMain, nextSub] = [Number(mainOf(key)), Number(subOf(key))];
          if (nextMain > lastMain) break above;
          if (!isNext(nextMain, nextSub)) return false;
          [main, sub] = [nextMain, nextSub];
        }
        if (main === lastMain) break;
      }
    }
    // Two statements, because destructuring would create an array for each leaf.
    main = lastMain;
    sub = leaves.lastSub(leaf);
  }
  return true;
}

interface Totals {
  readonly recordCount: number;
  /** The number of records in leaves that reach above the floor. */
  readonly inHistory: number;
  /** Creations minus deletions, which is correct only if there are no records at or below the floor. */
  readonly keyCount: number;
  readonly kubernetes: boolean;
  readonly encryptedAtRest: boolean;
  readonly mayHavePatroni: boolean;
}

function totalsOf(leaves: LeafTable, order: Uint32Array, floor: number): Totals {
  let [recordCount, inHistory, keyCount, kubernetes, encryptedAtRest, mayHavePatroni] = [0, 0, 0, false, false, false];
  for (const leaf of order) {
    const size = leaves.size(leaf);
    recordCount += size;
    if (leaves.lastMain(leaf) > floor) inHistory += size;
    keyCount += leaves.creations(leaf) - leaves.tombstones(leaf);
    kubernetes ||= leaves.kubernetes(leaf);
    encryptedAtRest ||= leaves.encryptedAtRest(leaf);
    mayHavePatroni ||= leaves.mayHavePatroni(leaf);
  }
  return { recordCount, inHistory, keyCount, kubernetes, encryptedAtRest, mayHavePatroni };
}

// Scans a snapshot by walking all records in key order. This is slower for most files, but also handles revisions beyond 2^53.

/** @throws WardenError `not-etcd`, `history-broken`, `bolt-damaged` */
async function scanByTreeWalk(
  db: Bolt,
  head: Head,
  options: DigestOptions & { readonly signal: AbortSignal },
): Promise<IntegrityScanResult> {
  const source = await openRecords(db, options.signal);
  const recordCount = await checkContinuity(source, head.compactRevision, options);
  const { revision, compactionFinished } = head;
  const { kubernetes, mayHavePatroni } = await findApplications(source, options.signal);
  return {
    head,
    recordCount,
    keyCount: await countKeys(source, head, revision, options),
    kubernetes,
    encryptedAtRest: kubernetes,
    mayHavePatroni,
    knowsLiveRecords: false,
    hashKv: (compacted, signal) =>
      hashKv(source, {
        ...options,
        revision: compacted > revision ? compacted : revision,
        compactRevision: compacted,
        compactionFinished,
        signal,
      }),
  };
}

async function findApplications(source: RecordSource, signal: AbortSignal): Promise<Pick<Totals, 'kubernetes' | 'mayHavePatroni'>> {
  const found = { kubernetes: false, mayHavePatroni: false };
  for await (const batch of source.records({ signal }))
    for (const { value } of batch) {
      const key = keyOf(value);
      found.kubernetes ||= isKubernetesKey(key, 0, key.length);
      found.mayHavePatroni ||= endsWithName(INITIALIZE, key, 0, key.length);
    }
  return found;
}

// Computes HashKV (hash-kv.ts) from the checksums of leaves, and from those of single records where
// only some records of a leaf count.

export interface SumInput extends OrderedLeaves {
  readonly records: RecordTable;
  readonly compacted: number;
  /** Undefined when all records are above `compacted`, or nothing was compacted. */
  readonly survivors: LiveRecords | undefined;
  readonly signal: AbortSignal;
}

async function sumLeaves({ leaves, records, order, compacted, survivors, signal }: SumInput): Promise<number> {
  let sum = updateCrc32c(0, Buffer.from('key'));
  for (const leaf of order) {
    const filtered = survivors !== undefined && leaves.firstMain(leaf) <= compacted && !allSurvive(leaves, leaf, compacted, survivors);
    if (!filtered) {
      sum = combineCrc32c(sum, leaves.crc(leaf), leaves.length(leaf));
      continue;
    }
    signal.throwIfAborted();
    const first = leaves.record(leaf);
    const size = leaves.size(leaf);
    const held = records.held(first);
    const inMemory = held !== undefined && first + size <= held.first + held.words.length / RECORD_WORDS;
    const words = inMemory ? held.words : await records.read(first, size);
    const from = inMemory ? first - held.first : 0;
    let before = 0;
    for (let i = 0; i < size; i += 1) {
      const at = (from + i) * RECORD_WORDS;
      const crc = words[at + RECORD.crc]!;
      const length = words[at + RECORD.length]!;
      // `crc` is cumulative from the start of the leaf. Combining it with the previous value yields the CRC of this record alone.
      if (isHashed(words, at, first + i, compacted, survivors)) sum = combineCrc32c(sum, combineCrc32c(before, crc, length), length);
      before = crc;
    }
  }
  return sum;
}

function allSurvive(leaves: LeafTable, leaf: number, compacted: number, survivors: LiveRecords): boolean {
  if (leaves.lastMain(leaf) > compacted || leaves.tombstones(leaf) > 0) return false;
  const first = leaves.record(leaf);
  for (let i = leaves.size(leaf) - 1; i >= 0; i -= 1) if (!survivors.survives(first + i)) return false;
  return true;
}

function isHashed(words: Uint32Array, at: number, record: number, compacted: number, survivors: LiveRecords): boolean {
  const mainHigh = words[at + RECORD.mainHigh]!;
  const main = (mainHigh & ~TOMBSTONE_BIT) * 2 ** 32 + words[at + RECORD.mainLow]!;
  if (main > compacted) return true;
  const tombstone = (mainHigh & TOMBSTONE_BIT) !== 0;
  // When no key exists, etcd only leaves out tombstones at the compact revision.
  if (survivors.liveCount === 0) return main < compacted || !tombstone;
  return survivors.survives(record);
}
