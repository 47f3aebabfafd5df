// @programs etcd-3.6
/** `run --once` against a real cluster. Each run starts with an empty state directory, as the pod of a CronJob does. */
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { type Cluster, STABLE_LEADER, startCluster } from '../../support/etcd/cluster.ts';
import { documentedFields, isUndocumented, pathsOf } from '../../support/json-docs.ts';
import {
  clearMaintenanceRecord,
  type DefragWatch,
  exhaustByHistory,
  expectHealthy,
  expectSafeDefrags,
  makeGarbage,
  watchDefrags,
} from '../../support/maintenance/maintenance.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { freePorts, until } from '../../support/processes.ts';
import { runWarden, startWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

const MAINTENANCE = { settle: '0s', freeShare: '40%', minFree: '4MiB', minGain: '256KiB', emergencyKeepRevisions: 5 };
const JSON_FIELDS = documentedFields(readFileSync(new URL('../../../docs/reference/json.md', import.meta.url), 'utf8')).get('run')!;
const S3_KEYS = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy', AWS_EC2_METADATA_DISABLED: 'true' };

let cluster: Cluster;
let defrags: DefragWatch;
let root: string;
let directory: string;
let receiver: Awaited<ReturnType<typeof startReceiver>>;

beforeAll(async () => {
  root = temporaryDirectory('once');
  receiver = await startReceiver();
  cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 24 << 20, proxies: true, flags: STABLE_LEADER });
  defrags = watchDefrags(cluster);
});
afterAll(async () => {
  await cluster?.stop();
  await receiver.close();
  removeDirectory(root);
});
beforeEach(async () => {
  directory = mkdtempSync(join(root, 'test-'));
  receiver.heard.length = 0;
  defrags.calls.length = 0;
  await clearMaintenanceRecord(cluster);
  await cluster.etcdctl(['del', '/etcd-warden/notified/', '--prefix']);
});

interface Setup {
  readonly main?: object;
  readonly others?: object;
  readonly stores?: object;
  readonly args?: readonly string[];
}

const local = (name: string): object => ({ type: 'local', path: join(directory, name) });

function start({ main, others, stores = { disk: local('disk') }, args = [] }: Setup) {
  const pod = mkdtempSync(join(directory, 'pod-'));
  const config = join(pod, 'config.yaml');
  const messageFile = join(pod, 'message');
  const heartbeatUrlFile = join(pod, 'heartbeat');
  const webhookUrlFile = join(pod, 'webhook');
  writeFileSync(heartbeatUrlFile, `${receiver.url}/heartbeat`, { mode: 0o600 });
  writeFileSync(webhookUrlFile, `${receiver.url}/webhook`, { mode: 0o600 });
  const usual = { endpoints: cluster.endpoints, backup: { heartbeatUrlFile }, maintenance: MAINTENANCE, verify: { schedule: 'off' } };
  const clusters = { main: { ...usual, ...main }, ...others };
  writeFileSync(config, JSON.stringify({ stateDir: join(pod, 'state'), notify: { webhookUrlFile }, clusters, stores }));
  const running = startWarden(['run', '--once', '--json', '--config', config, '--termination-message', messageFile, ...args], {
    env: S3_KEYS,
  });
  return { running, readMessage: () => (existsSync(messageFile) ? readFileSync(messageFile, 'utf8') : undefined) };
}

/** @returns the outcome of each part of `main`, and the termination message */
async function runOnce(exitCode: number, setup: Setup = {}): Promise<Record<string, string | undefined>> {
  const { running, readMessage } = start(setup);
  const result = await running.done;
  expect(result.code, result.stderr + result.stdout).toBe(exitCode);
  // A single run has no daemon that could do anything later.
  expect(result.stderr + result.stdout + JSON.stringify(receiver.heard)).not.toMatch(/the daemon (will|retries|then|copies|is taking)/i);
  expect(pathsOf(result.json()).filter((path) => isUndocumented(path, JSON_FIELDS))).toEqual([]);
  const { clusters } = result.json<{ clusters: { parts: { part: string; outcome: string }[] }[] }>();
  return { ...Object.fromEntries(clusters[0]!.parts.map(({ part, outcome }) => [part, outcome])), message: readMessage() };
}

function backupsOn(store: string): string[] {
  return readdirSync(join(directory, store, 'main')).filter((name) => name.endsWith('.db.zst'));
}

const countHeartbeats = (): number => receiver.heard.filter(({ path }) => path === '/heartbeat').length;

function notices(): string[] {
  const bodies = receiver.heard.filter(({ path }) => path === '/webhook').map(({ body }) => body);
  const all = bodies.flatMap((body) => (JSON.parse(body) as { notices: { status: string; code: string }[] }).notices);
  return all.map(({ status, code }) => `${status} ${code}`);
}

describe('backups', () => {
  test('each run takes one and prunes, and only the first verifies', async () => {
    const main = { retention: { keepLast: 1 }, verify: { schedule: DISTANT_SCHEDULE } };
    expect(await runOnce(0, { main })).toMatchObject({ backup: 'done', verification: 'done', maintenance: 'nothing', message: undefined });
    const first = backupsOn('disk');

    expect(await runOnce(0, { main: { ...main, retention: { keepLast: 2 } } })).toMatchObject({ backup: 'done', verification: 'nothing' });
    expect(await runOnce(0, { main })).toMatchObject({ backup: 'done', retention: 'done' });
    expect(backupsOn('disk')).toHaveLength(1);
    expect(backupsOn('disk')).not.toEqual(first);
    expect(countHeartbeats()).toBe(3);
    expect(notices()).toEqual([]);
  });

  test('a store that was down gets its copy from the next run, which resolves the notifications', async () => {
    const stores = { disk: local('disk'), second: local('second') };
    writeFileSync(join(directory, 'second'), 'not a directory');
    const { message } = await runOnce(3, { stores });
    expect(message).toMatch(/^main: backup failed: backup \S+ is not on store second/);
    expect(countHeartbeats()).toBe(0);
    const firing = notices();
    expect(firing).toContain('firing backup-failed');

    rmSync(join(directory, 'second'));
    expect(await runOnce(0, { stores })).toMatchObject({ backup: 'done', copies: 'done' });
    expect(backupsOn('second')).toEqual(backupsOn('disk'));
    expect(notices()).toEqual([...firing, ...firing.map((notice) => notice.replace('firing', 'resolved'))]);
  });

  test.each([
    ['one of two stores', 3],
    ['the only store', 1],
  ])('if %s hangs, only the backup spends its retries on it', async (_, exitCode) => {
    const hung = await startReceiver(() => undefined);
    onTestFinished(() => hung.close());
    const offsite = { type: 's3', bucket: 'backups', endpoint: hung.url, requestTimeout: '100ms', retries: 1 };
    const stores = exitCode === 3 ? { offsite, disk: local('disk') } : { offsite };
    const { code, stderr } = await start({ stores, args: ['--log-level=debug'] }).running.done;
    expect(code, stderr).toBe(exitCode);
    const retries = stderr.split('\n').filter((line) => line.includes('store request failed; retrying'));
    expect(new Set(retries.map((line) => (JSON.parse(line) as { job: string }).job))).toEqual(new Set(['backup']));
  });

  test('a cluster that is down is reported, its stored backup is still verified, and other clusters get their backup', async () => {
    await runOnce(0);
    const path = join(directory, 'disk/main', backupsOn('disk')[0]!);
    writeFileSync(path, readFileSync(path).fill(7, 100, 120));
    const [port] = await freePorts(1);
    const main = { endpoints: [`http://127.0.0.1:${port}`], verify: { schedule: DISTANT_SCHEDULE } };
    const others = { other: { endpoints: cluster.endpoints } };
    expect(await runOnce(1, { main, others })).toMatchObject({ backup: 'failed', maintenance: 'failed', verification: 'failed' });
    expect(notices()).toEqual(expect.arrayContaining(['firing backup-failed', 'firing verification-failed']));
    expect(readdirSync(join(directory, 'disk/other'))).toContainEqual(expect.stringMatching(/\.db\.zst$/));
  });

  test('the metrics file shows lost data until the cluster is accepted', async () => {
    await cluster.etcdctl(['put', '/app/order', '1']);
    const empty = await startCluster({ minor: '3.6', members: 1 });
    onTestFinished(() => empty.stop());
    const metrics = join(directory, 'warden.prom');
    const problemsAfter = async (command: string, { endpoints }: Cluster): Promise<string[]> => {
      const flags = ['--endpoints', endpoints.join(), '--to', join(directory, 'disk'), '--metrics-file', metrics];
      await runWarden([...command.split(' '), ...flags]);
      const series = readFileSync(metrics, 'utf8').matchAll(/^etcd_warden_(?:finding|run_failed)\{.*code="([\w-]+)"/gm);
      return Array.from(series, ([, code]) => code!);
    };
    expect(await problemsAfter('run --once', cluster)).toEqual([]);
    expect(await problemsAfter('backup', empty)).toEqual(['backup-failed', 'generation-unaccepted', 'writes-left-behind']);
    rmSync(metrics);
    expect(await problemsAfter('run --once', empty)).toEqual(['generation-unaccepted', 'writes-left-behind']);
    const flags = ['--endpoints', empty.endpoints.join(), '--from', join(directory, 'disk'), '--reason', 'emptied-on-purpose'];
    expect(await runWarden(['accept-cluster', ...flags])).toMatchObject({ code: 0 });
    expect(await problemsAfter('run --once', empty)).toEqual([]);
  });

  test('an unwritten metrics file fails the run without a retry, and costs neither the backup nor the heartbeat', async () => {
    const metrics = join(directory, 'missing/warden.prom');
    const { backup, message } = await runOnce(19, { args: ['--metrics-file', metrics] });
    expect(backup).toBe('done');
    expect(message).toContain(`cannot write the metrics to ${metrics}`);
    expect(countHeartbeats()).toBe(1);
  });

  test('flags alone are enough, and an option that needs the daemon is named', async () => {
    const metrics = join(directory, 'warden.prom');
    const flags = ['--endpoints', cluster.endpoints.join(), '--to', join(directory, 'disk'), '--metrics-file', metrics];
    const { code, stdout, stderr } = await runWarden(['run', '--once', ...flags, '--schedule=off', '--jitter=1m']);
    expect(code, stderr).toBe(0);
    expect(stdout).toMatch(/^cluster default: done\n +backup:? +done: /);
    expect(stderr).toContain('"options":["clusters.default.backup.jitter"]');
    expect(readFileSync(metrics, 'utf8')).toContain('etcd_warden_backup_last_success_timestamp_seconds{cluster="default"');
  });
});

describe('maintenance', () => {
  test('a refusal costs no backup and is notified once, and a later run defragments one member at a time', async () => {
    await makeGarbage(cluster);
    const main = { maintenance: { ...MAINTENANCE, maxFreeze: '1ms' } };
    const { message } = await runOnce(16, { main });
    expect(message).toMatch(/^main: maintenance refused: .*\(freeze-too-long\).*\nmain: backup done: /s);
    expect(backupsOn('disk')).toHaveLength(1);
    expect(countHeartbeats()).toBe(1);
    await runOnce(16, { main });
    expect(notices()).toEqual(['firing maintenance-refused']);

    expect(await runOnce(0, { main: { maintenance: { ...MAINTENANCE, enabled: false } } })).toMatchObject({ maintenance: 'off' });
    expect(defrags.calls).toEqual([]);

    expect(await runOnce(0, { main: { backup: { enabled: false } }, stores: {} })).toMatchObject({ backup: 'off', maintenance: 'done' });
    expect(defrags.calls).toHaveLength(3);
    expectSafeDefrags(defrags);
  });

  test('NOSPACE is cleared while the only store hangs, and SIGTERM then stops the run', async () => {
    const hung = await startReceiver(() => undefined);
    onTestFinished(() => hung.close());
    await exhaustByHistory(cluster);
    const { running, readMessage } = start({ stores: { offsite: { type: 's3', bucket: 'backups', endpoint: hung.url } } });
    await until(async () => (await cluster.alarms()).length === 0, running.stderr);
    running.kill('SIGTERM');
    expect(await running.done).toMatchObject({ code: 130 });
    expect(readMessage()).toContain('stopped by SIGTERM');
    await expectHealthy(cluster);
  });

  test('with a member down, one run takes the backup that NOSPACE recovery needs, and then recovers', async () => {
    // A proxy would accept connections for the dead member.
    await using direct = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 16 << 20, flags: STABLE_LEADER });
    await exhaustByHistory(direct);
    const [follower] = await direct.followers();
    await follower!.kill();
    expect(await runOnce(0, { main: { endpoints: direct.endpoints } })).toMatchObject({ backup: 'done', maintenance: 'done' });
    expect(backupsOn('disk')).toHaveLength(1);
    expect(await direct.alarms()).toEqual([]);
  });
});
