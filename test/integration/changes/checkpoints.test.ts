// @programs etcd-3.6
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Checkpoints } from '../../../src/changes/recorder/hash-monitor.ts';
import { readEntries } from '../../../src/changes/segments/frames.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { predictHashStallMs } from '../../../src/etcd/hashkv/member-hash.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { type Product, product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('checkpoints');
const { signal } = new AbortController();
let cluster: Cluster;
let subject: Product;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 3 });
  subject = product({ directory, cluster });
  await cluster.fill({ keys: 100, valueBytes: 100 });
});
afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  removeDirectory(directory);
});

test("a checkpoint has the member's hash at the requested revision, even after later writes", async () => {
  const revision = await cluster.revision();
  await cluster.etcdctl(['put', 'later', 'x']);
  const entry = await new Checkpoints(subject.config.clusters['main']!, predictHashStallMs, subject.context()).fetchHashEntry(
    revision,
    signal,
  );
  const { hash, compactRevision } = await withMember(cluster.access(), cluster.endpoints[0]!, (client) =>
    client.hashKv(revision, { timeoutMs: 5000 }),
  );
  const entries = readEntries(
    (async function* () {
      yield entry!;
    })(),
    'an entry',
  );
  expect((await entries.next()).value).toEqual({ kind: 'hash', revision, compactRevision, hash });
});

test('no hash is requested if the write stall would exceed proof.maxStall', async () => {
  const { maxStallMs } = subject.config.clusters['main']!.proof;
  const checkpoints = new Checkpoints(subject.config.clusters['main']!, () => maxStallMs + 1, subject.context());
  expect(await checkpoints.fetchHashEntry(await cluster.revision(), signal)).toBeUndefined();
});
