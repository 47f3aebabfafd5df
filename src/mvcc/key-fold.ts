/**
 * Folds the changes of each key into a few numbers, in bounded memory. The digests are partitioned into 64 tables. When
 * the tables exceed the limit, they spill to scratch files, as do all later rows. At the end, each partition is folded
 * separately, in the original order.
 */
import type { Scratch, ScratchFile } from './scratch.ts';
import { KeyTable } from './key-table.ts';

/** One table doubles at a time, so memory exceeds this by 1/64 at most. */
export const FOLD_BYTES = 48 * 2 ** 20;

const PARTITIONS = 64;

const PIECE_LENGTH = 64 * 2 ** 10;

export interface FoldRules {
  /** The number of values per key. */
  readonly columns: number;
  /** If set, the table holds unsigned 32-bit integers. Rows may still contain any numbers. */
  readonly words?: boolean;
  /**
   * Applies one row to the key's slot, which `claim` or `find` returns. It may run later, so it may
   * only depend on its arguments.
   */
  apply(table: KeyTable, high: number, low: number, a: number, b: number, c: number): void;
  finish?(table: KeyTable): void;
}

export interface KeyFold {
  /** Adds a row for the key with this digest. */
  push(high: number, low: number, a: number, b?: number, c?: number): void;
  /** Await this between batches of rows. It spills to scratch files when the limit is exceeded. */
  settle(): Promise<void>;
  /** Whether rows now go to scratch files, and are applied in `finish`. */
  readonly spilled: boolean;
  /** The table for a digest, as long as nothing is spilled. */
  table(high: number): KeyTable;
  /** Applies all pending rows, and calls `finish` of the rules for each table. */
  finish(): Promise<void>;
  close(): Promise<void>;
}

interface Partition {
  table: KeyTable;
  file: ScratchFile | undefined;
  /** The number of table slots at the start of the file. */
  states: number;
  rows: Buffer[];
  used: number;
}

const ROW_LENGTH = 8 + 3 * 8;
/** Enough for a table of 8192 slots. More is not reserved in advance, because there may be fewer keys. */
const MAX_INITIAL_KEYS = 6000;

/** The size of one buffer of rows. */
const ROWS_LENGTH = Math.floor(PIECE_LENGTH / 4 / ROW_LENGTH) * ROW_LENGTH;

export function createKeyFold(
  rules: FoldRules,
  options: { readonly scratch?: Scratch | undefined; readonly limitBytes?: number | undefined; readonly keys?: number } = {},
): KeyFold {
  const { scratch, limitBytes = FOLD_BYTES, keys = 0 } = options;
  const { columns } = rules;
  const stateLength = 8 + columns * 8;
  const emptyTable = (): KeyTable => new KeyTable(columns, rules.words);
  const parts: Partition[] = Array.from({ length: PARTITIONS }, () => ({
    table: new KeyTable(columns, rules.words, Math.min(keys / PARTITIONS, MAX_INITIAL_KEYS)),
    file: undefined,
    states: 0,
    rows: [],
    used: 0,
  }));
  let spilled = false;
  /**
   * The number of full buffers that are waiting to be written. Checking every partition in each `settle` would take
   * longer than processing the rows in between.
   */
  let full = 0;
  const spare: Buffer[] = [];

  /**
   * Writes the tables to the start of the scratch files: their content is older than all rows
   * that follow.
   */
  async function spill(to: Scratch): Promise<void> {
    spilled = true;
    for (const part of parts) {
      part.file = await to.create();
      part.states = part.table.size;
      await writeStates(part.table, part.file);
      part.table = emptyTable();
    }
  }

  async function writeStates(table: KeyTable, file: ScratchFile): Promise<void> {
    const piece = Buffer.allocUnsafe(Math.max(1, Math.floor(PIECE_LENGTH / stateLength)) * stateLength);
    let used = 0;
    for (let slot = 0; slot < table.slots; slot += 1) {
      if (!table.taken(slot)) continue;
      used = piece.writeUInt32LE(table.high(slot), used);
      used = piece.writeUInt32LE(table.low(slot), used);
      for (let i = 0; i < columns; i += 1) used = piece.writeDoubleLE(table.values[slot * columns + i]!, used);
      if (used < piece.length) continue;
      await file.append(piece);
      used = 0;
    }
    if (used > 0) await file.append(piece.subarray(0, used));
  }

  async function writeRows(part: Partition, all: boolean): Promise<void> {
    const unfinished = all ? 0 : 1;
    while (part.rows.length > unfinished) {
      const piece = part.rows.shift()!;
      await part.file!.append(part.rows.length === 0 ? piece.subarray(0, part.used) : piece);
      spare.push(piece);
    }
  }

  async function replay(part: Partition): Promise<void> {
    const file = part.file!;
    const statesEnd = part.states * stateLength;
    for await (const piece of readChunks(file, 0, statesEnd, stateLength)) {
      for (let at = 0; at < piece.length; at += stateLength) {
        const slot = part.table.claim(piece.readUInt32LE(at), piece.readUInt32LE(at + 4));
        for (let i = 0; i < columns; i += 1) part.table.values[slot * columns + i] = piece.readDoubleLE(at + 8 + i * 8);
      }
    }
    for await (const piece of readChunks(file, statesEnd, file.size, ROW_LENGTH)) {
      for (let at = 0; at < piece.length; at += ROW_LENGTH) {
        const [a, b, c] = [piece.readDoubleLE(at + 8), piece.readDoubleLE(at + 16), piece.readDoubleLE(at + 24)];
        rules.apply(part.table, piece.readUInt32LE(at), piece.readUInt32LE(at + 4), a, b, c);
      }
    }
  }

  return {
    get spilled() {
      return spilled;
    },
    push(high, low, a, b = 0, c = 0) {
      const part = parts[high >>> 26]!;
      if (!spilled) {
        rules.apply(part.table, high, low, a, b, c);
        return;
      }
      let piece = part.rows.at(-1);
      if (piece === undefined || part.used + ROW_LENGTH > piece.length) {
        if (piece !== undefined) full += 1;
        piece = spare.pop() ?? Buffer.allocUnsafe(ROWS_LENGTH);
        part.rows.push(piece);
        part.used = 0;
      }
      let at = piece.writeUInt32LE(high >>> 0, part.used);
      at = piece.writeUInt32LE(low >>> 0, at);
      at = piece.writeDoubleLE(a, at);
      at = piece.writeDoubleLE(b, at);
      part.used = piece.writeDoubleLE(c, at);
    },
    async settle() {
      if (spilled) {
        if (full === 0) return;
        full = 0;
        for (const part of parts) if (part.rows.length > 1) await writeRows(part, false);
      } else if (scratch !== undefined && parts.reduce((sum, { table }) => sum + table.bytes, 0) > limitBytes) await spill(scratch);
    },
    table: (high) => parts[high >>> 26]!.table,
    async finish() {
      for (const part of parts) {
        if (spilled) {
          await writeRows(part, true);
          await replay(part);
        }
        rules.finish?.(part.table);
        if (spilled) part.table = emptyTable();
      }
    },
    async close() {
      spare.length = 0;
      for (const part of parts) {
        part.table = emptyTable();
        part.rows = [];
        await part.file?.close();
        part.file = undefined;
      }
    },
  };
}

/** Yields the bytes from `start` to `end` in buffers of complete items. */
async function* readChunks(file: ScratchFile, start: number, end: number, itemLength: number): AsyncGenerator<Buffer> {
  const chunkLength = Math.max(1, Math.floor(PIECE_LENGTH / itemLength)) * itemLength;
  for (let at = start; at < end; at += chunkLength) yield await file.read(at, Math.min(chunkLength, end - at));
}
