import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { fakeProcess } from '../../../test/support/fake-proc.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { listInstances } from '../instances/list.ts';
import type { Launch } from '../instances/types.ts';
import { settingOf } from '../settings.ts';
import { captureInstances, RECORD_FILE, renderRecord } from './record.ts';
import { observeInstances } from './observe.ts';

const RETENTION = 'auto-compaction-retention';
const PRIVATE = ['NAME=m1', 'DATA_DIR=/data', 'WAL_DIR=/wal', 'AUTO_COMPACTION_RETENTION=168h', 'INITIAL_CLUSTER_TOKEN=hush'];
const { signal } = new AbortController();

let root: string;
beforeEach(async () => {
  root = temporaryDirectory('record');
  fakeProcess(root, 17, { argv: ['etcd'], environment: PRIVATE.map((line) => `ETCD_${line}`) });
  write(RECORD_FILE, await renderRecord(await captureInstances(await listInstances(signal, root), root), root));
});
afterEach(() => removeDirectory(root));

function write(path: string, content: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), content);
}

/** Without an environment, the process belongs to another user. */
async function observe(args: readonly string[], environment?: readonly string[]): Promise<Launch> {
  fakeProcess(root, 17, { argv: ['etcd', ...args], cgroup: '0::/system.slice/etcd.service', ...(environment && { environment }) });
  return (await observeInstances(signal, root))[0]!.effective;
}

test('the record holds no setting that the service does not need', () => {
  expect(readFileSync(join(root, RECORD_FILE), 'utf8')).not.toContain('hush');
});

test.each([[[]], [['--data-dir=/data']], [['--name=m1']], [['--config-file=/private.yaml', `--${RETENTION}=1h`]]])(
  'the record does not yield to the partial view %j',
  async (args) => {
    const launch = await observe(args);
    expect(launch).toMatchObject({ name: 'm1', dataDir: '/data', walDir: '/wal', complete: false });
    expect(settingOf(launch, RETENTION)).toBe('168h');
  },
);

test('a flag of the process overrides only its own setting', async () => {
  const launch = await observe([`--${RETENTION}=2h`, '--data-dir=/moved']);
  expect(settingOf(launch, RETENTION)).toBe('2h');
  expect(launch).toMatchObject({ dataDir: '/moved', walDir: '/wal' });
  expect(launch.realDirectories).toBeUndefined();
});

test('a complete reading overrides the record, also where a setting is gone', async () => {
  const launch = await observe(['--name=m1', '--data-dir=/data'], []);
  expect(settingOf(launch, RETENTION)).toBeUndefined();
  expect(launch).toMatchObject({ walDir: undefined, complete: true });
});

test('a readable unit completes a process that shows only its data directory', async () => {
  const environment = 'Environment=ETCD_WAL_DIR=/fast ETCD_AUTO_COMPACTION_RETENTION=72h';
  write('etc/systemd/system/etcd.service', `[Service]\n${environment}\nExecStart=/usr/bin/etcd --data-dir=/data\n`);
  const launch = await observe(['--data-dir=/data']);
  expect(settingOf(launch, RETENTION)).toBe('72h');
  expect(launch.readAt?.walDir).toBe(join(root, 'fast'));
});

test('the record does not apply to an etcd with another name', async () => {
  expect((await observe(['--name=events'])).dataDir).toBeUndefined();
});

test.each([
  ['two processes fit it', (): void => fakeProcess(root, 18, { argv: ['etcd'] })],
  ['it was copied from another host', (): void => write('etc/machine-id', 'another')],
  ['it is damaged', (): void => write(RECORD_FILE, '{"schema":1,"instances":[7]}')],
])('the record does not apply if %s', async (_, change) => {
  change();
  expect((await observe([])).dataDir).toBeUndefined();
});
