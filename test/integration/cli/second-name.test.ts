// @programs etcd-3.6
/** A host has the service of `main`, and an operator's `backup --to` has stored the same etcd as `default`. Each test continues the one before. */
import { cpSync, existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { splitCommand } from '../../../src/suggest/complete.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const root = temporaryDirectory('second-name');
const [store, file] = [join(root, 'store'), join(root, 'config.yaml')];
let etcd: PlainEtcd;
let scheduled: string;
let manual: string;

const configured = (...args: string[]): Promise<CliResult> => runInProcess([...args, '--config', file]);
const withFlags = (...args: string[]): Promise<CliResult> => runInProcess([...args, '--from', store]);
const idOf = async (result: Promise<CliResult>): Promise<string> => (await result).json<{ id: string }>().id;
const commandsIn = (text: string): string[][] =>
  Array.from(text.matchAll(/`(etcd-warden [^`]+)`/g), ([, line]) => splitCommand(line!).words.slice(1));

beforeAll(async () => {
  etcd = await startPlainEtcd('3.6', join(root, 'etcd'));
  const stores = { disk: { type: 'local', path: store }, next: { type: 'local', path: join(root, 'next') } };
  const main = { endpoints: [etcd.endpoint], backup: { stores: ['disk'] } };
  writeFileSync(file, JSON.stringify({ stateDir: join(root, 'state'), clusters: { main }, stores }));
  await etcd.etcdctl('put', '/app/k', 'old');
  scheduled = await idOf(configured('backup', '--json'));
  await etcd.etcdctl('put', '/app/k', 'before-upgrade');
  manual = await idOf(runInProcess(['backup', '--json', '--endpoints', etcd.endpoint, '--to', store]));
  await etcd.etcdctl('put', '/app/k', 'broken');
});
afterAll(async () => {
  await etcd?.stop();
  removeDirectory(root);
});

test.each(['restore --latest', 'restore --at now --preview', 'restore --latest --plan'])(
  '%s refuses, and prints both commands',
  async (line) => {
    const { code, stderr } = await configured(...line.split(' '), '--data-dir', join(root, 'restored'));
    expect(code, stderr).toBe(14);
    expect(commandsIn(stderr).map(([, id]) => id)).toEqual([manual, scheduled]);
    expect(existsSync(join(root, 'restored'))).toBe(false);
  },
);

test('get --put refuses, and its first command writes the newer value', async () => {
  const { code, stderr } = await configured('get', 'latest', '/app/k', '--put', '--yes');
  expect(code, stderr).toBe(14);
  const written = await runInProcess([...commandsIn(stderr)[0]!, '--yes']);
  expect(written.code, written.stderr).toBe(0);
  expect(await etcd.etcdctl('get', '/app/k')).toContain('before-upgrade');
});

test.each([configured, withFlags])('hold refuses, and both of its commands work (%#)', async (warden) => {
  const { code, stderr } = await warden('hold', 'latest', '--reason', 'audit');
  expect(code, stderr).toBe(14);
  const [forNewer, forOwn] = commandsIn(stderr);
  expect(await idOf(runInProcess([...forNewer!, '--json']))).toBe(manual);
  expect(await idOf(runInProcess([...forOwn!, '--json']))).toBe(scheduled);
});

test('--cluster or an ID decides', async () => {
  expect(await idOf(configured('hold', 'latest', '--cluster', 'main', '--json'))).toBe(scheduled);
  expect(await idOf(withFlags('show', manual, '--json'))).toBe(manual);
  const [elsewhere] = commandsIn((await configured('show', manual)).stderr);
  expect(await idOf(runInProcess([...elsewhere!, '--json']))).toBe(manual);
});

test.each(['show latest', 'get latest /app/k', 'verify'])('%s names the newer backup', async (line) => {
  expect(await configured(...line.split(' '))).toMatchObject({ code: 0, stderr: expect.stringContaining(manual) });
});

test('list and verify cover all names, and prune none', async () => {
  const clusters = [
    { cluster: 'default', exitCode: 0 },
    { cluster: 'main', exitCode: 0 },
  ];
  for (const name of ['list', 'verify']) expect((await withFlags(name, '--json')).json()).toMatchObject({ clusters });
  expect((await withFlags('prune', '--keep-last', '1')).code).toBe(2);
});

test('copy --missing --to fails until the held backup of the other name is copied, and brings the record of runs', async () => {
  const retire = () => configured('copy', '--missing', '--to', 'next');
  const { code, stderr } = await retire();
  expect({ code, stderr }).toEqual({ code: 3, stderr: expect.stringContaining(`the held ${manual}`) });
  expect((await runInProcess(commandsIn(stderr)[0]!)).code).toBe(0);
  expect(await retire()).toMatchObject({ code: 0, stdout: 'nothing is missing' });
  const report = await runInProcess(['report', '--json', '--cluster', 'main', '--from', join(root, 'next')]);
  expect(report.json()['runs']).toContainEqual(expect.objectContaining({ kind: 'backup', backup: scheduled }));
});

test('after the next backup of the service, latest is that one, also without the file', async () => {
  const newest = await idOf(configured('backup', '--json'));
  for (const warden of [configured, withFlags]) expect(await idOf(warden('hold', 'latest', '--json'))).toBe(newest);
});

test('an unrelated etcd with the default ID, and a copy of the data directory, cause no refusal', async () => {
  const latest = await idOf(configured('show', 'latest', '--json'));
  await etcd.stop();
  cpSync(join(root, 'etcd'), join(root, 'staging'), { recursive: true });
  for (const name of ['unrelated', 'staging']) {
    etcd = await startPlainEtcd('3.6', join(root, name));
    await etcd.fill(40);
    expect((await runInProcess(['backup', '--endpoints', etcd.endpoint, '--to', store, '--cluster', name])).code).toBe(0);
    await etcd.stop();
    const held = await configured('hold', 'latest', '--json');
    expect(held.json(), held.stderr).toMatchObject({ id: latest });
    expect(held.stderr.includes('or a clone of it')).toBe(name === 'staging');
  }
});
