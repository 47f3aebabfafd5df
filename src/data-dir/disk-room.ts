/** Measures the space that a defragmentation can use on a member's disk. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { withDiskTimeout } from '../disk/disk-timeout.ts';
import { readFreeBytes } from '../disk/free-space.ts';
import { findDiskPathIn } from './disk-path.ts';

export interface DiskRoom {
  readonly freeBytes: number;
  /** The names of the copies that defragmentations have left in `member/snap`. */
  readonly copies: readonly string[];
}

const TIMEOUT_MS = 2_000;
const MAX_COPIES = 8;

/**
 * @param findPath returns a path on the disk of the database
 * @returns undefined if the disk cannot be read, or has no size
 */
export function readDiskRoom(
  dataDir: string,
  findPath = (): Promise<string | undefined> => findDiskPathIn(dataDir, 'member/snap'),
): Promise<DiskRoom | undefined> {
  const snap = join(dataDir, 'member/snap');
  const read = async (): Promise<DiskRoom | undefined> => {
    const path = await findPath();
    const freeBytes = path === undefined ? undefined : await readFreeBytes(path);
    const names = await readdir(snap).catch(() => []);
    return freeBytes === undefined ? undefined : { freeBytes, copies: names.filter(isCopyName).slice(0, MAX_COPIES) };
  };
  return withDiskTimeout(dataDir, read, { timeoutMs: TIMEOUT_MS }).catch(() => undefined);
}

/** Validates the report of another pod. */
export function parseDiskRoom(value: unknown): DiskRoom | undefined {
  const { freeBytes, copies } = Object(value) as Record<string, unknown>;
  return typeof freeBytes === 'number' && Array.isArray(copies) ? { freeBytes, copies: copies.filter(isCopyName) } : undefined;
}

function isCopyName(name: unknown): name is string {
  return typeof name === 'string' && /^db\.tmp(?:\.\w+)?$/.test(name);
}
