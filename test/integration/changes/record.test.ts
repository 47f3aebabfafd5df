// @programs etcd-3.4 etcd-3.5 etcd-3.6
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, describe, expect, test } from 'vitest';
import type { Break } from '../../../src/changes/recorder/revision-chain.ts';
import { coverage, listSegments, readStoredChanges, type RevisionRange } from '../../../src/changes/segments/segments.ts';
import { findAbsence } from '../../../src/restore/changes/absence.ts';
import { hex } from '../../../src/etcd/ids.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { builtHash, takeBase } from '../../support/backups/point-in-time-hash.ts';
import { recordChanges } from '../../support/backups/record-changes.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('record');
afterAll(() => removeDirectory(directory));
const GENERATION = '0123456789abcdef';

interface Recording {
  readonly store: Store;
  ranges(): Promise<RevisionRange[]>;
  /** Resolves when the store has this revision. */
  waitForRevision(revision: bigint): Promise<void>;
  stop(): Promise<Break | undefined>;
  readonly ended: Promise<Break | undefined>;
}

async function startRecording(name: string, cluster: Cluster, last: bigint, access: ClusterAccess = cluster.access()): Promise<Recording> {
  const store = openLocalStore({ type: 'local', name: 'local', path: join(directory, name, 'store') }, { stateDir: directory });
  const signal = AbortSignal.timeout(200_000);
  const { clusterId } = await withMember(cluster.access(), cluster.endpoints[0]!, (client) => client.status());
  const stop = new AbortController();
  const ended = recordChanges([store], {
    access,
    generationId: GENERATION,
    clusterId: hex(clusterId),
    last,
    directory: join(directory, name, 'changes'),
    everyMs: 300,
    sizeBytes: 8 * 2 ** 20,
    logger: silentLogger,
    now: () => new Date(),
    stop: stop.signal,
    limit: signal,
  });
  const rows = async (): Promise<RevisionRange[]> => coverage(await listSegments(store, access.name, { signal }));
  return {
    store,
    ended,
    ranges: rows,
    async waitForRevision(revision) {
      const isStored = async (): Promise<boolean> => ((await rows()).at(-1)?.last ?? 0n) >= revision;
      await until(isStored, `revision ${revision} is not stored`, { timeoutMs: 60_000 });
    },
    stop() {
      stop.abort();
      return ended;
    },
  };
}

const fetchRevision = async (cluster: Cluster): Promise<bigint> =>
  (await withMember(cluster.access(), cluster.endpoints[0]!, (client) => client.status())).revision;
const fetchHash = async (cluster: Cluster, revision: bigint): Promise<number> =>
  (await withMember(cluster.access(), cluster.endpoints[0]!, (client) => client.hashKv(revision, { timeoutMs: 5000 }))).hash;

test('the change log reproduces the data at any revision, across restarts of the watched member and of the recorder', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  await cluster.fill({ keys: 20, valueBytes: 50 });
  const base = await takeBase(cluster, directory);
  const writer = cluster.writer({ perSecond: 200 });
  let last = base.revision;
  let recording: Recording;
  for (let round = 0; round < 2; round += 1) {
    recording = await startRecording('members', cluster, last);
    await sleep(1000);
    const [follower] = await cluster.followers();
    await follower!.stop();
    await follower!.restart();
    await sleep(1000);
    expect(await recording.stop()).toBeUndefined();
    last = (await recording.ranges()).at(-1)!.last;
  }
  await writer.stop();
  expect(await recording!.ranges()).toEqual([{ first: base.revision + 1n, last }]);
  expect(last).toBeGreaterThan(base.revision + 50n);
  const from = { store: recording!.store, cluster: cluster.access().name, signal: AbortSignal.timeout(60_000) };
  for (const target of [base.revision + 1n, (base.revision + last) / 2n, last])
    expect(await builtHash(base, target, from)).toBe(await fetchHash(cluster, target));
});

test('a single write that the recorder catches up on may be older than its mark, and one that it watches may not', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const start = await fetchRevision(cluster);
  await cluster.etcdctl(['put', 'unwatched', '1']);
  const timeMs = Date.now();
  const recording = await startRecording('absence', cluster, start);
  await recording.waitForRevision(start + 1n);
  await cluster.etcdctl(['put', 'watched', '1']);
  await recording.waitForRevision(start + 2n);
  await recording.stop();

  const options = { stores: [recording.store], identities: undefined, signal: AbortSignal.timeout(60_000) };
  const { segments } = await readStoredChanges(options.stores, cluster.access().name, options.signal);
  const absenceAfter = (revision: bigint) =>
    findAbsence(segments, { timeMs, before: { revision, timeMs: 0 }, last: start + 2n, isOwnKey: () => false }, options);
  expect(await absenceAfter(start)).toMatchObject({ revision: start + 1n });
  expect(await absenceAfter(start + 1n)).toBeUndefined();
});

describe('one member behind a faulty network', () => {
  test('no change is lost to delays, packet loss, dropped connections, large values or revisions with many keys', async () => {
    await using cluster = await startCluster({ minor: '3.5', members: 1 });
    await using proxy = await startTcpProxy(cluster.endpoints[0]!);
    const access = cluster.access({ endpoints: [proxy.endpoint], dialTimeoutMs: 1000, requestTimeoutMs: 3000 });
    const base = await takeBase(cluster, directory);
    // These writes precede the recording, so they arrive in one response that exceeds the usual client limit of 4 MiB.
    await writeLargeRevisions(cluster, 1);
    const recording = await startRecording('network', cluster, base.revision, access);
    const writer = cluster.writer({ perSecond: 100 });
    await recording.waitForRevision(base.revision + 10n);
    proxy.delay(500);
    await sleep(1500);
    await writeLargeRevisions(cluster, 2);
    proxy.heal();
    const cut = proxy.cutAfter(2_000_000);
    await Promise.all([cut, writeLargeRevisions(cluster, 3)]);
    proxy.blackhole();
    await sleep(4000);
    proxy.heal();
    await writer.stop();
    const last = await fetchRevision(cluster);
    await recording.waitForRevision(last);
    expect(await recording.stop()).toBeUndefined();
    expect(await recording.ranges()).toEqual([{ first: base.revision + 1n, last }]);
    const from = { store: recording.store, cluster: access.name, signal: AbortSignal.timeout(60_000), bytes: 128 * 2 ** 20 };
    for (const target of [(base.revision + last) / 2n, last])
      expect(await builtHash(base, target, from)).toBe(await fetchHash(cluster, target));
  });

  test('a compaction that overtakes the recorder ends the recorded range, and the first available revision is reported', async () => {
    await using cluster = await startCluster({ minor: '3.4', members: 1 });
    await using proxy = await startTcpProxy(cluster.endpoints[0]!);
    const access = cluster.access({ endpoints: [proxy.endpoint], dialTimeoutMs: 1000, requestTimeoutMs: 3000 });
    const from = await fetchRevision(cluster);
    const recording = await startRecording('compaction', cluster, from, access);
    const writer = cluster.writer({ perSecond: 200 });
    await recording.waitForRevision(from + 10n);
    // Compactions just behind the newest revision are harmless while the recorder keeps up.
    for (let round = 0; round < 15; round += 1) {
      await sleep(200);
      await cluster.etcdctl(['compact', String((await fetchRevision(cluster)) - 1n)]).catch(() => '');
    }
    const before = (await recording.ranges()).at(-1)!.last;
    expect(before).toBeGreaterThan(from);
    proxy.blackhole();
    await sleep(1500);
    const compacted = await fetchRevision(cluster);
    await cluster.etcdctl(['compact', String(compacted)]);
    proxy.heal();
    const broken = await recording.ended;
    await writer.stop();
    expect(broken).toMatchObject({ reason: 'compacted', next: compacted });
    const rows = await recording.ranges();
    expect(rows).toEqual([{ first: from + 1n, last: broken!.last }]);
    expect(broken!.last).toBeLessThan(compacted);
  });
});

/**
 * Writes revisions near etcd's limits: 1.4 MB values, 128 changes per transaction, and a thousand keys that are deleted
 * by prefix or with their lease. Then recreates one key.
 */
async function writeLargeRevisions(cluster: Cluster, round: number): Promise<void> {
  const large = 'x'.repeat(1_400_000);
  for (let i = 0; i < 4; i += 1) await cluster.etcdctl(['put', `large/${i}`], { input: `${round}${large}` });
  const lease = /lease (\w+) granted/.exec(await cluster.etcdctl(['lease', 'grant', '600']))![1]!;
  for (let i = 0; i < 8; i += 1) {
    const puts = Array.from({ length: 128 }, (_, j) => `put many/${i}/${j} "value ${round}"${j % 2 === 0 ? ` --lease=${lease}` : ''}`);
    await cluster.etcdctl(['txn'], { input: `\n${puts.join('\n')}\n\n\n` });
  }
  await cluster.etcdctl(['lease', 'revoke', lease]);
  await cluster.etcdctl(['del', 'many/', '--prefix']);
  await cluster.etcdctl(['put', 'many/0/0', 'made anew']);
}
