// @programs etcd-3.6
/** Stores and clusters get other names: by an edit, or because a command runs with flags. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { segmentKey } from '../../../src/changes/segments/segments.ts';
import { program } from '../../../tools/programs.ts';
import { sampleManifest, seededBytes } from '../../support/backups/manifests.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const root = temporaryDirectory('other-names');
let etcd: PlainEtcd;
let hosts = 0;

beforeAll(async () => {
  etcd = await startPlainEtcd('3.6', join(root, 'etcd'));
  await etcd.fill(5);
});
afterAll(async () => {
  await etcd?.stop();
  removeDirectory(root);
});

/** @param stores the directory of each store */
function newHost(stores: Record<string, string>) {
  const directory = join(root, `host-${++hosts}`);
  mkdirSync(directory);
  const path = (...parts: string[]) => join(directory, ...parts);
  function configure(named: Record<string, string>, more = {}): void {
    const entries = Object.entries(named).map(([name, each]) => [name, { type: 'local', path: path(each) }]);
    const main = { endpoints: [etcd.endpoint], retention: { keepLast: 1 }, ...more };
    writeFileSync(
      path('config.yaml'),
      JSON.stringify({ stateDir: path('state'), clusters: { main }, stores: Object.fromEntries(entries) }),
    );
  }
  configure(stores);
  const warden = (...args: string[]) => runInProcess([...args, '--config', path('config.yaml')]);
  return { path, configure, warden, backUp: async () => (await warden('backup', '--json')).json<{ id: string }>().id };
}

function damage(file: string): void {
  writeFileSync(file, readFileSync(file).fill('rotten', 100, 106));
}

test('damage that verify has found under another name fails status, and prune keeps the intact backup', async () => {
  const { path, warden, backUp } = newHost({ disk: 'a' });
  const [intact, newest] = [await backUp(), await backUp()];
  damage(path('a/main', `${newest}.db.zst`));
  expect((await runInProcess(['verify', '--from', path('a')])).code).toBe(13);
  expect((await warden('status')).code).toBe(1);
  await warden('prune');
  expect(existsSync(path('a/main', `${intact}.db.zst`))).toBe(true);
});

test('a mirror stays damaged when the checks of its intact original are synced to it', async () => {
  const { path, warden, backUp } = newHost({ disk: 'a' });
  const id = await backUp();
  cpSync(path('a'), path('mirror'), { recursive: true });
  damage(path('mirror/main', `${id}.db.zst`));
  expect((await runInProcess(['verify', '--from', path('mirror')])).code).toBe(13);
  expect((await warden('verify')).code).toBe(0);
  cpSync(path('a'), path('mirror'), { recursive: true, force: false });
  expect((await runInProcess(['list', '--json', '--from', path('mirror')])).json()).toMatchObject({ backups: [{ state: 'damaged' }] });
});

/** The store `a` is damaged. Its mirror is intact, but has the record of the failure too. */
async function newHostWithSyncedFailure() {
  const { path, configure, warden, backUp } = newHost({ disk: 'a' });
  const id = await backUp();
  cpSync(path('a'), path('mirror'), { recursive: true });
  damage(path('a/main', `${id}.db.zst`));
  expect((await warden('verify')).code).toBe(13);
  cpSync(path('a'), path('mirror'), { recursive: true, force: false });
  const copy = async (from: string, to: string) => (await runInProcess(['copy', id, '--from', path(from), '--to', path(to)])).code;
  return { path, configure, warden, id, copy };
}

test('export reads an intact mirror to which the failure of its original was synced', async () => {
  const { path, id } = await newHostWithSyncedFailure();
  expect((await runInProcess(['export', id, path('intact.db'), '--from', path('mirror')])).code).toBe(0);
  expect((await runInProcess(['export', id, path('damaged.db'), '--from', path('a')])).code).toBe(13);
  expect(existsSync(path('damaged.db'))).toBe(false);
});

test('copy repairs a store from an intact mirror to which its failure was synced, and does not spread the damage', async () => {
  const { path, warden, id, copy } = await newHostWithSyncedFailure();
  expect(await copy('a', 'third')).toBe(13);
  expect(await copy('a', 'mirror')).toBe(13);
  expect(existsSync(path('third/main', `${id}.db.zst`))).toBe(false);
  expect(await copy('mirror', 'third')).toBe(0);
  expect(await copy('mirror', 'a')).toBe(0);
  expect((await warden('verify', id)).code).toBe(0);
});

test.each(['--config', '--from --to', '--config --to', '--to=mirror --to'])(
  'copy --missing %s names what it skips for a synced failure, and its advice works',
  async (flags) => {
    const { path, configure, id } = await newHostWithSyncedFailure();
    configure({ disk: 'a', mirror: 'mirror' });
    const values: Record<string, string> = { '--config': 'config.yaml', '--from': 'mirror', '--to': 'third' };
    const where = flags.split(' ').flatMap((word) => {
      const [flag = '', value = values[flag]!] = word.split('=');
      return [flag, path(value)];
    });
    const skipped = await runInProcess(['copy', '--missing', ...where]);
    const onlyRecordOfRuns = /RESULT +SIZE\nrecord of runs .*\nINCOMPLETE: not every backup was copied/;
    const expected = where.includes('--to')
      ? { code: 3, stdout: expect.stringMatching(onlyRecordOfRuns) }
      : { code: 0, stdout: expect.stringContaining('nothing was copied') };
    expect(skipped).toMatchObject(expected);
    const advice = /was not copied.*`etcd-warden (verify [^`]+)`/.exec(skipped.stderr)![1]!;
    await runInProcess(advice.split(' '));
    const repaired = await runInProcess(['copy', '--missing', '--json', ...where]);
    expect(repaired.json()).toMatchObject({ results: [{ id, outcome: 'copied' }] });
    expect(repaired.stderr).not.toContain('was not copied');
  },
);

test('copy refuses a source whose failure under another name is inside the snapshot', async () => {
  const { path, id, copy } = await newHostWithSyncedFailure();
  const checks = path('mirror/main/checks', id);
  for (const file of readdirSync(checks).map((name) => join(checks, name)))
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), level: 'proved' }));
  expect(await copy('mirror', 'third')).toBe(10);
});

test('a drill through another path counts for the store that was read, also after its backup is pruned', async () => {
  const { path, configure, warden, backUp } = newHost({ share: 'a', local: 'b' });
  const id = await backUp();
  symlinkSync(path('a'), path('mounted'));
  const drill = await runInProcess(['drill', '--from', path('mounted'), '--shared-disk', '--etcd', program('etcd', '3.6')]);
  expect(drill.code, drill.stdout).toBe(0);
  await warden('backup', '--prune');
  expect(existsSync(path('a/main', `${id}.db.zst`))).toBe(false);
  const drilled = async () => (await warden('status')).stdout.split('\n').filter((line) => line.includes(id));
  expect(await drilled()).toEqual([expect.stringMatching(/successful drill.* share/)]);

  cpSync(path('a'), path('mirror'), { recursive: true, preserveTimestamps: true });
  configure({ local: 'mirror' });
  expect(await drilled()).toEqual([]);
});

test('a backup that starts the name default beside another warns once, and prune and doctor note it', async () => {
  const { path, warden, backUp } = newHost({ disk: 'a' });
  await backUp();
  const withFlags = async () => (await runInProcess(['backup', '--endpoints', etcd.endpoint, '--to', path('a')])).stdout;
  expect(await withFlags()).toContain('repeat the command with --cluster main');
  expect(await withFlags()).not.toContain('--cluster');

  const note = 'note: store disk has 2 backups under the cluster name default';
  expect(await warden('prune')).toMatchObject({ code: 0, stdout: expect.stringContaining(note) });
  expect((await warden('doctor')).stdout).toContain(note);
  expect((await warden('backup', '--prune')).stdout).not.toContain('note:');
  rmSync(path('a/default'), { recursive: true });
  expect((await warden('prune', '--json')).json()).not.toHaveProperty('notes');
});

test.each(['list', 'prune --dry-run'])('the copy that the table of `%s` names works as typed', async (line) => {
  const { path, warden, backUp } = newHost({ disk: 'a' });
  const [older] = [await backUp(), await backUp()];
  const config = JSON.parse(readFileSync(path('config.yaml'), 'utf8'));
  config.stores.far = { type: 'local', path: path('far'), retention: { keepLast: 5 } };
  mkdirSync(path('far'));
  writeFileSync(path('config.yaml'), JSON.stringify(config));
  const copy = /`etcd-warden (copy [^`]+)`/.exec((await warden(...line.split(' '))).stdout)![1]!;
  expect(await runInProcess(copy.split(' '))).toMatchObject({ code: 0 });
  expect(existsSync(path('far/main', `${older}.db.zst`))).toBe(true);
});

test('prune notes the segments of a change log that is turned off, and keeps them', async () => {
  const { path, configure, warden, backUp } = newHost({ disk: 'a' });
  await backUp();
  const segment = path(
    'a',
    segmentKey('main', { generationId: sampleManifest().lineage, first: 1n, last: 2n, encrypted: false }, seededBytes(1)),
  );
  mkdirSync(dirname(segment), { recursive: true });
  writeFileSync(segment, 'values');
  const pruned = await warden('prune', '--json');
  expect(pruned.code).toBe(0);
  expect(pruned.json()).toMatchObject({ notes: [{ code: 'change-log-left', message: expect.stringContaining(path('a/main/changes/')) }] });
  expect(existsSync(segment)).toBe(true);

  expect((await runInProcess(['prune', '--json', '--from', path('a'), '--keep-last', '1'])).json()).not.toHaveProperty('notes');
  configure({ disk: 'a' }, { changes: { keep: '1d' } });
  expect((await warden('prune', '--json')).json()).not.toHaveProperty('notes');
});
