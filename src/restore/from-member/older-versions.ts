/**
 * Collects older versions of the keys that a salvage may have lost, from all leaves of the damaged file and of a backup.
 * Free pages also hold keys that were deleted on purpose, so they go into a separate snapshot.
 */
import { mkdir, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { openFile, type OpenFile } from '../../archive/file-access.ts';
import { readMetas } from '../../boltdb/meta.ts';
import { leafEntries } from '../../boltdb/page.ts';
import { readPage } from '../../boltdb/tree.ts';
import { digestKey } from '../../mvcc/digest.ts';
import { KeyTable } from '../../mvcc/key-table.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import type { RawRecord } from '../../mvcc/record-source.ts';
import { openRecords } from '../../mvcc/records.ts';
import { encodeRevision, isTombstone, mainOf, subOf } from '../../mvcc/revision.ts';
import { parseIntactRecord } from '../../mvcc/surviving-records.ts';
import { readAhead } from '../build/database/rewrite.ts';
import type { Loss } from './reconstruction.ts';
import { withDatabase, writeDatabase } from './replay.ts';

/** The columns of a key: its newest revision, and where that record is. A length of 0 means a deletion. */
const [MAIN, SUB, FILE, OFFSET, LENGTH] = [0, 1, 2, 3, 4];
const COLUMNS = 5;
const REVISION_BYTES = 17;

export interface OlderVersionsRequest {
  readonly salvaged: string;
  readonly loss: Loss;
  /** The damaged database, and any backup. */
  readonly databases: readonly string[];
  readonly target: string;
}

/** @returns the number of keys. Without any, no file is written. */
export async function saveOlderVersions({ salvaged, loss, databases, target }: OlderVersionsRequest, signal: AbortSignal): Promise<number> {
  const digest = new Uint32Array(2);
  const digestOf = (key: Buffer): [number, number] => (digestKey(key, 0, digest), [digest[0]!, digest[1]!]);
  const known = new KeyTable(0);
  const listed = new Set(loss.doubtfulKeys.flatMap(({ keyBase64, doubt }) => (doubt === 'may-be-missing' ? [keyBase64] : [])));
  await withDatabase(salvaged, signal, async (db) => {
    for await (const batch of (await openRecords(db, signal)).records({ signal }))
      for (const { value } of batch) if (!listed.has(keyOf(value).toString('base64'))) known.claim(...digestOf(keyOf(value)));
  });
  const files: OpenFile[] = [];
  try {
    const newest = new KeyTable(COLUMNS);
    for (const path of databases) {
      const file = await openFile(path);
      files.push(file);
      for await (const { key, value, offset } of scanLeaves(file, signal)) {
        if (known.find(...digestOf(keyOf(value))) !== -1) continue;
        const at = newest.claim(digest[0]!, digest[1]!) * COLUMNS;
        const row = [Number(mainOf(key)), Number(subOf(key)), files.length - 1, offset, isTombstone(key) ? 0 : key.length + value.length];
        if (row[MAIN]! > newest.values[at + MAIN]!) newest.values.set(row, at);
      }
    }
    // A key that changed after the last hole was not lost in one.
    const limit = Number(loss.holes.at(-1)?.to ?? Infinity);
    const { values } = newest;
    const rows = Uint32Array.from({ length: newest.slots }, (_, slot) => slot * COLUMNS)
      .filter((at) => values[at + LENGTH]! > 0 && values[at + MAIN]! <= limit)
      .toSorted((a, b) => values[a + MAIN]! - values[b + MAIN]! || values[a + SUB]! - values[b + SUB]!)
      // After a restore without a bump, an old backup can have another key at the same revision.
      .filter((at, i, all) => i === 0 || [MAIN, SUB].some((column) => values[at + column] !== values[all[i - 1]! + column]));
    if (rows.length === 0) return 0;
    async function* records(): AsyncGenerator<RawRecord[]> {
      for (const at of rows) {
        const bytes = await files[values[at + FILE]!]!.read(values[at + OFFSET]!, values[at + LENGTH]!, signal);
        yield [{ key: bytes.subarray(0, REVISION_BYTES), value: bytes.subarray(REVISION_BYTES) }];
      }
    }
    const last = encodeRevision({ main: BigInt(values[rows.at(-1)! + MAIN]!), sub: 0n, tombstone: false });
    const entries = ['finishedCompactRev', 'scheduledCompactRev'].map((name) => ({ key: Buffer.from(name), value: last }));
    await mkdir(dirname(target), { recursive: true });
    await rm(target, { force: true });
    await writeDatabase(target, { records: { records }, buckets: [{ name: 'meta', entries }] }, signal);
    return rows.length;
  } finally {
    for (const file of files) await file.close();
  }
}

/** Yields the records of every page that looks like an intact leaf, whether a tree reaches it or not. */
async function* scanLeaves(file: OpenFile, signal: AbortSignal): AsyncGenerator<RawRecord & { readonly offset: number }> {
  const { current } = await readMetas(file, signal);
  const pages = Math.floor(file.size / current.pageSize);
  const tree = { file: readAhead(file), meta: { ...current, highWater: BigInt(pages) }, path: ['key'], root: 0 };
  for (let id = 2; id < pages; id += 1) {
    let records: (RawRecord & { offset: number })[] = [];
    try {
      // Most other pages continue a run. An error for each of them would be slow.
      if (current.order.id(await tree.file.read(id * current.pageSize, current.pageSize, signal), 0) !== id) continue;
      const page = await readPage(tree, id, signal);
      const start = id * current.pageSize - page.bytes.byteOffset;
      if (page.kind === 'leaf') records = leafEntries(page).map(({ key, value }) => ({ key, value, offset: start + key.byteOffset }));
    } catch {
      signal.throwIfAborted();
    }
    if (records.every((record) => parseIntactRecord(record) !== undefined)) yield* records;
  }
}
