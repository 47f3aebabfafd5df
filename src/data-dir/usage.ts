/** Measures what takes space in a data directory besides the database: the WAL, and leftover copies of the database. */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { indexInName } from './damage.ts';
import { WAL_FILE_BYTES } from './wal.ts';

export interface WalUsage {
  /** Includes the spare file. */
  readonly bytes: number;
  /** etcd has preallocated its next file. On a full disk, it leaves that file empty. */
  readonly hasSpare: boolean;
  /** The raft entries in the newest full file. Undefined until a file is full. */
  readonly entriesPerFile: number | undefined;
}

/** @returns undefined if the directory is missing, or if this user may not read it */
export async function readWalUsage(directory: string): Promise<WalUsage | undefined> {
  const names = await readdir(directory).catch(() => undefined);
  if (names === undefined) return undefined;
  const logs = names.filter((name) => name.endsWith('.wal')).toSorted();
  const spares = names.filter((name) => name.endsWith('.tmp'));
  const readSize = async (name: string): Promise<number> => (await stat(join(directory, name)).catch(() => undefined))?.size ?? 0;
  const [logSizes, spareSizes] = await Promise.all([Promise.all(logs.map(readSize)), Promise.all(spares.map(readSize))]);
  const [full, current] = logs.slice(-2).map(indexInName);
  return {
    bytes: [...logSizes, ...spareSizes].reduce((sum, size) => sum + size, 0),
    hasSpare: spareSizes.some((size) => size >= WAL_FILE_BYTES),
    entriesPerFile: full === undefined || current === undefined ? undefined : Math.max(1, Number(current - full)),
  };
}

// Finds the copies of the database that etcd leaves behind if a defragmentation or the receipt of a snapshot is interrupted.

export interface LeftoverFiles {
  readonly count: number;
  readonly bytes: number;
}

const LEFTOVER_NAME = /^(?:db\.tmp(?:\.\w+)?|tmp\d+)$/;
/** etcd may still be writing a newer file. */
const MIN_AGE_MS = 3_600_000;

/** @returns undefined if there are none, or if this user may not list them */
export async function findLeftoverFiles(dataDir: string): Promise<LeftoverFiles | undefined> {
  const snap = join(dataDir, 'member/snap');
  const names = (await readdir(snap).catch(() => [])).filter((name) => LEFTOVER_NAME.test(name));
  const files = await Promise.all(names.map((name) => stat(join(snap, name)).catch(() => undefined)));
  const old = files.filter((file) => file !== undefined).filter(({ mtimeMs }) => mtimeMs < Date.now() - MIN_AGE_MS);
  return old.length === 0 ? undefined : { count: old.length, bytes: old.reduce((sum, { size }) => sum + size, 0) };
}
