/** Measures the free space of a disk, and keeps writes out of the headroom that others on that disk need. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { stat, statfs } from 'node:fs/promises';
import { WardenError } from '../errors.ts';
import { formatBytes } from '../util/units.ts';
import { withDiskTimeout } from './disk-timeout.ts';

export interface DiskSpace {
  readonly freeBytes: number;
  /** Used plus free bytes. As in the percentage of `df`, reserved blocks do not count. */
  readonly totalBytes: number;
}

/**
 * Returns the bytes that this user may still write to a directory, or undefined if its file system has no size: ramfs,
 * tmpfs without a limit, and some FUSE and 9p file systems report all zeros although they have free space.
 * @throws the file system error
 */
export async function readFreeBytes(directory: string): Promise<number | undefined> {
  return (await readDiskSpace(directory))?.freeBytes;
}

export async function readDiskSpace(directory: string): Promise<DiskSpace | undefined> {
  const { blocks, bfree, bavail, bsize } = await statfs(directory);
  return blocks === 0 ? undefined : { freeBytes: bavail * bsize, totalBytes: (blocks - bfree + bavail) * bsize };
}

/**
 * Returns the bytes that this user may still write at `path` or its nearest existing ancestor, or undefined if that
 * cannot be determined.
 */
export async function readNearestFreeBytes(path: string): Promise<number | undefined> {
  for (let at = path; ; at = at.slice(0, at.lastIndexOf('/')) || '/') {
    try {
      return await readFreeBytes(at);
    } catch {
      if (at === '/') return undefined;
    }
  }
}

/** A store is out of space. A full disk under another directory has the same code, but deleting backups cannot free up space there. */
export class StoreFull extends WardenError {
  /** Undefined if the disk does not report its free space. */
  readonly missingBytes: number | undefined;
  /** Set if the disk has free space that the store must not use. It says how much, and why. */
  readonly limit: string | undefined;

  constructor(
    message: string,
    missingBytes: number | undefined,
    options: { readonly hint?: string; readonly cause?: unknown; readonly limit?: string } = {},
  ) {
    super('disk-full', message, options);
    this.missingBytes = missingBytes;
    this.limit = options.limit;
  }
}

// Keeps writes out of the headroom: the free space that others on the same disk need. The rule applies to everything
// that runs inside {@link withHeadroomRule}, so that no writer of a job can forget it.

/**
 * - `store`: data that stays in a directory store.
 * - `work`: spools, scratch files, drills and changes that wait for their upload.
 * - `forecast`: what the running backup must leave, so that later ones can start.
 */
export type DiskUse = 'store' | 'work' | 'forecast';

export interface MeasuredDisk {
  readonly device: number;
  readonly freeBytes: number;
  /** Includes reserved blocks, as in the kubelet's thresholds. */
  readonly capacityBytes: number;
}

export interface Headroom {
  readonly bytes: number;
  /** Continues `must stay free`. */
  readonly purpose: string;
}

/** Returns undefined if the disk needs no headroom, or if a write of `bytes` certainly leaves it. Never rejects. */
export type HeadroomRule = (disk: MeasuredDisk, use: DiskUse, bytes: number) => Promise<Headroom | undefined>;

const HEADROOM_HINT = 'free up space, or move this directory to another disk; diskHeadroom (--disk-headroom) sets how much stays free';

/** A growing file is measured again after this many bytes. */
const STEP_BYTES = 2 ** 20;

const currentRule = new AsyncLocalStorage<HeadroomRule | undefined>();

export function withHeadroomRule<T>(rule: HeadroomRule, work: () => T): T {
  return currentRule.run(rule, work);
}

/** For work that frees more space than it takes. */
export function withoutHeadroom<T>(work: () => T): T {
  return currentRule.run(undefined, work);
}

/** Returns undefined if the disk has no size, or has failed. The write that follows reports a failure. */
export function measureDisk(path: string): Promise<MeasuredDisk | undefined> {
  async function measure(): Promise<MeasuredDisk | undefined> {
    const { blocks, bavail, bsize } = await statfs(path);
    if (blocks === 0) return undefined;
    return { device: (await stat(path)).dev, freeBytes: bavail * bsize, capacityBytes: blocks * bsize };
  }
  return withDiskTimeout(path, measure).catch(() => undefined);
}

export async function findHeadroom(disk: MeasuredDisk, use: DiskUse, bytes: number): Promise<Headroom | undefined> {
  return currentRule.getStore()?.(disk, use, bytes);
}

/** @throws WardenError `disk-full` if this many more bytes in the directory would take from the headroom */
export async function requireHeadroom(directory: string, use: DiskUse, bytes: number): Promise<void> {
  if (currentRule.getStore() === undefined) return;
  const disk = await measureDisk(directory);
  if (disk === undefined) return;
  const headroom = await findHeadroom(disk, use, bytes);
  if (headroom === undefined) return;
  const missingBytes = Math.ceil(headroom.bytes + bytes - disk.freeBytes);
  if (missingBytes <= 0) return;
  const limit = describeHeadroom(headroom);
  const message = `the disk of ${directory} is short of space: ${limit}`;
  if (use === 'store') throw new StoreFull(message, missingBytes, { hint: HEADROOM_HINT, limit });
  throw new WardenError('disk-full', message, { hint: HEADROOM_HINT });
}

export function describeHeadroom({ bytes, purpose }: Headroom): string {
  return `${formatBytes(Math.ceil(bytes))} must stay free ${purpose}`;
}

/** Await it before each write to a file. @throws WardenError `disk-full` */
export type GrowthGuard = (bytes: number) => Promise<void>;

/** Guards a file whose final size is only an estimate, and whose disk others may fill meanwhile. */
export function guardGrowth(directory: string, use: DiskUse): GrowthGuard {
  let allowedBytes = 0;
  return AsyncLocalStorage.bind(async (bytes: number) => {
    if (bytes > allowedBytes) {
      const stepBytes = Math.max(bytes, STEP_BYTES);
      await requireHeadroom(directory, use, stepBytes);
      allowedBytes = stepBytes;
    }
    allowedBytes -= bytes;
  });
}
