// @programs etcd-3.6
/** Tests which requests a backup sends to a store, and when. Listing a large bucket is slow and costs money. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { holdBackup } from '../../../src/catalog/removal/hold.ts';
import * as keyIndex from '../../../src/backup/key-index.ts';
import { backUp, type BackupAndPruning } from '../../../src/backup/backup.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { memoryStore, type MemoryStore } from '../../support/stores/memory-store.ts';
import { product, type Product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const REQUEST = { caller: 'other-command', cluster: 'main', acceptCluster: false, onNewGeneration: 'refuse' } as const;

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

async function backUpAndPrune(duringStream = (): void => {}): Promise<BackupAndPruning & { readonly lists: readonly string[] }> {
  store.now = new Date();
  store.calls.length = 0;
  const context = subject.context({ progress: ({ step }) => (step === 'publish' ? duringStream() : undefined) });
  const outcome = await backUp({ ...REQUEST, stores: [store], prune: true }, context);
  return { ...outcome, lists: store.calls.filter((call) => call.startsWith('list')) };
}

test('a backup that removes an old one lists the whole store once, and after that only the objects of individual backups', async () => {
  const first = await backUpAndPrune();
  expect(first.lists).toEqual(['list main/']);
  const second = await backUpAndPrune();
  expect(second.prune).toMatchObject({
    lines: [
      { id: first.result.id, outcome: 'removed' },
      { id: second.result.id, outcome: 'kept' },
    ],
  });
  const backupIds = [first, second].map(({ result }) => result.id);
  expect(second.lists.filter((call) => !backupIds.some((id) => call.includes(id)))).toEqual(['list main/']);

  const third = await backUpAndPrune(() => hold(second.result.id));
  expect(third.prune).toMatchObject({
    lines: [
      { id: second.result.id, outcome: 'kept' },
      { id: third.result.id, outcome: 'kept' },
    ],
  });
});

test('the rules of a bucket are requested before the lock is held, and the store is listed after that', async () => {
  const bucket = memoryStore('disk');
  const readExpiry = vi.fn<NonNullable<MemoryStore['readExpiry']>>().mockRejectedValue(new Error('no response'));
  bucket.readExpiry = readExpiry;
  let seen;
  const afterLock = async (): Promise<void> => void (seen = { ruleRequests: readExpiry.mock.calls.length, calls: [...bucket.calls] });
  const { result } = await backUp({ ...REQUEST, stores: [bucket], afterLock }, subject.context());
  expect(seen).toEqual({ ruleRequests: 1, calls: [] });
  expect(result.outcome).toBe('complete');
});

test('a run is recorded once, after its manifest, and without a wait for its key index', async () => {
  const bucket = memoryStore('disk');
  const writes = (): string[] => bucket.calls.filter((call) => /^put (_runs\/|main\/[^/]+\.json)/.test(call));
  const indexing = vi.spyOn(keyIndex, 'indexPublished').mockImplementation(async () => {
    await vi.waitUntil(() => writes().length === 2, { timeout: 10_000 });
    return [];
  });
  onTestFinished(() => indexing.mockRestore());
  const { result } = await backUp({ ...REQUEST, stores: [bucket] }, subject.context());
  expect(indexing).toHaveResolvedTimes(1);
  expect(writes()).toEqual([expect.stringContaining(`put main/${result.id}`), expect.stringContaining('put _runs/')]);
});

test('a run that fails before it has a client for etcd is recorded too', async () => {
  const bucket = memoryStore('disk');
  await backUp({ ...REQUEST, stores: [bucket] }, subject.context());
  bucket.calls.length = 0;
  const config = { ...subject.config, clusters: { main: { ...subject.config.clusters['main']!, endpoints: [] } } };
  await expect(backUp({ ...REQUEST, stores: [bucket] }, subject.context({ config }))).rejects.toMatchObject({ code: 'config-invalid' });
  expect(bucket.calls.filter((call) => call.startsWith('put'))).toEqual([expect.stringContaining('put _runs/')]);
});
