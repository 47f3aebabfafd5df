// @programs etcd-3.5
/** A host that ran the first release is upgraded to this one, with the same configuration, state directory, store and etcd. */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { startPlainEtcd, type PlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { freePorts, until } from '../../support/processes.ts';
import { runWarden, startWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const FIXTURE = join(import.meta.dirname, '../../fixtures/release-0.1.0');
/** The backups that the first release had taken when it was stopped. */
const BEFORE = ['20261218T051746719Z-q5f540', '20261218T051752404Z-fmhghy'];

let directory: string;
let etcd: PlainEtcd;
let config: string;
beforeEach(async () => {
  directory = temporaryDirectory('upgrade');
  cpSync(FIXTURE, directory, { recursive: true });
  etcd = await startPlainEtcd('3.5', join(directory, 'etcd'));
  config = join(directory, 'config.yaml');
  const [port] = await freePorts(1);
  writeFileSync(
    config,
    `stateDir: ${directory}/state
http:
  listen: 127.0.0.1:${port}
clusters:
  main:
    endpoints: [${etcd.endpoint}]
    backup:
      schedule: '*/5 * * * * *'
    retention:
      keepLast: 2
stores:
  disk:
    type: local
    path: ${directory}/store
`,
  );
});
afterEach(async () => {
  await etcd?.stop();
  removeDirectory(directory);
});

interface Listed {
  readonly backups: readonly { readonly id: string; readonly state: string }[];
  readonly generations: readonly { readonly accepted: boolean }[];
  readonly seams: readonly unknown[];
}

const list = async (): Promise<Listed> => (await runWarden(['list', '--config', config, '--json'])).json<Listed>();

test('backups, retention and restore continue without a new generation or a prompt', async () => {
  const ids = async (): Promise<string[]> => (await list()).backups.map(({ id }) => id);
  expect(await ids()).toEqual(BEFORE);
  const daemon = startWarden(['run', '--config', config], { timeoutMs: 280_000 });
  // keepLast: 2 removes the older backup as soon as there is a third one.
  await until(
    async () => !(await ids()).some((id) => BEFORE.includes(id)),
    () => `the old backups are still there: ${daemon.stderr()}`,
    { timeoutMs: 240_000, everyMs: 500 },
  );
  daemon.kill('SIGTERM');
  const { code, stdout, stderr } = await daemon.done;
  expect(code).toBe(0);
  expect(stdout + stderr).not.toMatch(/accept|new generation|history-unclear/);
  expect(await list()).toMatchObject({ generations: [{ accepted: true }], seams: [] });

  await etcd.stop();
  const restored = await runWarden(['restore', '--latest', '--config', config, '--data-dir', join(directory, 'restored'), '--yes']);
  expect(restored).toMatchObject({ code: 0 });
  etcd = await startPlainEtcd('3.5', join(directory, 'restored'));
  expect(await etcd.etcdctl('get', '/shop/item7', '--print-value-only')).toBe('value7\n');
});

test('backups of the first release are verified and restored without migration', async () => {
  expect((await runWarden(['verify', '--all', '--level', 'proved', '--config', config])).code).toBe(0);
  const [first = ''] = BEFORE;
  const read = await runWarden(['get', first, '/shop/item12', '--raw', '--config', config]);
  expect(read).toMatchObject({ code: 0, stdout: 'value12' });
  await etcd.stop();
  const target = join(directory, 'old');
  expect(await runWarden(['restore', first, '--config', config, '--data-dir', target, '--yes'])).toMatchObject({ code: 0 });
});
