// @programs etcd-3.6
/** Tests how often `backup --prune` lists a store. Listing a large bucket is slow and costs money. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { holdBackup } from '../../../src/catalog/removal/hold.ts';
import { backUpTo, type BackupAndPruning } from '../../../src/backup/without-daemon.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { memoryStore, type MemoryStore } from '../../support/stores/memory-store.ts';
import { product, type Product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let cluster: Cluster;
let directory: string;
let subject: Product;
let store: MemoryStore;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  directory = temporaryDirectory('listings');
  subject = product({ directory, cluster, clusterOptions: { retention: { keepLast: 1 } } });
  store = memoryStore('disk');
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

/** Places a hold, as an operator does with `etcd-warden hold`. */
function hold(id: string): void {
  const facts = { tool: 'test', now: new Date(), random: randomBytes, signal: new AbortController().signal };
  void holdBackup([store], { cluster: 'main', id }, 'needed', facts);
}

async function backUp(duringStream = (): void => {}): Promise<BackupAndPruning & { readonly lists: readonly string[] }> {
  store.now = new Date();
  store.calls.length = 0;
  const request = { cluster: 'main', acceptCluster: false, onNewGeneration: 'refuse' } as const;
  const context = subject.context({ progress: ({ step }) => (step === 'publish' ? duringStream() : undefined) });
  const outcome = await backUpTo([store], request, { prune: true }, context);
  return { ...outcome, lists: store.calls.filter((call) => call.startsWith('list')) };
}

test('a backup that removes an old one lists the whole store once, and after that only the objects of individual backups', async () => {
  const first = await backUp();
  expect(first.lists).toEqual(['list main/']);
  const second = await backUp();
  expect(second.prune).toMatchObject({
    lines: [
      { id: first.result.id, outcome: 'removed' },
      { id: second.result.id, outcome: 'kept' },
    ],
  });
  const backupIds = [first, second].map(({ result }) => result.id);
  expect(second.lists.filter((call) => !backupIds.some((id) => call.includes(id)))).toEqual(['list main/']);

  const third = await backUp(() => hold(second.result.id));
  expect(third.prune).toMatchObject({
    lines: [
      { id: second.result.id, outcome: 'kept' },
      { id: third.result.id, outcome: 'kept' },
    ],
  });
});
