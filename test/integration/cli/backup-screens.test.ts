// @programs etcd-3.6
/** Keeps the screens of `backup`, `get --put-prefix` and `restore` in test/screens. Each test continues the one before. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { expectScreen, type Replacement, type Screen, screenOf } from '../../support/screens.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let cluster: Cluster;
/** When the newest backup is on both stores, and has no Kubernetes objects. */
let pointInTime: string;
const at = (name: string): string => join(directory, name);
const environment = (): Record<string, string> => ({ ETCD_WARDEN_CONFIG: at('config.yaml') });

beforeAll(async () => {
  directory = temporaryDirectory('screens');
  cluster = await startCluster({ minor: '3.6', members: 1 });
  // The stores are on the disk of this directory on every host.
  mkdirSync(at('etcd'));
  const clusters = { main: { endpoints: cluster.endpoints, dataDir: at('etcd'), retention: { keepWithin: '2d' } } };
  const stores = { disk: { type: 'local', path: at('backups') }, nas: { type: 'local', path: at('nas') } };
  writeFileSync(at('config.yaml'), JSON.stringify({ stateDir: at('state'), clusters, stores }));
  for (const key of ['/app/a', '/app/b']) await cluster.etcdctl(['put', key, 'blue']);
});
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

const VOLATILE: readonly Replacement[] = [
  [/\brevision\s+\d+/g, 'revision 12'],
  [/\bfrom\s+\d+\s+to\s+\d+/g, 'from 11 to 12'],
  [/\bbumped\s+to\s+\d+/g, 'bumped to 1000000012'],
  [/\brestore-[0-9a-f]{24}\b/g, 'restore-d77adcc436d563a66cd2a107'],
  [/\b\d{8}T\d{6}Z\b/g, '20270101T060000Z'],
];

/** A busy host would print progress. */
const run = (line: string): Promise<Screen> => screenOf([...line.split(' '), '--quiet'], environment());

async function expectRun(line: string, name: string, { code, lines }: { code: number; lines: number }): Promise<void> {
  const screen = await run(line);
  expect(screen.code, screen.text).toBe(code);
  await expectScreen(name, screen.text, { lines, replace: VOLATILE });
}

test('a first backup explains a lasting warning, and the next one gives it a line', async () => {
  await expectRun('backup', 'backup-first', { code: 0, lines: 13 });
  await expectRun('backup', 'backup-healthy', { code: 0, lines: 7 });
});

test('JSON has a repeated warning in full', async () => {
  const result = await runInProcess(['backup', '--json'], { env: environment() });
  expect(result.json()).toMatchObject({ warnings: [{ code: 'shared-device', message: expect.stringContaining(at('etcd')) }] });
});

test('a warning about the flags follows the result, and follows an error', async () => {
  expect((await run('backup --label a --label b')).text).toMatch(/^backup [^]*\nwarning: --label/);
  expect((await run(`restore ${at('none.db')} --data-dir a --data-dir b`)).text).toMatch(/^error: [^]*\nwarning: --data-dir/);
});

test('a put of a prefix says which keys stay', async () => {
  for (const key of ['/app/a', '/app/c']) await cluster.etcdctl(['put', key, 'red']);
  const { text } = await run('get latest /app/ --put-prefix --dry-run');
  await expectScreen('get-put-prefix', text, { lines: 6, replace: [[/(?<= B +)\d+/g, '12']] });
});

test('a backup with a store away names the store', async () => {
  pointInTime = new Date().toISOString();
  renameSync(at('nas'), at('unmounted'));
  await expectRun('backup', 'backup-store-away', { code: 3, lines: 16 });
  renameSync(at('unmounted'), at('nas'));
});

test('a first backup of Kubernetes says what it lacks', async () => {
  for (const key of ['namespaces/default', 'namespaces/kube-system']) await cluster.etcdctl(['put', `/registry/${key}`, 'x']);
  await expectRun('backup', 'backup-first-of-kubernetes', { code: 0, lines: 10 });
});

test('a backup under NOSPACE has one warning for the alarm, with the next step', async () => {
  await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
  await expectRun('backup', 'backup-nospace', { code: 0, lines: 11 });
});

test('a backup of a stopped etcd says to start it', async () => {
  await cluster.members[0]!.kill();
  await expectRun('backup', 'backup-etcd-stopped', { code: 1, lines: 4 });
});

test('a restore leads with its result, and has its notes before its steps', async () => {
  vi.stubEnv('TZ', 'UTC');
  await expectRun(`restore --at ${pointInTime} --platform plain --data-dir ${at('restored')}`, 'restore', { code: 0, lines: 20 });
});

test('a restore that replaces data shows its notes before the prompt', async () => {
  const args = ['restore', '--at', pointInTime, '--data-dir', cluster.members[0]!.dataDir, '--replace'];
  const { code, stderr } = await runInProcess(args, { env: environment(), ask: async () => false });
  expect([code, stderr]).toEqual([14, expect.stringMatching(/^lost [^]*^note: [^]*^error: not confirmed/m)]);
});
