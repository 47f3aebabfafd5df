// @programs etcd-3.6
/** Records the requests with which `diff` and a restore preview read a running cluster. */
import { join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { decode, integer } from '../../support/etcd/protobuf.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const RANGE = 'etcdserverpb.KV/Range';
const work = temporaryDirectory('live-comparison');
const store = join(work, 'store');
const file = join(work, 'snapshot.db');
const COMPARISONS = [
  { name: 'diff of a backup', args: ['diff', 'latest', 'live', '--from', store], result: '0 added, 0 removed, N changed' },
  { name: 'diff of a file', args: ['diff', 'live', file], result: '0 added, 0 removed, N changed' },
  { name: 'preview of a backup', args: ['restore', 'latest', '--preview', '--from', store], result: 'would revert N keys,' },
  { name: 'preview of a file', args: ['restore', file, '--preview'], result: 'would revert N keys,' },
];

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1, proxies: true });
  await cluster.fill({ keys: 4_000, valueBytes: 100 });
  await run(['backup', '--to', store]);
  await cluster.etcdctl(['snapshot', 'save', file]);
  await cluster.fill({ keys: 3, first: 3_750, valueBytes: 100, seed: 2, compressible: false });
});
afterAll(() => cluster?.stop());

/** @param timeoutAfter the request after the first one with this limit times out */
async function run(args: readonly string[], timeoutAfter?: number) {
  const proxy = cluster.proxyOf(cluster.members[0]!);
  const limits: number[] = [];
  const record = (): void => proxy.intercept(RANGE, { onRequest });
  function onRequest(bytes: Buffer): void {
    const limit = Number(integer(decode(bytes), 3));
    if (limit === timeoutAfter) proxy.intercept(RANGE, { before: record, instead: { code: status.DEADLINE_EXCEEDED, message: 'late' } });
    limits.push(limit);
  }
  record();
  const { code, stdout, stderr } = await runInProcess([...args, '--endpoints', cluster.endpoints[0]!]);
  expect(code, stdout + stderr).toBe(0);
  return { text: stdout.replaceAll(/\s+/g, ' '), limits };
}

describe('in a small database', () => {
  test.each(COMPARISONS)('a $name reads large pages, and no unchanged value alone', async ({ args, result }) => {
    const { text, limits } = await run(args);
    expect(text).toContain(result.replace('N', '3'));
    expect(limits.filter((limit) => limit > 16)).toEqual([2_000, 2_000]);
    expect(limits.length).toBeLessThan(100);
  });

  test.each(COMPARISONS)('a $name continues with small pages after a timeout', async ({ args, result }) => {
    const { text, limits } = await run(args, 2_000);
    expect(text).toContain(result.replace('N', '3'));
    expect(limits).toContain(62);
  });
});

describe('after values have grown since the backup', () => {
  beforeAll(async () => {
    await cluster.fill({ keys: 100, first: 3_700, valueBytes: 2 ** 20, compressible: false });
    await until(async () => (await cluster.members[0]!.status()).dbSizeInUse > 100 * 2 ** 20, 'etcd has not committed the values');
  });

  test.each(COMPARISONS)('a $name requests at most 62 keys in a page', async ({ args, result }) => {
    const { text, limits } = await run(args);
    expect(text).toContain(result.replace('N', '100'));
    expect(Math.max(...limits)).toBe(62);
  });
});

test('a diff reads 2 000 changed values in few requests', async () => {
  await cluster.fill({ keys: 2_000, valueBytes: 100, seed: 3, compressible: false });
  const { text, limits } = await run(COMPARISONS[0]!.args);
  expect(text).toContain('0 added, 0 removed, 2100 changed');
  expect(limits.length).toBeLessThan(300);
});
