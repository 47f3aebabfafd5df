// @programs etcd-3.6
/** Records the requests that only inform, and computes what etcd loads for each. The values are scaled down. */
import { Readable } from 'node:stream';
import fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { compareByKey } from '../../../src/etcd/hashkv/hash-comparison.ts';
import { type ComparisonRead, LiveRange, readComparisonPages, spanOf } from '../../../src/etcd/kv/live-range.ts';
import { measureLiveData } from '../../../src/maintenance/observe/live-data.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { decode, encode, integer, type Message, messages } from '../../support/etcd/protobuf.ts';
import { memberState } from '../../support/maintenance/plans.ts';
import { until } from '../../support/processes.ts';

/** Stands for etcd's largest value. */
const LARGE_BYTES = 6_000;
const LIMIT_BYTES = 64 * LARGE_BYTES;
const { signal } = new AbortController();

/** Consecutive writes, which go round a number of keys. */
interface Burst {
  readonly prefix: string;
  readonly writes: number;
  readonly keys: number;
  readonly bytes: number;
}

interface Write {
  readonly key: string;
  readonly bytes: number;
  readonly revision: bigint;
}

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1, proxies: true });
});
afterAll(() => cluster?.stop());

/** Replaces all keys and their history. */
async function write(bursts: readonly Burst[]) {
  const { rpc } = cluster.members[0]!;
  await rpc.call('etcdserverpb.KV/DeleteRange', encode([1, '/'], [2, '0']));
  await rpc.call('etcdserverpb.KV/Put', encode([1, '/start'], [2, '']));
  const compactRevision = await cluster.revision();
  await rpc.call('etcdserverpb.KV/Compact', encode([1, compactRevision], [2, true]));
  const history: Write[] = [{ key: '/start', bytes: 0, revision: compactRevision }];
  for (const { prefix, writes, keys, bytes } of bursts) {
    const puts = Array.from({ length: writes }, async (_, index) => {
      const key = `${prefix}${String(index % keys).padStart(3, '0')}`;
      const reply = await rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, Buffer.alloc(bytes)]));
      return { key, bytes, revision: integer(messages(reply, 1)[0]!, 3) };
    });
    history.push(...(await Promise.all(puts)).sort((a, b) => Number(a.revision - b.revision)));
  }
  const live = [...new Map(history.map((each) => [each.key, each])).values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  return { history, live, compactRevision, revision: history.at(-1)!.revision };
}

async function measure(revisions: { readonly revision: bigint; readonly compactRevision: bigint }) {
  const { dbSizeInUse } = await cluster.members[0]!.status();
  const members = [memberState('m1', { endpoint: cluster.endpoints[0]!, dbSizeInUse })];
  const watches = () => cluster.proxyOf(cluster.members[0]!).calls('etcdserverpb.Watch/Watch');
  // On a busy host, the sample of the history can time out.
  for (const before = watches(); ;) {
    const live = await measureLiveData(cluster.access(), { members, ...revisions }, signal);
    if (watches() > before) return live;
  }
}

const sumOf = (writes: readonly Write[]): number => writes.reduce((sum, { bytes }) => sum + bytes, 0);

/** etcd loads one value more than the limit, also for `keys_only` (executeRange in server/etcdserver/txn). */
function loadOfRange(request: Message, live: readonly Write[]): number {
  const [from, to] = [1, 2].map((field) => (request.get(field)?.[0] as Buffer | undefined)?.toString('latin1')) as [
    string,
    string | undefined,
  ];
  const [limit, isCountOnly] = [Number(integer(request, 3)), integer(request, 9) === 1n];
  const matches = live.filter(({ key }) => (to === undefined ? key === from : key >= from && (to === '\0' || key < to)));
  return isCountOnly ? 0 : sumOf(limit === 0 ? matches : matches.slice(0, limit + 1));
}

/** etcd loads every revision from the start of the watch on (syncWatchers in server/storage/mvcc). */
function loadOfWatch(request: Message, history: readonly Write[]): number {
  const from = integer(messages(request, 1)[0]!, 3);
  return sumOf(history.filter(({ revision }) => revision >= from));
}

/** Each returns the number of keys that it has found. */
const READERS: Record<string, (written: Awaited<ReturnType<typeof write>>) => Promise<number | undefined>> = {
  'live data and top writers': async (written) => (await measure(written))?.largest?.reduce((sum, { keys }) => sum + keys, 0),
  async 'list of keys'() {
    const range = new LiveRange(cluster.access());
    return (await Array.fromAsync(range.pages({}, signal)).finally(() => range.close())).flat().length;
  },
  'comparison of keys': ({ live }) => compare(live, true),
  'comparison of values': ({ live }) => compare(live, false),
  async 'comparison of members'({ revision, live }) {
    const members = [1n, 2n].map((id) => ({ id, name: `m${id}`, endpoint: cluster.endpoints[0]! }));
    const context = { signal, progress: () => undefined };
    const differences = await compareByKey(members, { voters: 2, revision }, { access: cluster.access(), context });
    return differences === undefined ? live.length : undefined;
  },
};

/** At full scale, the database would be too large for large pages. inspect/live-comparison.test.ts tests that decision. */
async function compare(live: readonly Write[], keysOnly: boolean): Promise<number> {
  return withMember(cluster.access(), cluster.endpoints[0]!, async (client) => {
    const read: ComparisonRead = {
      range: (request) => client.page({ ...request, keysOnly }, signal),
      span: spanOf({}),
      expected: Readable.from(live.map(({ key }) => ({ key: Buffer.from(key) }))),
      allowsLargePages: false,
    };
    return (await Array.fromAsync(readComparisonPages(read, signal))).flatMap(({ records }) => records).length;
  });
}

test('no request that only informs makes etcd load more than 64 of its largest values', async () => {
  const burst = fc.record({
    prefix: fc.constantFrom('/app/a', '/app/b', '/app/c', '/jobs/x/'),
    writes: fc.integer({ min: 70, max: 200 }),
    keys: fc.constantFrom(1, 20, 200, 200),
    bytes: fc.constantFrom(10, LARGE_BYTES),
  });
  const proxy = cluster.proxyOf(cluster.members[0]!);
  await fc.assert(
    fc.asyncProperty(fc.array(burst, { minLength: 2, maxLength: 4 }), async (bursts) => {
      const written = await write(bursts);
      const exceeded: string[] = [];
      for (const [name, read] of Object.entries(READERS)) {
        const loads = { Range: [0], Watch: [0] };
        proxy.intercept('etcdserverpb.KV/Range', { onRequest: (bytes) => loads.Range.push(loadOfRange(decode(bytes), written.live)) });
        proxy.intercept('etcdserverpb.Watch/Watch', {
          onRequest: (bytes) => loads.Watch.push(loadOfWatch(decode(bytes), written.history)),
        });
        expect(await read(written), name).toBe(written.live.length);
        expect(Math.max(...loads.Range), name).toBeGreaterThan(0);
        for (const [call, bytes] of Object.entries(loads))
          if (Math.max(...bytes) > LIMIT_BYTES) exceeded.push(`${name}: ${call} of ${Math.round(Math.max(...bytes) / LARGE_BYTES)} values`);
      }
      expect(exceeded).toEqual([]);
    }),
    { seed: 108, numRuns: 6, endOnFailure: true, examples: [[[SMALL_KEYS, LARGE_KEYS, HEARTBEATS]]] },
  );
});

const SMALL_KEYS = { prefix: '/app/a', writes: 90, keys: 90, bytes: 10 };
const LARGE_KEYS = { prefix: '/app/b', writes: 200, keys: 200, bytes: LARGE_BYTES };
const HEARTBEATS = { prefix: '/heartbeat/', writes: 128, keys: 1, bytes: 10 };

test('heartbeats after a burst are not blamed for the history', async () => {
  const burst = { prefix: '/reports/', writes: 400, keys: 5, bytes: LARGE_BYTES };
  const written = await write([burst, HEARTBEATS]);
  await until(async () => (await measure(written))?.historyWriter?.place === '/reports/', 'the burst is not named');
  // The keys of the burst now have small values, so nothing shows who wrote it.
  const overwritten = await write([burst, { ...burst, writes: 5, bytes: 10 }, HEARTBEATS]);
  expect(await measure(overwritten)).toMatchObject({ historyWriter: undefined });
});
