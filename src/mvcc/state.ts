/**
 * Reads the state at a revision from records alone. A compaction keeps the complete state at its own revision, so every
 * revision since then can be read.
 */
import { WardenError } from '../errors.ts';
import type { Head } from './head.ts';
import { createKeyFold } from './key-fold.ts';
import { digestKey, type KeyDigest, type KeyTable } from './key-table.ts';
import { keyOf } from './key-value.ts';
import type { RawRecord, RecordSource } from './records.ts';
import { isTombstone, mainOf } from './revision.ts';
import type { Scratch } from './scratch.ts';

export type History = Pick<Head, 'revision' | 'compactRevision' | 'compactionFinished'>;

/**
 * Revision 1 is the empty store, before the first write.
 * @throws WardenError `revision-compacted`, `revision-future`
 */
export function requireRevision(history: History, revision: bigint): void {
  const oldest = history.compactRevision > 1n ? history.compactRevision : 1n;
  const hint = `the database contains revisions ${oldest} to ${history.revision}`;
  if (revision > history.revision)
    throw new WardenError('revision-future', `revision ${revision} is newer than the newest one in the database, ${history.revision}`, {
      hint,
    });
  if (revision < oldest)
    throw new WardenError(
      'revision-compacted',
      `revision ${revision} is no longer available: the database was compacted at revision ${oldest}`,
      {
        hint: `${hint}; an older backup may contain this revision`,
      },
    );
}

/**
 * Yields the records of all keys that exist at `revision`, in the order of their last changes. The
 * views are valid until the next batch. This takes two passes.
 * @throws WardenError as {@link requireRevision}, and errors of the source
 */
export async function* liveRecords(
  source: RecordSource,
  history: History,
  revision: bigint,
  options: DigestOptions = {},
): AsyncGenerator<readonly RawRecord[]> {
  requireRevision(history, revision);
  const floor = history.compactionFinished < revision ? history.compactionFinished : revision;
  const survivors = await findSurvivors(source, { revision, upTo: revision, floor }, options);
  try {
    const survives = survivors.createPredicate();
    for await (const batch of source.records({ signal: options.signal })) {
      const live: RawRecord[] = [];
      for (const record of batch) {
        const main = mainOf(record.key);
        if (main > revision) break;
        if (survives(record, main)) live.push(record);
      }
      if (live.length > 0) yield live;
      else if (batch.length > 0 && mainOf(batch[0]!.key) > revision) return;
    }
  } finally {
    await survivors.close();
  }
}

/**
 * Counts the keys that exist at `revision`, as `etcdutl snapshot status` of 3.6 does for the last
 * one.
 * @throws WardenError as {@link liveRecords}
 */
export async function countKeys(source: RecordSource, history: History, revision: bigint, options: DigestOptions = {}): Promise<number> {
  let count = 0;
  for await (const batch of liveRecords(source, history, revision, options)) count += batch.length;
  return count;
}

// Finds the records that are the last change of a key that exists at a revision: the state at that
// revision, which HashKV calls `keep`. Only keys that change above `floor` are tracked, because
// a finished compaction leaves at most one record of each key below it.

export interface DigestOptions {
  /** Stores digests that do not fit in memory. Without it, memory use is unbounded. */
  readonly scratch?: Scratch | undefined;
  /** A 32-bit seed. It affects the result only if two keys share a digest. */
  readonly seed?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** For tests: a weaker digest, and a smaller memory limit than FOLD_BYTES. */
  readonly digest?: KeyDigest | undefined;
  readonly limitBytes?: number | undefined;
}

interface SurvivorQuery {
  readonly revision: bigint;
  /** The last revision whose records are evaluated; at most `revision`. */
  readonly upTo: bigint;
  /** Each key has at most one record up to here; at most `upTo`. */
  readonly floor: bigint;
}

export interface Survivors {
  /** Returns a predicate for one pass. It must be called for every record with main <= upTo, in order. */
  createPredicate(): (record: RawRecord, main: bigint) => boolean;
  /** The number of keys that exist at `revision` and changed last after `upTo`. */
  readonly beyond: number;
  close(): Promise<void>;
}

const ROW_UPDATE = 0;
const ROW_LOOKUP = 1;

/** @throws WardenError errors from `source`, `not-etcd` for a value without a key, `disk-full` from scratch files */
export async function findSurvivors(source: RecordSource, query: SurvivorQuery, options: DigestOptions = {}): Promise<Survivors> {
  const { revision, upTo, floor } = query;
  const { seed = 0, digest = digestKey, signal, scratch, limitBytes } = options;
  const out = new Uint32Array(2);
  const kept = createBitmap();
  let beyond = 0;
  let ordinalAtUpTo = 0;

  // Per key: the number of its last record above the floor, counted from 1 and negative for a
  // tombstone.
  const fold = createKeyFold(
    {
      columns: 1,
      apply(table, high, low, rowKind, ordinal, index) {
        if (rowKind === ROW_UPDATE) {
          // Two steps, because `claim` may replace `values`.
          const slot = table.claim(high, low);
          table.values[slot] = ordinal;
        } else if (lastOf(table, high, low) === ordinal) kept.set(index);
      },
      finish(table) {
        for (let slot = 0; slot < table.slots; slot += 1) if (table.values[slot]! > ordinalAtUpTo) beyond += 1;
      },
    },
    { scratch, limitBytes },
  );

  try {
    let ordinal = 0;
    updates: for await (const batch of source.records({ from: floor + 1n, signal })) {
      for (const { key, value } of batch) {
        const main = mainOf(key);
        if (main > revision) break updates;
        ordinal += 1;
        if (main <= upTo) ordinalAtUpTo = ordinal;
        digest(keyOf(value), seed, out);
        fold.push(out[0]!, out[1]!, ROW_UPDATE, isTombstone(key) ? -ordinal : ordinal);
      }
      await fold.settle();
    }
    if (fold.spilled) await queueLookups();
    await fold.finish();
  } catch (error) {
    await fold.close();
    throw error;
  }

  /** Spilled tables cannot be searched during a pass, so all lookups are queued in advance, and their results are stored in a bitmap. */
  async function queueLookups(): Promise<void> {
    const next = counter(floor);
    let index = -1;
    lookups: for await (const batch of source.records({ signal })) {
      for (const { key, value } of batch) {
        const main = mainOf(key);
        if (main > upTo) break lookups;
        index += 1;
        const ordinal = next(main);
        if (isTombstone(key)) continue;
        digest(keyOf(value), seed, out);
        fold.push(out[0]!, out[1]!, ROW_LOOKUP, ordinal, index);
      }
      await fold.settle();
    }
  }

  return {
    beyond,
    createPredicate() {
      const next = counter(floor);
      let index = -1;
      return ({ key, value }, main) => {
        index += 1;
        const ordinal = next(main);
        if (isTombstone(key)) return false;
        if (fold.spilled) return kept.has(index);
        digest(keyOf(value), seed, out);
        return lastOf(fold.table(out[0]!), out[0]!, out[1]!) === ordinal;
      };
    },
    close: () => fold.close(),
  };
}

function lastOf(table: KeyTable, high: number, low: number): number {
  const slot = table.find(high, low);
  return slot === -1 ? 0 : table.values[slot]!;
}

/** Numbers the records above the floor as the first pass did. Returns 0 for those below. */
function counter(floor: bigint): (main: bigint) => number {
  let ordinal = 0;
  return (main) => (main > floor ? (ordinal += 1) : 0);
}

function createBitmap(): { set(index: number): void; has(index: number): boolean } {
  let bytes = new Uint8Array(128);
  return {
    set(index) {
      const at = index >>> 3;
      if (at >= bytes.length) bytes = new Uint8Array(bytes.buffer.transfer(Math.max(bytes.length * 2, at + 1)));
      bytes[at]! |= 1 << (index & 7);
    },
    has: (index) => ((bytes[index >>> 3] ?? 0) & (1 << (index & 7))) !== 0,
  };
}
