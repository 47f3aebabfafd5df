// @programs etcd-3.6 versitygw
/** The record of runs and its report, with a real etcd and a real S3 server. */
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PutObjectCommand, PutObjectLockConfigurationCommand } from '@aws-sdk/client-s3';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RunReport } from '../../../src/runs/report.ts';
import { DAY_MS } from '../../../src/util/units.ts';
import { program } from '../../../tools/programs.ts';
import { batchOf, sampleRun } from '../../support/backups/runs.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC } from '../../support/backups/signing-keys.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { freePorts, until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { type Gateway, startGateway } from '../../support/stores/s3-gateway.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

let etcd: Cluster;
let gateway: Gateway;
beforeAll(async () => {
  [etcd, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway({ versioning: true })]);
  await gateway.createBucket('etcd');
  await etcd.etcdctl(['put', '/app/private-key', 'private-value']);
});
afterAll(() => Promise.all([etcd?.stop(), gateway?.stop()]));

const DENIED = { status: 403, code: 'AccessDenied' };

function bucket(prefix: string, more: object = {}): object {
  const { endpoint, accessKey: accessKeyId, secretKey: secretAccessKey } = gateway;
  return { type: 's3', bucket: 'etcd', prefix, endpoint, accessKeyId, secretAccessKey, retries: 1, ...more };
}

/** Each host has its own state directory. */
function host(stores: object, options: object = {}) {
  const directory = temporaryDirectory('report');
  const path = join(directory, 'config.json');
  const config = { clusters: { main: { endpoints: etcd.endpoints, ...options } }, stores, stateDir: join(directory, 'state') };
  writeFileSync(path, JSON.stringify(config), { mode: 0o600 });
  const run = (...args: string[]) => runInProcess([...args, '--config', path]);
  return {
    config,
    run,
    report: async (since = '90d') => (await run('report', '--since', since, '--json')).json<RunReport>(),
    text: async () => (await run('report')).stdout.replaceAll(/\s+/g, ' '),
  };
}

function newDisk(): { type: 'local'; path: string } {
  return { type: 'local', path: join(temporaryDirectory('report'), 'store') };
}

async function deadEndpoints(): Promise<object> {
  return { endpoints: [`http://127.0.0.1:${(await freePorts(1))[0]}`], dialTimeout: '1s' };
}

const outcomesOf = ({ runs }: RunReport): string[] => runs.map((run) => `${run.kind} ${'outcome' in run ? run.outcome : ''}`.trim());
const daysAgo = (days: number): string => new Date(Date.now() - days * DAY_MS).toISOString();
const oldRun = (days: number) => sampleRun(daysAgo(days), { by: 'command', schedule: undefined, slot: undefined });

function plant(root: string, { key, body }: ReturnType<typeof batchOf>): void {
  mkdirSync(dirname(join(root, key)), { recursive: true });
  writeFileSync(join(root, key), body);
}

test('an empty store does not count as a time without gaps', async () => {
  const mistyped = host({ offsite: bucket('mistyped') });
  expect(await mistyped.text()).toMatch(/^main: unknown: these stores show no run .* gaps unknown/);
  expect((await mistyped.run('report', '--strict')).code).toBe(1);
});

test('a new host reports the backups, verifications and drills of several hosts, after the backups are pruned', async () => {
  const stores = { offsite: bucket('hosts') };
  const [first, second] = [host(stores, { retention: { keepLast: 1 } }), host(stores)];
  const { id } = (await first.run('backup', '--json')).json<{ id: string }>();
  await second.run('verify', 'latest');
  await second.run('drill', '--etcd', program('etcd', '3.6'), '--shared-disk');
  await host(stores, await deadEndpoints()).run('backup');
  await second.run('run', '--once');
  await first.run('backup', '--prune');
  const listed = (await first.run('list', '--json')).json();
  expect(listed).toMatchObject({ backups: [{}], oddities: [] });

  const auditor = host(stores);
  const report = await auditor.report();
  expect(outcomesOf(report).filter((outcome) => outcome.startsWith('backup'))).toEqual(
    ['complete', 'failed', 'complete', 'complete'].map((outcome) => `backup ${outcome}`),
  );
  expect(report.runs).toContainEqual(expect.objectContaining({ kind: 'verify', backup: id, store: 'offsite', outcome: 'ok' }));
  expect(report.runs).toContainEqual(expect.objectContaining({ kind: 'drill', backup: id, outcome: 'ok', recoveryMs: expect.any(Number) }));
  expect(report.gaps).toContainEqual(expect.objectContaining({ failedRuns: 1, causes: ['unreachable'] }));
  expect(await auditor.text()).toMatch(
    /slots not counted.* backups 3 stored, 1 failed attempt .*1 failed run \(unreachable\).*the record begins/,
  );

  const stored = globSync(join(gateway.root, 'etcd/hosts/_runs/**/*.json')).map((path) => readFileSync(path, 'utf8'));
  expect(stored).toHaveLength(report.runs.length);
  for (const secret of ['private', gateway.secretKey, '127.0.0.1']) expect(stored.join()).not.toContain(secret);
});

test('a store that was away gets its runs later, and meanwhile costs only itself', async () => {
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const [disk, offsite] = [newDisk(), bucket('away', { endpoint: proxy.url })];
  const both = host({ disk, offsite });
  await both.run('backup');
  for (const verb of ['List', 'PutObject'] as const) proxy.fail({ verb, times: Infinity, action: DENIED });
  expect((await both.run('backup')).code).toBe(3);
  expect((await both.run('backup', '--to', 'offsite')).code).toBe(1);
  expect(await both.text()).toMatch(/backups 2 stored.*warning: store offsite could not be read/);
  proxy.clear();
  await both.run('backup');

  const report = await host({ offsite }).report();
  expect(outcomesOf(report)).toEqual(['backup complete', 'backup partial', 'backup failed', 'backup complete']);
  expect(report.stores).toMatchObject([
    { store: 'disk', backups: 3 },
    { store: 'offsite', backups: 2 },
  ]);
  expect(globSync(join(both.config.stateDir, 'runs/*'))).toEqual([]);

  await both.run('copy', '--missing');
  for (const stores of [{ disk }, { offsite }])
    expect((await host(stores).report()).stores).toMatchObject([{ backups: 3 }, { backups: 3 }]);
});

test('a record that hangs does not fail or hold up a backup, and a failed run creates no store', async () => {
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const { run, report } = host({ offsite: bucket('hung', { endpoint: proxy.url }) });
  proxy.fail({ verb: 'PutObject', path: '_runs', times: Infinity, action: 'stall' });
  expect(await run('backup', '--quiet')).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('warning: cannot add this run to the record of runs in store offsite'),
  });
  proxy.clear();
  await run('backup');
  expect(outcomesOf(await report())).toEqual(['backup complete', 'backup complete']);

  const disk = newDisk();
  await host({ disk }, await deadEndpoints()).run('backup');
  expect(existsSync(disk.path)).toBe(false);
});

test('the slots during which the daemon was down are missed, and its page shows days whose backups are gone', async () => {
  const disk = newDisk();
  const { config, report } = host({ disk }, { backup: { schedule: '*/3 * * * * *', jitter: '0s' }, maintenance: { enabled: false } });
  plant(disk.path, batchOf('main', oldRun(30)));
  const countRuns = async (): Promise<number> =>
    (await report()).runs.filter((run) => run.kind === 'backup' && run.by === 'schedule').length;
  {
    await using daemon = await startDaemon(config);
    await until(async () => (await countRuns()) > 0, 'a scheduled backup', { timeoutMs: 60_000 });
    await until(async () => /[23] of the last 90 days have a backup/.test((await daemon.get('/')).body), 'the timeline', {
      timeoutMs: 60_000,
    });
    await daemon.stop();
  }
  const before = await countRuns();
  const missed = (await report()).slots!.missed + 2;
  await until(async () => (await report()).slots!.missed >= missed, 'two missed slots');
  await using _ = await startDaemon(config);
  await until(async () => (await countRuns()) > before, 'a backup after the restart', { timeoutMs: 60_000 });
  const { slots, gaps } = await report();
  expect(slots!.missed).toBeGreaterThanOrEqual(missed);
  expect(gaps.filter(({ ongoing, missedSlots, causes }) => !ongoing && missedSlots >= 2 && causes.includes('stopped'))).not.toEqual([]);
});

test('a timer has slots only with a schedule that the user has set', async () => {
  const { run, report } = host({ disk: newDisk() }, { backup: { schedule: '0 3 * * *', timeZone: 'Asia/Tokyo' } });
  await run('backup');
  expect(await report()).toMatchObject({
    slots: { due: 1, taken: 1 },
    runs: [{ by: 'command', slot: expect.stringContaining('T18:00:00') }],
  });
  expect(await run('report', '--strict')).toMatchObject({ code: 0, stdout: expect.stringMatching(/^main: met: .*since the first run at/) });
});

test('the time before the record comes from the backups that exist, and the report says so', async () => {
  const disk = newDisk();
  const { run, report, text } = host({ disk });
  const { id } = (await run('backup', '--json')).json<{ id: string }>();
  await run('verify', 'latest');
  rmSync(join(disk.path, '_runs'), { recursive: true });
  await run('backup');
  expect(await report()).toMatchObject({ unrecordedBackups: [id], earlierChecks: [{ kind: 'verify', backup: id }] });
  expect(await text()).toMatch(/backups 2 stored .* note: the record begins on .* uses the 1 backup that still exists/);
});

test('under signing, the report names the entries that are not signed', async () => {
  const disk = newDisk();
  const keyFile = join(dirname(disk.path), 'key');
  writeFileSync(keyFile, OPENSSH_KEY, { mode: 0o600 });
  const forged = oldRun(3);
  plant(disk.path, batchOf('main', forged));
  await host({ disk }, { signing: { keyFile, trusted: [OPENSSH_PUBLIC] } }).run('backup');
  expect(globSync(join(disk.path, '_runs/main/days/*'))).toHaveLength(1);

  const auditor = host({ disk }, { signing: { trusted: [OPENSSH_PUBLIC] } });
  expect((await auditor.report()).runs.map(({ signed }) => signed)).toEqual([false, true]);
  expect(await auditor.text()).toContain(`1 entry has no trusted signature (backup ${forged.id})`);
});

test('expired days are removed, but not under appendOnly or Object Lock, and list never reads the record', async () => {
  await gateway.createBucket('locked', { objectLock: true });
  const ObjectLockConfiguration = { ObjectLockEnabled: 'Enabled', Rule: { DefaultRetention: { Mode: 'GOVERNANCE', Days: 1 } } } as const;
  await gateway.client.send(new PutObjectLockConfigurationCommand({ Bucket: 'locked', ObjectLockConfiguration }));
  await using proxy = await startS3FaultProxy(gateway.endpoint);
  const cases = [
    { Bucket: 'etcd', prefix: 'expiring', appendOnly: false, runs: 5 },
    { Bucket: 'etcd', prefix: 'append-only', appendOnly: true, runs: 7 },
    { Bucket: 'locked', prefix: 'locked', appendOnly: false, runs: 7 },
  ];
  for (const { Bucket, prefix, appendOnly, runs } of cases) {
    for (const { key, body } of [21, 16, 12, 7, 3].map((days) => batchOf('main', oldRun(days))))
      await gateway.client.send(new PutObjectCommand({ Bucket, Key: `${prefix}/${key}`, Body: body }));
    const { run, report } = host(
      { offsite: bucket(prefix, { bucket: Bucket, endpoint: proxy.url, appendOnly }) },
      { runs: { keep: '10d' } },
    );
    for (const _ of ['bundles', 'expires']) expect((await run('backup')).code).toBe(0);
    expect([prefix, (await report()).runs.length]).toEqual([prefix, runs]);

    const before = proxy.requests.length;
    await run('list');
    expect(proxy.requests.slice(before).filter(({ path }) => path.includes('_runs'))).toEqual([]);
  }
  expect(proxy.requests.filter(({ verb, path }) => verb === 'Delete' && path.includes('append-only'))).toEqual([]);
});

test('without a configuration file, only a call with a retention rule expires the record', async () => {
  const disk = newDisk();
  const { config, report } = host({ disk }, { runs: { keep: '7y' } });
  const adHoc = ['--cluster', 'main', '--endpoints', etcd.endpoints.join(','), '--state-dir', config.stateDir];
  const hasOldRun = async (): Promise<boolean> => (await report('2y')).runs.some(({ time }) => time < daysAgo(499));
  expect((await runInProcess(['backup', '--to', disk.path, ...adHoc])).code).toBe(0);
  for (let days = 500; days > 0; days -= 5) plant(disk.path, batchOf('main', oldRun(days)));

  for (const _ of ['bundles', 'would expire']) expect((await runInProcess(['prune', '--from', disk.path, ...adHoc])).code).toBe(0);
  expect((await runInProcess(['backup', '--to', disk.path, ...adHoc])).code).toBe(0);
  expect(await hasOldRun()).toBe(true);
  expect((await runInProcess(['prune', '--from', disk.path, '--keep-last', '5', ...adHoc])).code).toBe(0);
  expect(await hasOldRun()).toBe(false);
});

test('without --cluster, the report covers all clusters', async () => {
  const { config } = host({ disk: newDisk() });
  const path = join(dirname(config.stateDir), 'two.json');
  writeFileSync(path, JSON.stringify({ ...config, clusters: { ...config.clusters, idle: await deadEndpoints() } }));
  await runInProcess(['backup', '--cluster', 'main', '--config', path]);
  const { clusters } = (await runInProcess(['report', '--json', '--config', path])).json<{ clusters: RunReport[] }>();
  expect(Object.fromEntries(clusters.map(({ cluster, runs }) => [cluster, runs.length]))).toEqual({ main: 1, idle: 0 });
});

test('a report starts with a verdict for each cluster, which --strict follows, and stays the same with --until', async () => {
  const disk = newDisk();
  const { config } = host({ disk });
  const path = join(dirname(config.stateDir), 'three.json');
  const { main } = config.clusters;
  const clusters = { main, late: await deadEndpoints(), idle: await deadEndpoints() };
  writeFileSync(path, JSON.stringify({ ...config, clusters }));
  const hourOf = (hour: number) => sampleRun(`2026-03-31T${hour}:00Z`);
  for (const hour of [18, 19, 20, 21, 22, 23]) plant(disk.path, batchOf('main', hourOf(hour)));
  for (const hour of [18, 23]) plant(disk.path, batchOf('late', hourOf(hour)));
  for (const [level, recoveryMs] of [
    ['started', 9_000],
    ['offline', 60_000],
  ] as const) {
    const { id, time, host: name } = hourOf(level === 'started' ? 20 : 19);
    const drill = {
      kind: 'drill',
      id: id.replace('rrrrrr', 'dddddd'),
      time,
      host: name,
      store: 'disk',
      outcome: 'ok',
      level,
      recoveryMs,
    } as const;
    plant(disk.path, batchOf('main', drill));
  }
  const run = (...args: string[]) => runInProcess(['report', '--since', '7h', '--until', '2026-04-01', '--config', path, ...args]);

  const { code, stdout } = await run();
  expect([code, ...stdout.split('\n').slice(1, 4)]).toEqual([
    0,
    expect.stringMatching(/^late +not met +longest time without a backup 5h, backup.maxAge 2h15m; 4 missed slots$/),
    expect.stringMatching(/^idle +unknown +these stores show no run/),
    expect.stringMatching(/^main +met +longest time without a backup 1h, backup.maxAge 2h15m$/),
  ]);
  expect(stdout).toMatch(/drills +1 ok, 1 offline \(no etcd was started\); the slowest restore took 9.0s/);
  expect(stdout).toMatch(/9.0s +ok \(etcd started on the restored data\)/);
  for (const [args, exitCode] of [
    [[], 15],
    [['--cluster', 'main'], 0],
    [['--cluster', 'idle'], 1],
  ] as const)
    expect([args, (await run('--strict', ...args)).code]).toEqual([args, exitCode]);

  const period = ['--since', '6h', '--until', '2026-04-01', '--state-dir', config.stateDir];
  expect((await runInProcess(['report', '--from', disk.path, '--cluster', 'late', '--max-age', '6h', '--strict', ...period])).code).toBe(0);

  writeFileSync(path, JSON.stringify({ ...config, clusters: { ...clusters, main: { ...main, backup: { schedule: '0 3 * * *' } } } }));
  expect((await runInProcess(['backup', '--cluster', 'main', '--config', path])).code).toBe(0);
  expect((await run()).stdout).toBe(stdout);
});

test('a schedule that is set later does not judge the runs of a period that has ended', async () => {
  const disk = newDisk();
  for (const days of [5, 4, 3, 2, 1]) plant(disk.path, batchOf('main', oldRun(days)));
  const { run } = host({ disk }, { backup: { schedule: '0 * * * *' } });
  expect((await run('report', '--since', '2d', '--until', '2d', '--json')).json()).toMatchObject({
    verdict: 'unknown',
    doubts: ['no-limit'],
  });
});

test('the overviews warn of a daemon that has stopped, but not of backups that a timer takes', async () => {
  const { config } = host({ disk: newDisk() }, { drill: { schedule: 'off' } });
  const { main } = config.clusters;
  const [served, timed] = [
    { ...main, keyPrefix: '/served/' },
    { ...main, keyPrefix: '/timed/' },
  ];
  {
    await using daemon = await startDaemon({ ...config, clusters: { served } });
    await until(async () => (await daemon.get('/readyz')).status === 200, 'the first backup', { timeoutMs: 60_000 });
    await daemon.stop();
  }
  const path = join(dirname(config.stateDir), 'two.json');
  writeFileSync(path, JSON.stringify({ ...config, clusters: { served, timed } }));
  await runInProcess(['run', '--once', '--cluster', 'timed', '--config', path]);
  const status = await runInProcess(['status', '--config', path]);
  expect([status.code, status.stdout]).toEqual([0, expect.stringMatching(/\nserved +warn +no daemon is active.*\ntimed +ok /)]);
  const { stdout } = await runInProcess(['doctor', '--config', path]);
  expect([/^served .*no daemon is active/m.test(stdout), /^timed .*no daemon is active/m.test(stdout)]).toEqual([true, false]);
});

test('the report lists a restore that its store knows of', async () => {
  const { run, report, text } = host({ disk: newDisk() });
  const { id } = (await run('backup', '--json')).json<{ id: string }>();
  const member = ['--name', 'm1', '--initial-cluster', 'm1=http://127.0.0.1:1', '--initial-advertise-peer-urls', 'http://127.0.0.1:1'];
  expect(await run('restore', id, '--data-dir', join(temporaryDirectory('report'), 'restored'), ...member)).toMatchObject({ code: 0 });
  expect((await report()).restores).toMatchObject([{ kind: 'restore', source: id }]);
  expect(await text()).toMatch(new RegExp(`NEW CLUSTER restore .* ${id}`));
});

test('a period that ends before it starts is refused', async () => {
  const { code, stderr } = await host({ disk: newDisk() }).run('report', '--since', '2026-04-01', '--until', '2026-04-01');
  expect([code, stderr]).toEqual([2, expect.stringContaining('is not before --until')]);
});

test.each(['soon', '3m', '2999-01-01'])('--since %s is refused with its reason', async (since) => {
  const { code, stderr } = await host({ disk: newDisk() }).run('report', '--since', since);
  expect([code, stderr]).toEqual([2, expect.stringMatching(/must be a period|minutes or months|in the future/)]);
});
