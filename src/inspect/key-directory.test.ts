import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { zstdCompressSync } from 'node:zlib';
import { afterAll, expect, test, vi } from 'vitest';
import { boltFile, inMemory } from '../../test/support/database/bolt-file.ts';
import { rawOf } from '../../test/support/database/history.ts';
import { FRAME_LENGTH } from '../archive/zstd/frames.ts';
import { differences, noDifferences, snapshotSide } from './diff.ts';
import { openKeyDirectory } from './key-directory.ts';

const { signal } = new AbortController();
const scratchDirectory = mkdtempSync(join(tmpdir(), 'key-directory-'));
afterAll(() => rmSync(scratchDirectory, { recursive: true }));

const KEYS = 601;

test('a comparison of all values visits each frame of a compressed snapshot a few times, and not once for each key', async () => {
  const records = Array.from({ length: KEYS }, (_, index) => {
    // Neighbouring keys were written 50 records, or one frame, apart.
    const [key, main] = [`/app/${1_000 + ((index * 12) % KEYS)}`, BigInt(index + 2)];
    const record = { key: Buffer.from(key), createRevision: main, modRevision: main, version: 1n, lease: 0n, unknown: [] };
    return rawOf({ main, sub: 0n, key, record: { ...record, value: Buffer.alloc(20_000, key) } });
  });
  const { bytes } = boltFile({ key: records.map(({ key, value }) => [key, value] as const), meta: [] }, { pageSize: 4096 });
  const name = join(scratchDirectory, 'snapshot.db.zst');
  writeFileSync(name, zstdCompressSync(bytes));
  const close = (): Promise<void> => Promise.resolve();
  const file = { ...inMemory(bytes), encrypted: true, compressed: true, close };
  const snapshot = { name, file, backup: undefined, store: undefined, close };
  const { directory } = await openKeyDirectory(snapshot, { identities: undefined, signal, scratchDirectory });
  await Array.fromAsync(directory.entries({}, signal));

  const read = vi.spyOn(file, 'read');
  const [side, counts] = [snapshotSide(directory, 1_000n), noDifferences()];
  await Array.fromAsync(differences(side, side, { range: {}, sameHistory: false, counts, signal }));
  await directory.close();
  expect(counts.same).toBe(KEYS);
  const frames = read.mock.calls.map(([offset]) => Math.floor(offset / FRAME_LENGTH));
  const visits = frames.filter((frame, index) => frame !== frames[index - 1]);
  expect(visits.length).toBeLessThan(KEYS / 4);
});
