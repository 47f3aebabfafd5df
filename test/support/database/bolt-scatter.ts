/**
 * A database with its pages reordered, as after churn. Trees are scattered across the file. The free pages between them
 * hold stale tree pages, false overflow counts or random bytes.
 */
import type { BoltFile } from './bolt-file.ts';
import { fnv1a64 } from '../../../src/boltdb/meta.ts';
import type { Random } from '../random.ts';

export interface Scattered {
  readonly bytes: Buffer;
  /** The pages that belong to a tree, including overflow pages. */
  readonly live: readonly number[];
}

/**
 * Supports only little-endian files without a stored freelist.
 * @param free the maximum number of free pages before each page
 */
export function scatter(file: BoltFile, random: Random, free = 2): Scattered {
  const { pageSize } = file;
  const runs = [...file.kinds.keys()].map((id) => ({ id, pages: file.bytes.readUInt32LE(id * pageSize + 12) + 1 }));
  for (let i = runs.length - 1; i > 0; i -= 1) {
    const j = random.below(i + 1);
    [runs[i], runs[j]] = [runs[j]!, runs[i]!];
  }
  const moved = new Map<number, number>();
  const gaps: number[] = [];
  let next = 2;
  for (const { id, pages } of runs) {
    for (let count = random.below(free + 1); count > 0; count -= 1) gaps.push(next++);
    moved.set(id, next);
    next += pages;
  }
  const bytes = Buffer.alloc(next * pageSize);
  file.bytes.copy(bytes, 0, 0, 2 * pageSize);
  const live: number[] = [];
  for (const { id, pages } of runs) {
    const to = moved.get(id)!;
    for (let i = 0; i < pages; i += 1) live.push(to + i);
    const page = bytes.subarray(to * pageSize, (to + pages) * pageSize);
    file.bytes.copy(page, 0, id * pageSize, (id + pages) * pageSize);
    page.writeBigUInt64LE(BigInt(to), 0);
    const branch = page.readUInt16LE(8) === 1;
    for (let i = 0; i < page.readUInt16LE(10); i += 1) {
      const element = 16 + 16 * i;
      if (branch) page.writeBigUInt64LE(BigInt(moved.get(Number(page.readBigUInt64LE(element + 8)))!), element + 8);
      else if (page.readUInt32LE(element) === 1) {
        const header = element + page.readUInt32LE(element + 4) + page.readUInt32LE(element + 8);
        const root = Number(page.readBigUInt64LE(header));
        if (root !== 0) page.writeBigUInt64LE(BigInt(moved.get(root)!), header);
      }
    }
  }
  for (const gap of gaps) {
    const page = bytes.subarray(gap * pageSize, (gap + 1) * pageSize);
    const { id } = runs[random.below(runs.length)]!;
    const kind = random.below(4);
    if (kind === 0) random.fill(page);
    else file.bytes.copy(page, 0, id * pageSize, (id + 1) * pageSize);
    if (kind > 0) page.writeBigUInt64LE(BigInt(gap), 0);
    // Its overflow pages may now be in use by another page.
    if (kind === 2) page.writeUInt32LE(random.below(Math.min(5, next - gap)), 12);
  }
  for (const meta of [0, 1]) {
    const at = meta * pageSize + 16;
    bytes.writeBigUInt64LE(BigInt(moved.get(Number(bytes.readBigUInt64LE(at + 16)))!), at + 16);
    bytes.writeBigUInt64LE(BigInt(next), at + 40);
    bytes.writeBigUInt64LE(fnv1a64(bytes.subarray(at, at + 56)), at + 56);
  }
  return { bytes, live };
}
