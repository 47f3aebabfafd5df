// @programs etcd-3.5 etcd-3.6
/** The daemon automatically keeps a real cluster within its quota. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import {
  exhaustByHistory,
  expectSafeDefrags,
  expectHealthy,
  makeGarbage,
  watchDefrags,
  type DefragWatch,
} from '../../support/maintenance/maintenance.ts';
import { expireLease, LEADER } from '../../support/etcd/leases.ts';
import { until } from '../../support/processes.ts';
import { startDaemon, type Daemon } from '../../support/run-warden.ts';
import { temporaryDirectory, removeDirectory } from '../../support/watchdog.ts';

const MIB = 1 << 20;
const QUOTA = 48 * MIB;

let cluster: Cluster;
let defragWatch: DefragWatch;
let directory: string;
beforeAll(async () => {
  directory = temporaryDirectory('daemon-maintenance');
  cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, proxies: true, flags: STABLE_LEADER });
  defragWatch = watchDefrags(cluster);
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  removeDirectory(directory);
});

/** Sets low thresholds and no waits. Nothing is scheduled unless `part` schedules it. */
function config(part: Record<string, unknown> = {}, name = 'store'): Record<string, unknown> {
  return {
    clusters: {
      main: {
        endpoints: cluster.endpoints,
        backup: { schedule: 'off' },
        maintenance: {
          schedule: 'off',
          settle: '0s',
          freeShare: '40%',
          minFree: '4MiB',
          minGain: '256KiB',
          emergencyKeepRevisions: 5,
          compaction: 'off',
          cooldown: '1ms',
          ...part,
        },
      },
    },
    stores: { local: { type: 'local', path: join(directory, name) } },
  };
}

const actions = async (daemon: Daemon, action: string): Promise<number> =>
  (await daemon.metric('etcd_warden_maintenance_actions_total', { action })) ?? 0;

async function waitForDefrags(count: number, ...daemons: Daemon[]): Promise<void> {
  await until(
    async () => {
      const done = await Promise.all(daemons.map((daemon) => actions(daemon, 'defrag')));
      return done.reduce((a, b) => a + b, 0) >= count;
    },
    () => `fewer than ${count} members were defragmented:\n${daemons.map((daemon) => daemon.output().slice(-4000)).join('\n---\n')}`,
  );
}

/** Deletes the maintenance record. Only one disarm per hour is allowed, and all daemons share that record in etcd. */
async function deleteMaintenanceRecord(): Promise<void> {
  await cluster.etcdctl(['del', '/etcd-warden/maintenance/main']);
}

describe('the daemon and maintenance, with a real etcd', () => {
  test('the active daemon defragments fragmented members one at a time and never while they lead, and the standby does nothing', async () => {
    await makeGarbage(cluster);
    const before = await Promise.all(cluster.members.map(async (member) => (await member.status()).dbSize));
    await using first = await startDaemon(config());
    await using second = await startDaemon(config());
    await waitForDefrags(3, first, second);
    const done = [await actions(first, 'defrag'), await actions(second, 'defrag')];
    expect(done.toSorted((a, b) => a - b)).toEqual([0, 3]);
    const [active, idle] = done[0] === 3 ? [first, second] : [second, first];
    // The standby may only now be joining the election.
    await until(
      async () => (await idle.metric('etcd_warden_leader', { cluster: 'main' })) === 0,
      () => idle.output(),
    );
    expect((await idle.metric('etcd_warden_maintenance_rounds_total')) ?? 0).toBe(0);

    expectSafeDefrags(defragWatch);
    expect(defragWatch.calls.map(({ member }) => member).toSorted()).toEqual(['m1', 'm2', 'm3']);
    const after = await Promise.all(cluster.members.map(async (member) => (await member.status()).dbSize));
    for (const [at, bytes] of after.entries()) expect(bytes).toBeLessThan(before[at]! * 0.7);
    expect(await active.metric('etcd_warden_defrag_reclaimed_bytes_total')).toBeGreaterThan(12 * MIB);
    expect(await active.metric('etcd_warden_defrag_seconds_count')).toBe(3);
    await until(
      async () => (await active.metric('etcd_warden_maintenance_rounds_total', { outcome: 'done' })) === 1,
      () => active.output(),
    );
    expect(await active.metric('etcd_warden_etcd_quota_bytes', { source: 'status' })).toBe(QUOTA);
    await active.stop();
    await idle.stop();
    await expectHealthy(cluster);
  });

  test('disabled maintenance only observes, and a reload that enables it acts on those observations', async () => {
    await makeGarbage(cluster, { seed: 2 });
    const before = defragWatch.calls.length;
    await using daemon = await startDaemon(config({ enabled: false, schedule: '* * * * * *' }));
    await until(
      async () => (await daemon.metric('etcd_warden_etcd_quota_share')) !== undefined,
      () => daemon.output(),
    );
    expect((await daemon.metric('etcd_warden_jobs_total', { verb: 'maintain' })) ?? 0).toBe(0);
    daemon.reload(config());
    await waitForDefrags(3, daemon);
    await daemon.stop();
    expect(defragWatch.calls).toHaveLength(before + 3);
    expectSafeDefrags(defragWatch);
  });

  test('the active daemon keeps its role under NOSPACE and recovers the cluster while writes continue', async () => {
    await deleteMaintenanceRecord();
    await using daemon = await startDaemon(config({ schedule: '* * * * * *' }));
    await until(
      async () => (await daemon.metric('etcd_warden_leader')) === 1 && (await daemon.metric('etcd_warden_coordinated')) === 1,
      () => daemon.output(),
    );
    await using other = await startDaemon(config({ schedule: '* * * * * *' }));
    const writer = cluster.writer({ perSecond: 50 });
    await exhaustByHistory(cluster);
    await until(
      async () => (await cluster.alarms()).length === 0,
      () => `NOSPACE is still active:\n${daemon.output().slice(-6000)}`,
    );
    const { written } = writer.counters();
    await until(() => writer.counters().written > written + 10, 'writes are still rejected');
    await writer.stop();
    await until(
      async () => (await actions(daemon, 'disarm')) === 1,
      () => daemon.output(),
    );
    expect(await actions(daemon, 'compact')).toBeGreaterThanOrEqual(1);
    expect(daemon.output()).not.toContain('no leader election');
    expect((await other.metric('etcd_warden_maintenance_rounds_total')) ?? 0).toBe(0);
    await other.stop();
    await until(
      async () => !(await daemon.get('/readyz')).body.includes('no-space'),
      () => daemon.output(),
    );
    await daemon.stop();
    expectSafeDefrags(defragWatch);
    await expectHealthy(cluster);
  });

  test('a standby leaves NOSPACE to the active daemon, and recovers without an election when that daemon dies', async () => {
    await deleteMaintenanceRecord();
    await using elected = await startDaemon(config({ enabled: false }));
    await until(
      async () => (await elected.metric('etcd_warden_leader')) === 1,
      () => elected.output(),
    );
    await exhaustByHistory(cluster);
    await using standby = await startDaemon(config({ schedule: '* * * * * *' }));
    await until(
      async () =>
        (await standby.metric('etcd_warden_leader')) === 0 &&
        ((await standby.metric('etcd_warden_etcd_alarms', { alarm: 'nospace' })) ?? 0) > 0,
      () => standby.output(),
    );
    // The standby now knows its role and the alarm. It checks its schedule every second, and skips every slot.
    const slots = new Set<number | undefined>();
    await until(
      async () => slots.add(await standby.metric('etcd_warden_maintenance_next_timestamp_seconds')).size > 3,
      () => standby.output(),
    );
    expect(await standby.metric('etcd_warden_leader')).toBe(0);
    expect((await standby.metric('etcd_warden_maintenance_rounds_total')) ?? 0).toBe(0);
    expect(await cluster.alarms()).not.toEqual([]);
    elected.kill('SIGKILL');
    await elected.done;
    await expireLease(cluster, LEADER);
    await until(
      async () => (await cluster.alarms()).length === 0,
      () => `NOSPACE is still active:\n${standby.output().slice(-6000)}`,
      { timeoutMs: 120_000 },
    );
    expect(standby.output()).toContain('no leader election: this daemon');
    await until(
      async () => (await standby.metric('etcd_warden_leader')) === 1 && (await standby.metric('etcd_warden_coordinated')) === 1,
      () => standby.output(),
    );
    await standby.stop();
    expectSafeDefrags(defragWatch);
    await expectHealthy(cluster);
  });

  test('the quota comes from the metrics for etcd before 3.6.6, which does not report it in Status', async () => {
    await using older = await startCluster({ minor: '3.5', members: 1, quotaBackendBytes: QUOTA });
    const { clusters, ...rest } = config({ enabled: false }) as { clusters: { main: object } };
    await using daemon = await startDaemon({ ...rest, clusters: { main: { ...clusters.main, endpoints: older.endpoints } } });
    await until(
      async () => (await daemon.metric('etcd_warden_etcd_quota_bytes', { source: 'metrics' })) === QUOTA,
      () => daemon.output(),
    );
    await daemon.stop();
  });
});
