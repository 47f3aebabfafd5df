import { expect, test } from 'vitest';
import { seedAcceptance, seedBackup } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { dismissalOf } from './dismissal.ts';
import { readCatalog } from './load.ts';

const { signal } = new AbortController();

test('a cluster is dismissed until it writes again', async () => {
  const store = memoryStore('s3');
  const backup = seedBackup([store], { time: '2026-11-20T10:00:00.000Z' }).id;
  const isDismissed = async (): Promise<boolean> => dismissalOf(await readCatalog([store], 'prod', { signal })) !== undefined;
  expect(await isDismissed()).toBe(false);
  seedAcceptance([store], { kind: 'ended', backup, time: '2026-11-22T10:00:00.000Z' });
  expect(await isDismissed()).toBe(true);
  // The cluster's own daemon may still be applying retention.
  seedBackup([store], { time: '2026-11-19T10:00:00.000Z' });
  expect(await isDismissed()).toBe(true);
  seedBackup([store], { time: '2026-11-21T10:00:00.000Z' });
  expect(await isDismissed()).toBe(false);
});

test('a future-dated last backup does not hide later backups', async () => {
  const store = memoryStore('s3');
  const backup = seedBackup([store], { time: '2036-01-01T10:00:00.000Z' }).id;
  seedAcceptance([store], { kind: 'ended', backup, time: '2026-11-22T10:00:00.000Z' });
  expect(dismissalOf(await readCatalog([store], 'prod', { signal }))).toMatchObject({ backup });
  seedBackup([store], { time: '2026-11-22T11:00:00.000Z' });
  expect(dismissalOf(await readCatalog([store], 'prod', { signal }))).toBeUndefined();
});
