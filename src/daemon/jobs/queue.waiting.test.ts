import { describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, settle } from '../../../test/support/daemon-fakes.ts';
import type { StoreConfig } from '../../config/types.ts';
import type { JobRequest } from './registry.ts';

const backup = (cluster: string): JobRequest => ({ kind: 'backup', request: { cluster, acceptCluster: false, onNewGeneration: 'open' } });
const THIRTY = Array.from({ length: 30 }, (_, index) => `a${index + 1}`);

/** Each cluster has a bucket of its own name. The first letter of the name is its server. */
function start(names: readonly string[], moreStores: Readonly<Record<string, string>> = {}) {
  const fake = fakeContext(1_000_000);
  const storeOf = (name: string) => ({ type: 's3', name, bucket: name, endpoint: `http://${name[0]}.test` }) as StoreConfig;
  const clusterOf = (name: string) => clusterConfig({ name, backup: { stores: [name, moreStores[name] ?? []].flat() } });
  fake.queue.setStores({
    stores: Object.fromEntries(names.map((name) => [name, storeOf(name)])),
    clusters: Object.fromEntries(names.map((name) => [name, clusterOf(name)])),
  });
  const jobOf = (name: string) => fake.jobs.started.findLast(({ job }) => job.request.cluster === name)!;
  return {
    ...fake,
    jobOf,
    hang: (name: string, isStalled = false) => jobOf(name).waits({ stores: [name], isStalled }),
    running: () => fake.queue.list().flatMap(({ state, cluster }) => (state === 'running' ? cluster : [])),
  };
}

describe('a backup that only waits for a store', () => {
  test('gives up its slot, and takes it back when it goes on', async () => {
    const { queue, hang, running, jobOf } = start(['a1', 'b1', 'c1']);
    for (const name of ['a1', 'b1', 'c1']) queue.submit(backup(name));
    hang('a1');
    expect(running()).toEqual(['a1', 'b1']);
    jobOf('a1').waits(undefined);
    jobOf('b1').resolve({});
    await settle();
    expect(running()).toEqual(['a1']);
  });

  test('keeps other work away from its own cluster', () => {
    const { queue, hang, jobs } = start(['a1']);
    queue.submit(backup('a1'));
    hang('a1');
    queue.submit(backup('a1'));
    queue.submit({ kind: 'prove', request: { cluster: 'a1' } });
    expect(jobs.kinds()).toEqual(['backup']);
  });

  test('with 30 clusters on a dead server, two wait, and the other clusters have the slot', async () => {
    const { queue, hang, running, jobOf } = start([...THIRTY, 'b1', 'a99'], { a99: 'b1' });
    for (const name of [...THIRTY, 'b1']) queue.submit(backup(name));
    hang('a1');
    expect(running()).toEqual(['a1', 'b1']);
    jobOf('b1').resolve({});
    await settle();
    hang('a2');
    expect(running()).toEqual(['a1', 'a2']);

    // This cluster has a second store.
    queue.submit(backup('a99'));
    expect(running()).toEqual(['a1', 'a2', 'a99']);
    jobOf('a99').resolve({});
    jobOf('a1').reject(new Error('no response'));
    await settle();
    expect(running()).toEqual(['a2', 'a3']);
  });

  test('is named by the backups in the queue, whose clusters are still maintained', () => {
    const { queue, hang, jobs } = start(THIRTY);
    const [, second, third] = THIRTY.map((name) => queue.submit(backup(name)).id);
    expect(queue.get(third!)?.progress).toEqual({ step: 'queue', message: 'queued behind the backup of a1' });
    hang('a1');
    hang('a2');
    expect(queue.get(second!)?.progress).toBeUndefined();
    expect(queue.get(third!)?.progress?.message).toContain('the backup of a1, which waits for the store a1; ');
    queue.submit({ kind: 'maintain', request: { cluster: 'a3', work: { kind: 'routine' }, elected: true } });
    expect(jobs.kinds()).toEqual(['backup', 'backup', 'maintain']);
  });

  test('fails early if a third one waits, but only if it has stalled without a snapshot and another cluster needs the slot', async () => {
    const { queue, hang, running } = start(['a1', 'a2', 'b1', 'c1']);
    queue.submit(backup('a1'));
    const evicted = queue.submit(backup('a2'));
    hang('a1');
    hang('a2');
    queue.submit(backup('b1'));
    hang('b1');
    queue.submit(backup('c1'));
    await settle();
    expect(running()).toEqual(['a1', 'a2', 'b1']);

    hang('a2', true);
    hang('a1', true);
    expect(await evicted.done).toMatchObject({ code: 'store-unavailable', message: expect.stringContaining('the store a2') });
    await settle();
    expect(running()).toEqual(['a1', 'b1', 'c1']);
  });
});

test('the inventories of 30 clusters on a dead server leave a slot for pruning another cluster', async () => {
  const { queue, hang, running, clock } = start([...THIRTY, 'b1']);
  for (const cluster of THIRTY) queue.submit({ kind: 'survey', request: { cluster } });
  for (const name of ['a1', 'a2', 'a3']) {
    hang(name);
    await clock.advance(10_000);
  }
  queue.submit({ kind: 'prune', request: { cluster: 'b1' } });
  expect(running()).toEqual(['a1', 'a2', 'a3', 'b1']);
});
