import { expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../test/support/backups/backups.ts';
import { sampleRestore } from '../../test/support/backups/manifests.ts';
import { succession } from '../../test/support/recovery-facts.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { readCatalog } from '../catalog/read.ts';
import type { Catalog } from '../catalog/types.ts';
import { findEarlierRestore, type EarlierRestoreOptions } from './earlier-restores.ts';

const { signal } = new AbortController();
const restore = sampleRestore();
const { clusterId } = restore;
const defaults: EarlierRestoreOptions = {
  clusterId,
  attempt: 1,
  running: false,
  tokenGiven: false,
  now: new Date('2026-11-22T13:00:00.000Z'),
};

async function catalog(...what: readonly ('restored' | 'backed-up')[]): Promise<Catalog> {
  const store = memoryStore('local');
  seedBackup([store], { time: '2026-11-22T10:00:00.000Z' });
  if (what.includes('restored')) seedAcceptance([store], { kind: 'restore', time: restore.time, clusterId, restore });
  if (what.includes('backed-up')) seedBackup([store], { time: '2026-11-22T12:00:00.000Z', clusterId, clusterIdAtEnd: clusterId });
  return await readCatalog([store], 'prod', { signal });
}

test('the first restore gets no note', async () => {
  expect(findEarlierRestore(await catalog(), defaults)).toEqual({ notes: [] });
});

test('an identical restore within an hour is assumed to be for another host', async () => {
  expect(findEarlierRestore(await catalog('restored'), { ...defaults, now: new Date('2026-11-22T11:40:00.000Z') })).toEqual({ notes: [] });
});

test('the same restore some hours later gets a note', async () => {
  expect(findEarlierRestore(await catalog('restored'), defaults).notes).toEqual([
    expect.stringContaining(`the same restore was run at ${restore.time}. If a member of that cluster was ever started, use --attempt 2`),
  ]);
});

test('a restore is refused if its cluster has a backup, unless the cluster is running or the user gave the token', async () => {
  const all = await catalog('restored', 'backed-up');
  const { refusal } = findEarlierRestore(all, { ...defaults, attempt: 4 });
  expect(refusal).toMatchObject({
    code: 'refused',
    message: expect.stringContaining(all.backups[1]!.id),
    hint: expect.stringContaining('--attempt 5'),
  });
  expect(findEarlierRestore(all, { ...defaults, running: true })).toEqual({ notes: [] });
  expect(findEarlierRestore(all, { ...defaults, tokenGiven: true })).toEqual({ notes: [] });
});

test('a restore is refused if a recovery has replaced its cluster, even without a backup of it', () => {
  const facts = [{ kind: 'succession', record: succession({ predecessor: clusterId }) }] as unknown as Catalog['facts'];
  expect(findEarlierRestore({ backups: [], facts }, defaults).refusal?.hint).toContain('--attempt 2');
});
