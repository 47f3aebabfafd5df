// @programs etcd-3.6
/** With the default options, maintenance acts before the quota is reached, and otherwise leaves the history to its owner. */
import { expect, test } from 'vitest';
import { maintain } from '../../../src/maintenance/maintain.ts';
import { fetchLeases } from '../../../src/maintenance/observe/observer.ts';
import { churnUntil } from '../../support/etcd/churn.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { offsetClock, ROUTINE } from '../../support/maintenance/maintenance.ts';
import { memberState } from '../../support/maintenance/plans.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { runWarden, startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const QUOTA = 48 << 20;
const startSingle = (flags: string[] = []) => startCluster({ minor: '3.6', quotaBackendBytes: QUOTA, flags });
const inUseShare = async (cluster: Cluster) => (await cluster.members[0]!.status()).dbSizeInUse / QUOTA;
const runMaintain = (cluster: Cluster) => runInProcess(['maintain', '--endpoints', cluster.endpoints.join(), '--json']);

test('the daemon cuts history although a member is down and the lock is taken, and reports that once', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: QUOTA, flags: STABLE_LEADER });
  await (await cluster.followers()).at(-1)!.kill('SIGKILL');
  await cluster.etcdctl(['put', '/etcd-warden/lock', 'a long backup']);
  await churnUntil(cluster.members[0]!, 0.85 * QUOTA);
  await using daemon = await startDaemon({ clusters: { main: { endpoints: cluster.endpoints, backup: { enabled: false } } } });
  const compactions = async () => (await daemon.metric('etcd_warden_maintenance_actions_total', { action: 'compact' })) ?? 0;
  await until(
    async () => (await compactions()) > 0,
    () => daemon.output(),
  );
  expect(await inUseShare(cluster)).toBeGreaterThan(0.6);
  expect(await inUseShare(cluster)).toBeLessThan(0.8);

  const first = await compactions();
  await until(
    async () => {
      if ((await compactions()) > first) return true;
      await churnUntil(cluster.members[0]!, 0.85 * QUOTA);
      return false;
    },
    () => daemon.output(),
    { everyMs: 1_000 },
  );
  expect(await cluster.alarms()).toEqual([]);
  expect(daemon.output().match(/history-cut.*the history does not fit the quota.*To fix that/g)).toHaveLength(1);
  await until(async () => (await daemon.metric('etcd_warden_finding', { code: 'history-cut' })) === 1, 'no metric for the cut');
});

test("the first run of a timer cuts below etcd's own retention, and says what to change", async () => {
  await using cluster = await startSingle(['--auto-compaction-retention=10h']);
  await churnUntil(cluster.members[0]!, 0.88 * QUOTA);
  const { code, stdout } = await runWarden(['run', '--once', '--no-backups', '--endpoints', cluster.endpoints.join(), '--json']);
  expect([code, stdout]).toEqual([
    0,
    expect.stringMatching(/was cut to the latest \d+ revisions.*instead of 10h.*--auto-compaction-retention/),
  ]);
  expect(await inUseShare(cluster)).toBeLessThan(0.8);
  const doctor = await runWarden(['doctor', '--endpoints', cluster.endpoints.join()]);
  expect(doctor.stdout).toMatch(/^warning: [^]*the history does not fit the quota.*the top writer writes to \/churn\//m);
});

test('live data near the quota costs no history, and its writer is named', async () => {
  await using cluster = await startSingle();
  await churnUntil(cluster.members[0]!, 0.6 * QUOTA, (write) => `/settled/${write}`);
  await churnUntil(cluster.members[0]!, 0.85 * QUOTA, (write) => `/hoard/${write}/state`);
  const notices = [{ code: 'live-data-grows', message: expect.stringContaining('writes to /hoard/.') }];
  expect((await runMaintain(cluster)).json()).toMatchObject({ outcome: 'nothing', actions: [], notices });
});

test('a flood of live data is announced on every surface before NOSPACE, and leaves the daemon ready', async () => {
  await using cluster = await startSingle();
  await churnUntil(cluster.members[0]!, 0.85 * QUOTA, (write) => `/hoard/${write}/state`);
  await using daemon = await startDaemon({ clusters: { main: { endpoints: cluster.endpoints, backup: { enabled: false } } } });
  await until(
    async () => (await daemon.metric('etcd_warden_finding', { code: 'live-data-grows', verdict: 'warn' })) === 1,
    () => daemon.output(),
  );
  const warning = { code: 'live-data-grows', message: expect.stringContaining('the top writer writes to /hoard/') };
  const ready = await daemon.get('/readyz');
  expect([ready.status, JSON.parse(ready.body)]).toMatchObject([200, { ready: true, reasons: [], warnings: [warning] }]);
  expect((await daemon.get('/')).body).toMatch(/live data is filling the quota/i);
  const status = await runInProcess(['status', '--cluster-only', '--endpoints', cluster.endpoints.join(), '--json']);
  expect([status.code, status.json()]).toMatchObject([0, { findings: [{ code: 'live-data-grows', measured: warning.message }] }]);
});

test('a cut names a writer that has deleted its keys again, and not the key that was written most often', async () => {
  await using cluster = await startSingle();
  await churnUntil(cluster.members[0]!, 0.1 * QUOTA, () => '/heartbeat/a');
  await churnUntil(cluster.members[0]!, 0.88 * QUOTA, (write) => `/queue/${write % 4}`);
  await cluster.etcdctl(['del', '--prefix', '/queue/']);
  const notices = [{ code: 'history-cut', message: expect.stringContaining('the top writer writes to /queue/') }];
  expect((await runMaintain(cluster)).json()).toMatchObject({ notices: expect.arrayContaining(notices) });
});

test('while clients write, a compaction scans the keys once, and its result shows at once', async () => {
  await using cluster = await startSingle();
  const member = cluster.members[0]!;
  await churnUntil(member, 0.85 * QUOTA);
  const writer = cluster.writer({ perSecond: 200 });
  const { actions } = (await runMaintain(cluster)).json<{ actions: unknown[] }>();
  await writer.stop();
  expect(actions).toMatchObject([{ action: 'compact' }]);
  expect(await (await fetch(`${member.metrics}/metrics`)).text()).toMatch(
    /^etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count 1$/m,
  );
  expect(await inUseShare(cluster)).toBeGreaterThan(0.6);
});

test('a flood of new keys that is too large to read costs no history, however near NOSPACE is', async () => {
  const quotaBackendBytes = 96 << 20;
  await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes });
  const member = cluster.members[0]!;
  await churnUntil(member, 0.9 * quotaBackendBytes, (write) => `/events/early-${write}`);
  // Each commit leaves free pages, which count for the quota. A busy host commits more often.
  await cluster.etcdctl(['defrag', '--command-timeout=60s']);
  await churnUntil(member, 0.97 * quotaBackendBytes, (write) => `/events/late-${write}`);
  const subject = product({ directory: temporaryDirectory('quota'), cluster });
  const round = await maintain({ cluster: 'main', work: { kind: 'cut' }, elected: true }, subject.context());
  expect(round).toMatchObject({ actions: [], notices: [{ code: 'live-data-grows' }] });
});

test("a single member with free pages near its quota is defragmented, and only its clients' leases count", async () => {
  await using cluster = await startSingle();
  const member = cluster.members[0]!;
  await churnUntil(member, 0.85 * QUOTA);
  await runInProcess(['compact', '--keep', '1', '--yes', '--endpoints', member.endpoint]);
  const grant = async (seconds: number) => (await cluster.etcdctl(['lease', 'grant', String(seconds)])).split(' ')[1]!;
  await Promise.all([grant(900), grant(600)]);
  await cluster.etcdctl(['put', '/etcd-warden/leader/other', 'a daemon', '--lease', await grant(300)]);
  const members = [memberState('m1', { endpoint: member.endpoint })];
  expect(await fetchLeases(cluster.access(), '/etcd-warden', { members }, AbortSignal.timeout(30_000))).toEqual({ shortestTtlMs: 600_000 });
  expect((await runMaintain(cluster)).json()).toMatchObject({ outcome: 'done', actions: [{ action: 'defrag' }] });
});

test.each([
  ['is left to an etcd that keeps 72 hours', ['--auto-compaction-retention=72h'], { actions: [], notices: [] }],
  [
    'is taken over, with a notice, if etcd keeps everything',
    [],
    { actions: [{ action: 'compact' }], notices: [{ code: 'compaction-takeover' }] },
  ],
])('far from the quota, compaction %s', async (_, flags, expected) => {
  await using cluster = await startSingle(flags);
  const writer = cluster.writer({ perSecond: 5_000 });
  await until(async () => (await cluster.revision()) > 1_100n, 'too few revisions');
  await writer.stop();
  const subject = product({ directory: temporaryDirectory('quota'), cluster });
  const runAt = (hours: number) =>
    maintain({ cluster: 'main', work: ROUTINE, elected: false, withoutDaemon: true }, subject.context(offsetClock(hours * 3_600_000)));
  await runAt(0);
  expect(await runAt(120)).toMatchObject(expected);
});
