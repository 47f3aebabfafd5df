import { expect, test } from 'vitest';
import { seedBackup } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { WardenError } from '../errors.ts';
import type { Store } from '../store/types.ts';
import { findForeignSnapshotsHint } from './foreign-snapshots.ts';

const { signal } = new AbortController();

/** Later keys are newer. */
function hintFor(location: string, keys: readonly string[]): Promise<string | undefined> {
  const store = memoryStore('old');
  for (const [index, key] of keys.entries()) store.objects.set(key, { body: Buffer.alloc(1000), modified: new Date(index) });
  const kind = (/^(\w+):/.exec(location)?.[1] ?? 'local') as Store['kind'];
  return findForeignSnapshotsHint([{ ...store, kind, location }], signal);
}

test('the snapshots of a script are counted, and the newest is named with the command that imports it', async () => {
  expect(await hintFor('/srv/old', ['etcd-snapshot-n1-1763805600', 'etcd-backup.log', '2026/b.db.gz', 'photo.png'])).toBe(
    '/srv/old has 2 files that look like snapshots of another tool, such as 2026/b.db.gz: pass its path to restore or recover, or store it as a backup with `etcd-warden import /srv/old/2026/b.db.gz`',
  );
});

test.each([
  ['s3://bkt/old', ['a.db'], '`aws s3 cp s3://bkt/old/a.db ./a.db`'],
  ['azure://box', ['a.db'], '--container-name box --name a.db --file ./a.db`'],
  ['s3://bkt/a.db', [], '`aws s3 cp s3://bkt/a.db ./a.db`'],
])('a snapshot at %s is downloaded first', async (location, keys, download) => {
  expect(await hintFor(location, keys)).toContain(download);
});

test('backups one directory up or down are not taken for those of another tool', async () => {
  const store = memoryStore('real');
  seedBackup([store], {});
  const keys = [...store.objects.keys()];
  const below = keys.map((key) => `etcd/${key}`);
  const inside = keys.map((key) => key.replace('prod/', ''));
  expect(await hintFor('/srv', below)).toBe('there are backups in /srv/etcd: use --from /srv/etcd');
  expect(await hintFor('s3://bkt/etcd/prod', inside)).toBe('there are backups in s3://bkt/etcd: use --from s3://bkt/etcd');
  expect(await hintFor('/srv/etcd', keys)).toBeUndefined();
});

test('a store that cannot be listed gives no hint', async () => {
  const store = memoryStore('down');
  store.fail('list', new WardenError('store-unavailable', 'down'));
  expect(await findForeignSnapshotsHint([store], signal)).toBeUndefined();
});

const manifestOn = (day: number): string => `prod/202612${day}T100000000Z-k3f9qa.r5.json`;

test('several locations are named by their newest backup, whatever their names, and however many objects come first', async () => {
  const filler = Array.from({ length: 5000 }, (_, index) => `mon/${index}`);
  const keys = [`fri/${manifestOn(25)}`, ...filler, `thu/${manifestOn(24)}`, `thu/${manifestOn(31)}`, `wed/${manifestOn(30)}`];
  expect(await hintFor('/b', keys)).toMatch(/3 locations, newest first: \/b\/thu \(cluster prod, 2026-12-31.*\/b\/wed.*\/b\/fri.*--from$/);
});

test('the locations of all stores count, and the hint says if one could not be searched', async () => {
  const stores = [29, 30, 31].map((day) => {
    const store = memoryStore('any');
    store.objects.set(`etcd/${manifestOn(day)}`, { body: Buffer.alloc(1), modified: new Date(0) });
    if (day === 31) store.fail('list', new WardenError('store-unavailable', 'down'));
    return { ...store, location: `/${day}` };
  });
  expect(await findForeignSnapshotsHint(stores, signal)).toMatch(/\/30\/etcd.*\/29\/etcd.*may be newer backups/);
});
