import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { walk } from './list.ts';
import { createNameReader } from './name-reader.ts';

const { signal } = new AbortController();
const root = mkdtempSync(join(tmpdir(), 'name-reader-'));
afterAll(() => rmSync(root, { recursive: true }));

const idOf = (index: number): string => `20261122T100000000Z-${String(index).padStart(6, '0')}`;
const BACKUPS = 150;

function write(key: string): void {
  mkdirSync(dirname(join(root, key)), { recursive: true });
  writeFileSync(join(root, key), '');
}
for (let index = 0; index < BACKUPS; index += 1) for (const end of ['db.zst', 'r7.json']) write(`prod/${idOf(index)}.${end}`);

function startListing(isOnLocalDisk: boolean) {
  const reader = createNameReader(async () => isOnLocalDisk);
  const counts = { largeReads: 0 };
  async function readNames(directory: string, prefix: string): Promise<string[]> {
    const names = await reader(directory, prefix);
    if (names.length > BACKUPS) counts.largeReads += 1;
    return names;
  }
  const list = (prefix: string): Promise<string[]> =>
    Array.fromAsync(walk(root, { prefix, startAfter: '', readNames, signal }), ({ key }) => key.slice(prefix.length));
  return { list, counts };
}

test.each([
  ['once on a local disk', true, 1],
  ['each time on a network share', false, 10],
])('listing one backup after another reads a large directory %s', async (_, isOnLocalDisk, largeReads) => {
  const { list, counts } = startListing(isOnLocalDisk);
  for (let index = 0; index < 5; index += 1) {
    expect(await list(`prod/${idOf(index)}.`)).toEqual(['db.zst', 'r7.json']);
    expect(await list(`prod/checks/${idOf(index)}/`)).toEqual([]);
  }
  expect(counts).toEqual({ largeReads });
});

test('a later listing shows what another process has deleted, put back and added', async () => {
  const { list } = startListing(true);
  const [backup, checks] = [`prod/${idOf(20)}.`, `prod/checks/${idOf(20)}/`];
  await list(backup);
  rmSync(join(root, `${backup}r7.json`));
  expect(await list(backup)).toEqual(['db.zst']);
  for (const key of [`${backup}r7.json`, `${backup}index.zst.age`, `${checks}hold.json`, `prod/${idOf(999)}.r9.json`]) write(key);
  expect(await list(backup)).toEqual(['db.zst', 'index.zst.age', 'r7.json']);
  expect(await list(checks)).toEqual(['hold.json']);
  expect(await list(`prod/${idOf(999)}.`)).toEqual(['r9.json']);
});

test('a link in a large directory is not followed', async () => {
  const { list } = startListing(true);
  await list(`prod/${idOf(0)}.`);
  symlinkSync('.', join(root, 'prod/linked'));
  expect(await list('prod/linked/')).toEqual([]);
});
