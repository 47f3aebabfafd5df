// @programs etcd-3.6
/** etcd has started empty, and was backed up. Every etcd here has the same cluster ID. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { run } from '../../support/processes.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const KEYS = 40;
const template = temporaryDirectory('emptied');
const snapshot = join(template, 'good.db');
let [good, emptied] = ['', ''];

beforeAll(async () => {
  const store = join(template, 'store');
  const original = await startPlainEtcd('3.6', join(template, 'original'));
  await original.fill(KEYS);
  await runInProcess(['backup', '--endpoints', original.endpoint, '--to', store]);
  // The backup contains its lock, which would delay the first backup after a restore.
  await original.etcdctl('snapshot', 'save', snapshot);
  await original.stop();
  const empty = await startPlainEtcd('3.6', join(template, 'empty'));
  await runScheduled(empty, store);
  await empty.stop();
  const { backups } = (await runInProcess(['list', '--from', store, '--json'])).json<{ backups: { id: string }[] }>();
  [good = '', emptied = ''] = backups.map(({ id }) => id);
});

async function runScheduled({ endpoint }: PlainEtcd, store: string): Promise<void> {
  const flags = ['--endpoints', endpoint, '--to', store, '--state-dir', temporaryDirectory('state'), '--schedule', '* * * * * *'];
  const { code, stdout } = await runWarden(['run', '--once', ...flags]);
  expect(code, stdout).toBe(14);
}

/** Starts etcd beside a copy of the store. `new` is a second empty start. */
async function startOn(data: 'original' | 'empty' | 'restored' | 'new', ...restoreFlags: string[]) {
  const directory = temporaryDirectory('emptied');
  const [store, dataDir] = [join(directory, 'store'), join(directory, 'data')];
  cpSync(join(template, 'store'), store, { recursive: true });
  if (data === 'restored')
    await run(program('etcdutl', '3.6'), ['snapshot', 'restore', snapshot, '--data-dir', dataDir, ...restoreFlags], {});
  else if (data !== 'new') cpSync(join(template, data), dataDir, { recursive: true });
  const etcd = await startPlainEtcd('3.6', dataDir);
  onTestFinished(() => etcd.stop());
  const offline = (...args: string[]): Promise<CliResult> => runInProcess([...args, '--from', store]);
  return { etcd, store, offline, warden: (...args: string[]) => offline(...args, '--endpoints', etcd.endpoint) };
}

/** Afterwards, no counter is below that of the emptied backup, and no history is left to compare. */
async function writeAndCompact(etcd: PlainEtcd): Promise<void> {
  await etcd.fill(KEYS);
  const { header } = JSON.parse(await etcd.etcdctl('get', 'k1', '-w', 'json'));
  await etcd.etcdctl('compact', String(header.revision), '--physical');
}

function runPrinted(start: string, text: string): Promise<CliResult> {
  const line = new RegExp(`etcd-warden (${start}[^\`\\n]*)`).exec(text)?.[1];
  expect(line, text).toBeDefined();
  return runInProcess(line!.split(' '));
}

function expectNoWayBackToEmptied({ stdout, stderr }: CliResult): void {
  expect(stdout + stderr).not.toMatch(new RegExp(`(recover|restore|go back to backup) ${emptied}`));
}

test.each(['empty', 'restored'] as const)('while etcd is %s, all advice leads with the last good backup', async (data) => {
  const { warden } = await startOn(data);
  for (const command of ['status', 'doctor', 'list']) {
    const result = await warden(command);
    expectNoWayBackToEmptied(result);
    const advice = result.stdout
      .replaceAll(/\s+/g, ' ')
      .match(/etcd-warden (recover \S+|restore \S+|backup --accept-cluster|accept-cluster)/g);
    expect(advice?.[0], result.stdout).toContain(good);
    expect(advice?.find((line) => !line.includes(good))).toBe('etcd-warden backup --accept-cluster');
  }
});

test.each([
  { data: 'restored', isCompacted: false, evidence: 'history moved back' },
  { data: 'restored', isCompacted: true, evidence: 'revision has jumped' },
  { data: 'original', isCompacted: false, evidence: 'is not the same' },
  { data: 'original', isCompacted: true, evidence: 'has the history of backup' },
] as const)(
  'the suggested accept-cluster is refused, and its hint makes the data the latest (%j)',
  async ({ data, isCompacted, evidence }) => {
    const { etcd, warden, offline } = await startOn(data);
    // Without this key, only the counters are left.
    if (data === 'restored' && isCompacted) expect(await etcd.etcdctl('del', '/etcd-warden/identity')).toContain('1');
    if (isCompacted) await writeAndCompact(etcd);
    expect((await warden('accept-cluster', '--dry-run')).code).toBe(14);
    const refusal = await runPrinted('accept-cluster', (await warden('status')).stdout);
    expect(refusal).toMatchObject({ code: 14, stderr: expect.stringContaining(evidence) });
    expect((await offline('get', 'latest', 'k1')).code).toBe(14);

    expect(await runPrinted('backup --accept-cluster', refusal.stderr)).toMatchObject({ code: 0 });
    expect((await offline('get', 'latest', 'k1')).stdout).toContain('v1');
    expect(await warden('status')).toMatchObject({ code: 0 });
  },
);

/** Replaces the empty etcd with a restore, which has another cluster ID. */
async function startOwnRestoreOf(id: string, { isDiskLost = false } = {}) {
  const { etcd, store, offline } = await startOn('empty');
  await etcd.stop();
  const dataDir = join(temporaryDirectory('restored'), 'data');
  const member = ['--member', 'default', '--initial-cluster', 'default=http://localhost:2380'];
  const { stdout } = await offline('restore', id, '--data-dir', dataDir, ...member);
  const token = /--initial-cluster-token=\S+/.exec(stdout)![0];
  if (isDiskLost) rmSync(dataDir, { recursive: true });
  const restored = await startPlainEtcd('3.6', dataDir, [token]);
  onTestFinished(() => restored.stop());
  return { offline, warden: (command: string) => runInProcess([command, '--from', store, '--endpoints', restored.endpoint]) };
}

test('after our own restore, the advice is a backup, and no second restore', async () => {
  const { warden, offline } = await startOwnRestoreOf(good);
  const status = await warden('status');
  for (const { stdout } of [status, await warden('doctor')]) expect(stdout).not.toMatch(/IS GONE|go back|recover |accept-cluster/);
  expect(await runPrinted('backup', status.stdout.split('next: ')[1]!)).toMatchObject({ code: 0 });
  expect((await offline('get', 'latest', 'k1')).stdout).toContain('v1');
  expect((await warden('status')).stdout).not.toMatch(/^problem: |next: /m);
});

test('after a restore of the emptied backup, the advice still leads to the good one', async () => {
  const { warden } = await startOwnRestoreOf(emptied);
  expect((await warden('status')).stdout).toContain(`go back to backup ${good}`);
});

test('a restored member that starts empty with the token of its restore does not count as restored', async () => {
  const { warden } = await startOwnRestoreOf(good, { isDiskLost: true });
  expect((await warden('status')).stdout).toContain(`go back to backup ${good}`);
});

test('a restore that no endpoint serves does not end the advice to go back', async () => {
  const { warden, offline } = await startOn('empty');
  const member = ['--member', 'spare', '--initial-cluster', 'spare=http://127.0.0.9:2380'];
  expect(await offline('restore', good, '--data-dir', join(temporaryDirectory('spare'), 'data'), ...member)).toMatchObject({ code: 0 });
  expect((await warden('status')).stdout).toContain(`go back to backup ${good}`);
});

test('after a second empty start, the refusal leads with the way back', async () => {
  const { warden } = await startOn('new');
  expect(await warden('accept-cluster')).toMatchObject({
    code: 14,
    stderr: expect.stringMatching(`recover ${good}.*Only after .*backup --accept-cluster`),
  });
});

test('once the restored cluster has a scheduled backup, the emptied one is still no way back', async () => {
  const { etcd, store, warden, offline } = await startOn('restored');
  await runScheduled(etcd, store);
  expectNoWayBackToEmptied(await warden('status'));
  expect(await warden('accept-cluster')).toMatchObject({ code: 0 });
  expect((await offline('get', 'latest', 'k1')).stdout).toContain('v1');
});

test.each([false, true])('a cluster that was emptied on purpose is accepted with a warning (refilled: %s)', async (isRefilled) => {
  const { etcd, warden } = await startOn('empty');
  if (isRefilled) await writeAndCompact(etcd);
  const warnings = [expect.stringMatching(`\`latest\` lacks many keys.*recover ${good}`)];
  expect((await warden('accept-cluster', '--dry-run', '--json')).json()).toMatchObject({ accepted: false, warnings });
  expect((await warden('accept-cluster', '--json')).json()).toMatchObject({ accepted: true, warnings });
});

test('a restored cluster that had lost most keys before its backup is accepted', async () => {
  const { etcd, store, warden } = await startOn('restored', '--bump-revision=1000000', '--mark-compacted');
  await etcd.etcdctl('del', 'k', '--prefix');
  await runScheduled(etcd, store);
  const { code, stdout } = await warden('accept-cluster');
  expect({ code, stdout }).toMatchObject({ code: 0, stdout: expect.stringContaining('lacks many keys') });
  // The only lease in the last good backup is that of our own lock.
  expect(stdout).not.toMatch(/leases\s+have\s+expired/);
});

test('without endpoints, the acceptance only warns, and status then leads to a backup of the restored data', async () => {
  const { warden, offline } = await startOn('restored');
  expect(await offline('accept-cluster')).toMatchObject({ code: 0, stdout: expect.stringMatching(/lacks many keys.*no endpoints/s) });
  expectNoWayBackToEmptied(await warden('backup'));
  const status = await warden('status');
  expectNoWayBackToEmptied(status);
  expect(await runPrinted('backup --accept-cluster', status.stdout)).toMatchObject({ code: 0 });
  expect((await offline('get', 'latest', 'k1')).stdout).toContain('v1');
});
