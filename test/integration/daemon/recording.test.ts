// @programs etcd-3.6
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { AuthMonitor } from '../../../src/changes/recorder/auth-monitor.ts';
import { coverage, listSegments, type RevisionRange, type Segment } from '../../../src/changes/segments/segments.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { recordsOnly } from '../../support/backups/change-log.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('daemon-recording');
mkdirSync(join(directory, 'store'));
const store = openLocalStore({ type: 'local', name: 'local', path: join(directory, 'store') }, { stateDir: directory });
let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
});
afterAll(async () => {
  await cluster[Symbol.asyncDispose]();
  removeDirectory(directory);
});

/** The etcd of the cluster named `second`. All other configured clusters share one etcd. */
let other: Cluster | undefined;

const configOf = (...names: string[]) => {
  const recorded = recordsOnly(join(directory, 'changes'));
  return {
    clusters: Object.fromEntries(names.map((name) => [name, { ...recorded, endpoints: (name === 'second' ? other! : cluster).endpoints }])),
    stores: { local: { type: 'local', path: join(directory, 'store') } },
    log: { format: 'json' },
    stateDir: join(directory, 'state'),
  };
};
const start = (...names: string[]): Promise<Daemon> => startDaemon(configOf('main', ...names));
const segments = (name: string): Promise<Segment[]> => listSegments(store, name, { signal: AbortSignal.timeout(5000) });
const storedRanges = async (name = 'main'): Promise<RevisionRange[]> => coverage(await segments(name));
const revision = async (of = cluster): Promise<bigint> =>
  (await withMember(of.access(), of.endpoints[0]!, (client) => client.status())).revision;

async function waitUntilStored(atLeast: bigint, daemon: Daemon, name = 'main'): Promise<void> {
  await until(
    async () => ((await storedRanges(name)).at(-1)?.last ?? 0n) >= atLeast,
    () => `revision ${atLeast} is not stored:\n${daemon.output()}`,
  );
}

/** Returns the PIDs of the daemon's recorder processes. */
function recorders({ pid }: Daemon): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').split(' ').filter(Boolean);
  return children.filter((child) => readFileSync(`/proc/${child}/cmdline`, 'utf8').startsWith('etcd-warden record')).map(Number);
}

describe('a daemon that records a change log', () => {
  test('takes the base backup, and leaves no gap although it is killed repeatedly', async () => {
    const writer = cluster.writer({ perSecond: 100 });
    for (let round = 0; round < 2; round += 1) {
      await using daemon = await start();
      await waitUntilStored((await revision()) + 1n, daemon);
      daemon.kill('SIGKILL');
      await daemon.done;
      await sleep(500);
    }
    await using daemon = await start();
    await waitUntilStored((await revision()) + 1n, daemon);
    await writer.stop();
    expect((await daemon.stop()).code).toBe(0);
    // The daemon uploaded the last changes when it stopped.
    await waitUntilStored(await revision(), daemon);
    expect(await storedRanges()).toHaveLength(1);
  });

  test('reports a gap if etcd compacted unrecorded changes, and starts over with a backup', async () => {
    for (const value of ['1', '2', '3']) await cluster.etcdctl(['put', 'a', value]);
    const compacted = await revision();
    await cluster.etcdctl(['compact', String(compacted)]);
    await cluster.etcdctl(['put', 'a', '4']);
    await using daemon = await start();
    await waitUntilStored(compacted + 1n, daemon);
    const [before, after] = await storedRanges();
    expect(after!.first).toBe(compacted);
    await until(
      async () => (await daemon.metric('etcd_warden_finding', { code: 'changes-gap' })) === 1,
      () => daemon.output(),
    );
    expect(await daemon.metric('etcd_warden_changes_breaks_total', { reason: 'compacted' })).toBe(1);
    expect(await daemon.metric('etcd_warden_backup_last_revision')).toBeGreaterThan(Number(before!.last));
    await daemon.stop();
  });

  test('uses one process for all clusters: no cluster delays another, a killed process is replaced, and a reload stops only removed clusters', async () => {
    await using second = (other = await startCluster({ minor: '3.6', members: 1 }));
    const writers = [cluster, second].map((each) => each.writer({ perSecond: 20 }));
    const waitForBoth = async (daemon: Daemon): Promise<void> => {
      const next = (await revision(second)) + 1n;
      await Promise.all([waitUntilStored((await revision()) + 1n, daemon), waitUntilStored(next, daemon, 'second')]);
    };
    const countStarts = (name: string, daemon: Daemon): number =>
      daemon.log().filter(({ message, cluster: of }) => message === 'recording the change log' && of === name).length;
    await using daemon = await start('second');
    await waitForBoth(daemon);
    const [recorder, ...more] = recorders(daemon);
    expect(more).toEqual([]);

    // The flood lasts until the other cluster's next change is stored.
    const stored = new AbortController();
    const flood = async (): Promise<void> => {
      while (!stored.signal.aborted) await cluster.fill({ keys: 10_000, valueBytes: 200 });
    };
    const next = (await revision(second)) + 1n;
    await Promise.all([flood(), waitUntilStored(next, daemon, 'second').finally(() => stored.abort())]);

    process.kill(recorder!, 'SIGKILL');
    await waitForBoth(daemon);
    expect(await storedRanges('second')).toHaveLength(1);

    // The killed recorder and its successor each log one start. The log line can arrive after the stored changes.
    await until(
      () => countStarts('main', daemon) === 2,
      () => daemon.output(),
    );
    daemon.reload(configOf('main', 'third'));
    await until(
      () => countStarts('third', daemon) > 0,
      () => daemon.output(),
    );
    await waitUntilStored((await revision()) + 1n, daemon);
    expect(countStarts('main', daemon)).toBe(2);
    expect(recorders(daemon)).toHaveLength(1);
    for (const writer of writers) await writer.stop();
    await daemon.stop();
  });

  test('detects a new etcd user', async () => {
    const signal = AbortSignal.timeout(10_000);
    const check = (saved?: bigint) =>
      new AuthMonitor(cluster.access(), { logger: silentLogger, now: () => new Date() }).poll(saved, undefined, signal);
    expect(await check()).toBe(1n);
    await cluster.etcdctl(['user', 'add', 'someone', '--no-password']);
    expect(await check(1n)).toMatchObject({ reason: 'users-changed' });
  });
});
