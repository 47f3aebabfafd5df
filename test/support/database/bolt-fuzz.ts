import { type BucketParent, openBolt } from '../../../src/boltdb/bolt.ts';
import { check } from '../../../src/boltdb/check.ts';
import { WardenError } from '../../../src/errors.ts';
import { inMemory } from './bolt-file.ts';
import type { Random } from '../random.ts';

/** The number of buckets and entries in a database. */
export interface Contents {
  readonly buckets: number;
  readonly entries: number;
}

/** The classification of a modified file: damaged, or intact with these contents. */
export type Outcome = { readonly code: string } | { readonly code: undefined; readonly contents: Contents };

const HEADER = 16;

/** Corrupts a file as disks, transfers and operators do: flips bits, truncates it, or moves or overwrites pages. */
export function corruptFile(bytes: Buffer, pageSize: number, random: Random): Buffer {
  const corrupted = Buffer.from(bytes);
  const pages = Math.floor(bytes.length / pageSize);
  const kind = random.below(8);
  if (kind === 0) return corrupted.subarray(0, random.below(bytes.length));
  if (kind === 1) {
    const [to, from] = [random.below(pages) * pageSize, random.below(pages) * pageSize];
    corrupted.copyWithin(to, from, from + pageSize * (1 + random.below(3)));
    return corrupted;
  }
  if (kind === 2) {
    const at = random.below(pages) * pageSize;
    corrupted.fill(random.below(2) * 0xff, at, at + pageSize);
    return corrupted;
  }
  for (let i = random.below(3); i >= 0; i -= 1) {
    // Prefer headers and element tables to values, because that is where the structure can be wrong.
    const within = kind < 6 ? random.below(HEADER * 5) : random.below(pageSize);
    const at = random.below(pages) * pageSize + within;
    corrupted[at]! ^= 1 << random.below(8);
  }
  return corrupted;
}

/**
 * Checks a file and reads all of it. Fails on undocumented errors, on reads that are out of bounds or larger than the
 * file, and on endless work: the number of reads of a tree is bounded by its page count.
 */
export async function checkAndRead(bytes: Buffer): Promise<Outcome> {
  const inner = inMemory(bytes);
  let reads = 0;
  const file = {
    size: inner.size,
    read(offset: number, length: number) {
      reads += 1;
      if (reads > 200_000) throw new Error('the file is read endlessly');
      return inner.read(offset, length);
    },
  };
  const read = await captureOutcome(async () => await readContents(await openBolt(file), 0));
  const checked = await captureOutcome(() => check(file));
  if (checked.code !== undefined) return { code: checked.code };
  if (read.code !== undefined) throw new Error(`the file passes the check but cannot be read: ${read.code}`);
  return { code: undefined, contents: read.value! };
}

async function captureOutcome<T>(work: () => Promise<T>): Promise<{ readonly code?: string; readonly value?: T }> {
  try {
    return { value: await work() };
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    return { code: error.code };
  }
}

async function readContents(parent: BucketParent, depth: number): Promise<Contents> {
  let [buckets, entries] = [0, 0];
  for (const name of await parent.bucketKeys()) {
    // A cyclic tree is endless for a reader, and `check` must detect it. Real buckets are nested only a few levels deep.
    const bucket = depth > 8 ? undefined : await parent.bucket(name);
    if (bucket === undefined) continue;
    const below = await readContents(bucket, depth + 1);
    buckets += 1 + below.buckets;
    entries += below.entries;
    for await (const batch of bucket.batches()) entries += batch.length;
  }
  return { buckets, entries };
}
