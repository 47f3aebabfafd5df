/**
 * Finds the records that are the last change of a live key, and checks that the history is continuous. Only keys that changed
 * after the last finished compaction are tracked, because a compaction leaves at most one record per key.
 */
import { createKeyFold, type KeyFold } from '../key-fold.ts';
import type { Scratch } from '../scratch.ts';
import { RECORD, TOMBSTONE_BIT } from './leaf-reader.ts';
import type { OrderedLeaves } from './leaf-table.ts';
import { type PassInput, visitRecords } from './record-pass.ts';

/** Larger key tables spill to scratch files. This size holds 390,000 keys that changed since the last compaction. */
const FOLD_BYTES = 16 * 2 ** 20;

/**
 * Columns per key: its last record above the floor (counted from 1), the data of that record, and
 * the data of its first one.
 */
const LAST = 0;
const LAST_VERSION = 1;
const LAST_CREATED = 2;
const FIRST_VERSION = 3;
const FIRST_CREATED = 4;
const FLAGS = 5;
const COLUMNS = 6;

const FIRST_DELETES = 1;
/**
 * The first record is above the compact revision, so it must follow the one at or below the floor.
 */
const FIRST_CHECKED = 2;
const LAST_DELETES = 4;
const BASE_SEEN = 8;

/** The version of a deletion. */
const DELETED = -1;

interface ChangesInput extends OrderedLeaves, PassInput {
  /** The last finished compaction: each key has at most one record at or below it. */
  readonly floor: number;
  readonly compactRevision: number;
  readonly scratch: Scratch;
  /** An upper limit for the keys that changed above the floor. */
  readonly keys: number;
  readonly foldBytes?: number | undefined;
  /** See {@link IntegrityScanOptions}. */
  readonly yieldToEventLoop?: (() => Promise<void>) | undefined;
}

export interface LiveRecords {
  /** Whether a record is the last change of a live key. */
  survives(record: number): boolean;
  readonly liveCount: number;
}

/** One bit for each record. */
class LiveRecordSet implements LiveRecords {
  liveCount = 0;
  readonly #bits: Uint8Array;

  constructor(records: number) {
    this.#bits = new Uint8Array(Math.ceil(records / 8));
  }

  /** Call this once for each record. */
  add(record: number): void {
    this.liveCount += 1;
    this.#bits[record >>> 3]! |= 1 << (record & 7);
  }

  survives(record: number): boolean {
    return (this.#bits[record >>> 3]! & (1 << (record & 7))) !== 0;
  }
}

export interface Changes extends LiveRecords {
  /** True if the history is not continuous. continuity.ts determines which change is wrong, and why. */
  readonly broken: boolean;
}

export async function foldChanges(input: ChangesInput): Promise<Changes> {
  const { leaves, records, order, floor } = input;
  const survivors = new LiveRecordSet(records.count);
  let broken = false;

  // A row contains: the record number counted from 1, negative at or below the floor; twice its version, plus one if it
  // must follow the previous record; its create revision.
  const fold = createKeyFold(
    {
      columns: COLUMNS,
      words: true,
      apply(table, high, low, number, packedVersion, created) {
        const checked = packedVersion & 1;
        const version = (packedVersion - checked) / 2;
        if (number < 0) {
          const slot = table.find(high, low);
          if (slot === -1) {
            if (version !== DELETED) survivors.add(-number - 1);
            return;
          }
          const at = slot * COLUMNS;
          const { values } = table;
          const flags = values[at + FLAGS]!;
          values[at + FLAGS] = flags | BASE_SEEN;
          if ((flags & FIRST_CHECKED) === 0) return;
          const first = (flags & FIRST_DELETES) === 0 ? values[at + FIRST_VERSION]! : DELETED;
          if (!follows(first, values[at + FIRST_CREATED]!, version, created)) broken = true;
          return;
        }
        const at = table.claim(high, low) * COLUMNS;
        const { values } = table;
        let flags = values[at + FLAGS]!;
        if (values[at + LAST] === 0) {
          values[at + FIRST_VERSION] = version;
          values[at + FIRST_CREATED] = created;
          flags |= (version === DELETED ? FIRST_DELETES : 0) | (checked === 0 ? 0 : FIRST_CHECKED);
        } else if (checked === 1) {
          const before = (flags & LAST_DELETES) === 0 ? values[at + LAST_VERSION]! : DELETED;
          if (!follows(version, created, before, values[at + LAST_CREATED]!)) broken = true;
        }
        values[at + FLAGS] = version === DELETED ? flags | LAST_DELETES : flags & ~LAST_DELETES;
        values[at + LAST] = number;
        values[at + LAST_VERSION] = version;
        values[at + LAST_CREATED] = created;
      },
      finish({ values, slots }) {
        for (let at = 0; at < slots * COLUMNS; at += COLUMNS) {
          if (values[at + LAST] === 0) continue;
          const flags = values[at + FLAGS]!;
          if ((flags & LAST_DELETES) === 0) survivors.add(values[at + LAST]! - 1);
          // Without a record below, the first change must be a creation.
          if (
            (flags & (FIRST_CHECKED | BASE_SEEN)) === FIRST_CHECKED &&
            ((flags & FIRST_DELETES) !== 0 || values[at + FIRST_VERSION] !== 1)
          )
            broken = true;
        }
      },
    },
    { scratch: input.scratch, limitBytes: input.foldBytes ?? FOLD_BYTES, keys: input.keys },
  );

  async function push(leafNumbers: Uint32Array, above: boolean): Promise<void> {
    const isWanted = (leaf: number): boolean => (above ? leaves.lastMain(leaf) > floor : leaves.firstMain(leaf) <= floor);
    const visit = (words: Uint32Array, at: number, record: number): void => pushRecord(fold, words, at, record, above, input);
    await visitRecords(input, leafNumbers, isWanted, visit, async () => {
      await fold.settle();
      await input.yieldToEventLoop?.();
    });
  }

  try {
    await push(order, true);
    // The order does not matter here, and in file order each chunk is read once.
    await push(inFileOrder(order, leaves.count), false);
    await fold.finish();
  } finally {
    await fold.close();
  }
  return { survives: (record) => survivors.survives(record), liveCount: survivors.liveCount, broken };
}

/** Leaves are numbered in file order. */
function inFileOrder(order: Uint32Array, count: number): Uint32Array {
  const included = new Uint8Array(count);
  for (const leaf of order) included[leaf] = 1;
  const sorted = new Uint32Array(order.length);
  for (let leaf = 0, to = 0; leaf < count; leaf += 1) if (included[leaf] === 1) sorted[to++] = leaf;
  return sorted;
}

function pushRecord(
  fold: KeyFold,
  words: Uint32Array,
  at: number,
  record: number,
  above: boolean,
  { floor, compactRevision }: ChangesInput,
): void {
  const mainHigh = words[at + RECORD.mainHigh]!;
  const main = (mainHigh & ~TOMBSTONE_BIT) * 2 ** 32 + words[at + RECORD.mainLow]!;
  if (above !== main > floor) return;
  const version = (mainHigh & TOMBSTONE_BIT) === 0 ? words[at + RECORD.version]! : DELETED;
  const packedVersion = 2 * version + (main > compactRevision ? 1 : 0);
  // Small integers, except for revisions beyond 2^31, so V8 allocates nothing.
  fold.push(
    words[at + RECORD.high]! | 0,
    words[at + RECORD.low]! | 0,
    above ? record + 1 : -record - 1,
    packedVersion,
    words[at + RECORD.created],
  );
}

/** Whether a change may follow another change of the same key. Only the low 32 bits of versions and create revisions are stored. */
function follows(version: number, created: number, before: number, createdBefore: number): boolean {
  if (version === DELETED) return before !== DELETED;
  if (version === 1) return before === DELETED;
  return before !== DELETED && version === (before + 1) % 2 ** 32 && created === createdBefore;
}

// Finds the records that are the last change of a live key, as above, but without the continuity check. Only
// keys that were changed or deleted after their creation are tracked.

const ROW_UPDATE = 0;
const ROW_LOOKUP = 1;

/** Use this only for a database that was never compacted. */
export async function findLiveRecords(input: Omit<ChangesInput, 'floor' | 'compactRevision' | 'keys'>): Promise<LiveRecords> {
  const { leaves, records, order } = input;
  const survivors = new LiveRecordSet(records.count);

  // Per key: the position in the history of its last record that is not a creation.
  const fold = createKeyFold(
    {
      columns: 1,
      words: true,
      apply(table, high, low, rowKind, position, record) {
        if (rowKind === ROW_UPDATE) {
          // Two steps, because `claim` may replace `values`.
          const slot = table.claim(high, low);
          table.values[slot] = position;
          return;
        }
        const slot = table.find(high, low);
        if (slot === -1 || table.values[slot]! <= position) survivors.add(record);
      },
    },
    { scratch: input.scratch, limitBytes: input.foldBytes ?? FOLD_BYTES },
  );

  async function pass(
    isWanted: (leaf: number) => boolean,
    visit: (words: Uint32Array, at: number, record: number, position: number) => void,
  ): Promise<void> {
    let position = 0;
    function count(leaf: number): boolean {
      if (isWanted(leaf)) return true;
      position += leaves.size(leaf);
      return false;
    }
    await visitRecords(
      input,
      order,
      count,
      (words, at, record) => visit(words, at, record, (position += 1)),
      () => fold.settle(),
    );
  }

  let updates = 0;
  try {
    await pass(
      (leaf) => leaves.creations(leaf) < leaves.size(leaf),
      (words, at, _, position) => {
        if ((words[at + RECORD.mainHigh]! & TOMBSTONE_BIT) === 0 && words[at + RECORD.version] === 1) return;
        updates += 1;
        fold.push(words[at + RECORD.high]! | 0, words[at + RECORD.low]! | 0, ROW_UPDATE, position);
      },
    );
    await pass(
      (leaf) => {
        if (updates > 0) return true;
        for (let i = 0; i < leaves.size(leaf); i += 1) survivors.add(leaves.record(leaf) + i);
        return false;
      },
      (words, at, record, position) => {
        if ((words[at + RECORD.mainHigh]! & TOMBSTONE_BIT) === 0)
          fold.push(words[at + RECORD.high]! | 0, words[at + RECORD.low]! | 0, ROW_LOOKUP, position, record);
      },
    );
    await fold.finish();
  } finally {
    await fold.close();
  }
  return survivors;
}
