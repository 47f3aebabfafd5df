// @programs age etcd-3.6
/** Settings get lost. Without its encryption, a backup is refused. Otherwise it goes on, with a word, and the last complete one stays. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import type { BackupResult } from '../../../src/backup/backup.ts';
import { isShortfall } from '../../../src/format/backup-warnings.ts';
import { encodeCheck } from '../../../src/format/facts.ts';
import { checkKey } from '../../../src/format/object-keys.ts';
import type { StoredCheck } from '../../../src/format/types.ts';
import * as container from '../../../src/util/container.ts';
import { program } from '../../../tools/programs.ts';
import { sampleCheck } from '../../support/backups/manifests.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC, PEM_KEY } from '../../support/backups/signing-keys.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { startReceiver } from '../../support/network/receiver.ts';
import { run } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('safeguards');
const [identityFile, keyFile] = [join(directory, 'identity.txt'), join(directory, 'signing-key')];
let cluster: Cluster;
let encryption: { readonly recipients: readonly string[] };

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await run(program('age-keygen'), ['-o', identityFile]);
  encryption = { recipients: [/age1\w+/.exec(readFileSync(identityFile, 'utf8'))![0]] };
  writeFileSync(keyFile, OPENSSH_KEY, { mode: 0o600 });
});

afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

/** Rewrites the configuration of the host with this name. It keeps one backup. */
function configure(name: string, options: Readonly<Record<string, unknown>> = {}) {
  const { configPath } = product({ directory: join(directory, name), cluster, clusterOptions: { retention: { keepLast: 1 }, ...options } });
  const warden = (...args: string[]) => runInProcess([...args, '--config', configPath]);
  return {
    warden,
    async backUp(...flags: string[]): Promise<{ id: string; codes: string[] }> {
      const result = await warden('backup', '--json', ...flags);
      const { id, warnings } = result.json<BackupResult>();
      expect(result.code, result.stdout + result.stderr).toBe(warnings.some(isShortfall) ? 3 : 0);
      return { id, codes: warnings.map(({ code }) => code).filter((code) => code !== 'shared-device') };
    },
    findings: async () => (await warden('status', '--json')).json<{ findings: { code: string }[] }>().findings.map(({ code }) => code),
    listed: async () => (await warden('list', '--json')).json<{ backups: { id: string }[] }>().backups.map(({ id }) => id),
  };
}

test('plain text after encrypted backups is refused and notifies, until it is accepted', async () => {
  const { id } = await configure('plain', { encryption }).backUp();
  const receiver = await startReceiver();
  onTestFinished(receiver.close);
  const { warden, backUp, findings, listed } = configure('plain');
  writeFileSync(join(directory, 'webhook'), receiver.url, { mode: 0o600 });
  const refusal = await warden('backup', '--prune', '--notify-webhook-url-file', join(directory, 'webhook'));
  expect(refusal).toMatchObject({ code: 14, stderr: expect.stringContaining('backup --accept-less-protection') });
  expect(JSON.stringify(receiver.heard)).toContain(`the backup ${id} is encrypted`);
  expect(await listed()).toEqual([id]);

  expect((await backUp('--accept-less-protection')).codes).toEqual([]);
  expect((await backUp()).codes).toEqual([]);
  expect(await findings()).toEqual([]);
});

test('a plain import beside encrypted backups needs the flag, and does not end the encryption', async () => {
  const snapshot = join(directory, 'snapshot.db');
  const source = configure('source');
  await source.warden('export', (await source.backUp()).id, snapshot);
  await configure('import', { encryption }).backUp();
  const { warden } = configure('import');
  expect(await warden('import', snapshot)).toMatchObject({ code: 14 });
  expect(await warden('import', snapshot, '--accept-less-protection')).toMatchObject({ code: 0 });
  expect(await warden('backup')).toMatchObject({ code: 14 });
});

test('an empty --recipients needs the flag, also in a new store', async () => {
  const args = ['backup', '--endpoints', cluster.endpoints[0]!, '--to', join(directory, 'empty'), '--recipients', ''];
  expect(await runInProcess(args)).toMatchObject({ code: 14, stderr: expect.stringContaining('--recipients is empty') });
  expect(await runInProcess([...args, '--accept-less-protection'])).toMatchObject({ code: 0 });
});

test('an empty --recipients is refused beside a key too, but a trailing comma is not', async () => {
  const [key] = encryption.recipients;
  const args = ['backup', '--endpoints', cluster.endpoints[0]!, '--to', join(directory, 'one-empty'), '--recipients'];
  const withEmpty = [...args, key!, '--recipients', ''];
  expect(await runInProcess(withEmpty)).toMatchObject({ code: 14, stderr: expect.stringContaining('--recipients is empty') });
  expect(await runInProcess([...withEmpty, '--accept-less-protection'])).toMatchObject({ code: 0 });
  expect(await runInProcess([...args, `${key},`])).toMatchObject({ code: 0 });
  expect(readdirSync(join(directory, 'one-empty', 'default')).filter((name) => name.endsWith('.db.zst'))).toEqual([]);
});

test('a host without the configuration adds no plain backup of the same etcd under another name', async () => {
  await configure('named', { encryption }).backUp();
  const args = ['backup', '--endpoints', cluster.endpoints[0]!, '--to', join(directory, 'named', 'backups')];
  expect(await runInProcess(args)).toMatchObject({ code: 14, stderr: expect.stringContaining('add --cluster main') });
  expect(await runInProcess([...args, '--accept-less-protection'])).toMatchObject({ code: 0 });
});

test('copy names the plain backups that it skips, and copies them with the flag', async () => {
  const { id } = await configure('copy').backUp();
  const { warden, backUp } = configure('copy', { encryption });
  const encrypted = await backUp();
  const copy = (...args: string[]) => warden('copy', ...args, '--to', join(directory, 'offsite'), '--json');
  expect(await copy(id)).toMatchObject({ code: 14 });
  const missing = await copy('--missing');
  expect(missing.code).toBe(3);
  expect(missing.json()).toMatchObject({ results: [{ id: encrypted.id, outcome: 'copied' }], skippedPlain: [{ backups: [id] }] });
  expect((await copy('--missing', '--accept-less-protection')).json()).toMatchObject({ results: [{ id, outcome: 'copied' }] });
});

test('a store that copy --missing has filled prunes as its source does, and has no results of its checks', async () => {
  const [old, moved] = [join(directory, 'move-old'), join(directory, 'move-new')];
  const earlier = await startCluster({ minor: '3.6', members: 1 });
  onTestFinished(() => earlier.stop());
  const succeed = async (...args: string[]) => {
    const result = await runInProcess([...args, '--cluster', 'main', '--json']);
    expect(result.code, result.stdout + result.stderr).toBe(0);
    return result;
  };
  const backUp = async ({ endpoints }: Cluster, ...flags: string[]): Promise<string> =>
    (await succeed('backup', '--endpoints', endpoints[0]!, '--to', old, ...flags)).json<BackupResult>().id;
  const record = (fields: Partial<StoredCheck> & Pick<StoredCheck, 'id' | 'kind'>): void => {
    const now = new Date();
    const path = join(old, checkKey('main', fields.id, now, fields.kind, randomBytes));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, encodeCheck(sampleCheck({ ...fields, time: now.toISOString() })));
  };
  const planOf = async (store: string): Promise<{ id: string; action: string }[]> => {
    const flags = ['--from', store, '--endpoints', cluster.endpoints[0]!, '--keep-last', '1'];
    return (await succeed('prune', '--dry-run', ...flags)).json<{ lines: { id: string; action: string }[] }>().lines;
  };

  const [ofEarlier, lastOfEarlier] = [await backUp(earlier), await backUp(earlier)];
  const held = await backUp(cluster, '--accept-cluster');
  const [released, lastGood, suspect] = [await backUp(cluster), await backUp(cluster), await backUp(cluster)];
  for (const id of [held, released]) await succeed('hold', id, '--reason', 'audit', '--from', old);
  for (const id of [released, lastOfEarlier]) await succeed('release', id, '--from', old);
  await succeed('verify', lastGood, '--from', old);
  record({ id: lastGood, kind: 'drill', store: 'local', outcome: 'ok' });
  record({ id: suspect, kind: 'suspect', reason: 'the members have other data' });

  await succeed('copy', '--missing', '--from', old, '--to', moved);
  const plan = await planOf(moved);
  expect(plan).toEqual(await planOf(old));
  const removed = plan.filter(({ action }) => action === 'remove').map(({ id }) => id);
  expect(removed.toSorted()).toEqual([ofEarlier, lastOfEarlier, released]);
  const kinds = readdirSync(join(moved, 'main/checks'), { recursive: true, encoding: 'utf8' }).flatMap(
    (name) => /Z-([a-z]+)-\w+\.json$/.exec(name)?.[1] ?? [],
  );
  expect(new Set(kinds)).toEqual(new Set(['accept', 'hold', 'release', 'suspect']));
});

test('a backup that has only the keys for reading is encrypted for its identity, and says that it is not signed', async () => {
  const { warden } = configure('reading', { encryption: { identityFile }, signing: { trusted: [OPENSSH_PUBLIC] } });
  const { id, warnings } = (await warden('backup', '--json')).json<BackupResult>();
  expect(warnings.map(({ code }) => code)).toContain('not-signed');
  expect(readdirSync(join(directory, 'reading', 'backups', 'main'))).toContain(`${id}.db.zst.age`);
});

test.each(['when it was taken', 'later'])('the last backup that was signed %s stays until a newer one is signed', async (when) => {
  const name = when.replaceAll(' ', '-');
  const signing = { keyFile };
  const { id } = await configure(name, when === 'later' ? {} : { signing }).backUp();
  if (when === 'later') await configure(name, { signing }).warden('sign', '--yes');
  const lost = configure(name);
  const unsigned = await lost.backUp('--prune');
  expect(unsigned.codes).toEqual(['signing-stopped']);
  expect(await lost.listed()).toEqual([id, unsigned.id]);
  expect((await lost.warden('prune', '--dry-run')).stdout).toContain('the last signed backup');
  expect(await lost.findings()).toEqual(['signing-stopped', 'backup-failed']);

  const repaired = configure(name, { signing });
  const signed = await repaired.backUp('--prune');
  expect(await repaired.listed()).toEqual([signed.id]);
});

test('the last backup with the CA key stays until an operator deletes it', async () => {
  const pki = join(directory, 'pki');
  mkdirSync(pki);
  for (const name of ['ca.crt', 'ca.key']) writeFileSync(join(pki, name), name);
  const { warden, backUp, findings, listed } = configure('files', { encryption, backup: { files: [pki] } });
  await backUp();
  const { id } = await backUp('--prune');
  rmSync(join(pki, 'ca.key'));
  await backUp('--prune');
  const newest = await backUp('--prune');
  expect(newest.codes).toEqual(['host-files-stopped']);
  expect(await listed()).toEqual([id, newest.id]);
  expect((await warden('prune', '--dry-run', '--json')).stdout).toContain(`the last backup with the host files ${pki}/ca.key`);
  expect(await findings()).toEqual(['host-files-stopped']);

  expect((await warden('delete', id)).code).toBe(0);
  expect((await backUp()).codes).toEqual([]);
});

test('after half a key rotation, backups go on and fail, and the last one that this host can decrypt stays', async () => {
  const readable = await configure('rotation', { encryption: { ...encryption, identityFile } }).backUp();
  const next = await generateIdentity();
  const recipients = [await identityToRecipient(next)];
  const monitor = await startReceiver();
  onTestFinished(() => monitor.close());
  const { warden, findings, listed } = configure('rotation', {
    encryption: { recipients, identityFile },
    backup: { heartbeatUrl: monitor.url },
  });
  expect(await warden('config', 'check')).toMatchObject({ code: 2, stderr: expect.stringContaining('recipients') });
  const backup = await warden('backup', '--prune', '--json');
  expect(backup.code).toBe(3);
  expect(backup.json<BackupResult>().warnings).toContainEqual(expect.objectContaining({ code: 'identity-mismatch' }));
  expect(await runWarden(['run', '--once', '--config', join(directory, 'rotation/config.yaml')])).toMatchObject({ code: 3 });
  expect(monitor.heard).toEqual([]);
  expect(await listed()).toEqual([readable.id, expect.any(String)]);
  expect(await warden('status')).toMatchObject({ code: 1, stdout: expect.stringContaining(identityFile) });
  expect(await findings()).toContain('identity-mismatch');

  // Without the old key, the older backup is lost to this host. A host with only recipients cannot tell.
  const nextFile = join(directory, 'next.txt');
  writeFileSync(nextFile, `${next}\n`, { mode: 0o600 });
  const dropped = configure('rotation', { encryption: { recipients, identityFile: nextFile } });
  expect(await dropped.findings()).toContain('backups-unreadable');
  const rows = (await dropped.warden('list')).stdout.split('\n').filter((line) => /^\d.*UNREADABLE/.test(line));
  expect(rows).toEqual([expect.stringContaining(readable.id)]);
  expect(await configure('rotation', { encryption: { recipients } }).findings()).not.toContain('backups-unreadable');

  // The stores have no trace of it: a host with both keys is healthy, and prunes the old backup.
  const bothFile = join(directory, 'both.txt');
  writeFileSync(bothFile, `${readFileSync(identityFile, 'utf8')}\n${next}\n`, { mode: 0o600 });
  const finished = configure('rotation', { encryption: { recipients, identityFile: bothFile } });
  expect((await finished.warden('status')).code).toBe(0);
  expect(await finished.findings()).not.toContain('backups-unreadable');
  expect((await finished.warden('prune')).code).toBe(0);
  expect(await finished.listed()).not.toContain(readable.id);
});

test('with keepWithin: 6m, backups go on, and retention fails', async () => {
  const { warden, listed } = configure('months', { retention: { keepWithin: '6m' } });
  expect(await warden('backup', '--prune')).toMatchObject({ code: 3, stdout: expect.stringContaining('6mo') });
  const once = await runWarden(['run', '--once', '--config', join(directory, 'months/config.yaml')]);
  expect(once).toMatchObject({ code: 19, stdout: expect.stringContaining('6mo') });
  expect(await listed()).toHaveLength(2);
});

test('a backup whose signing key is not trusted or gone is stored, but exits with 3, sends no heartbeat and fails `status`', async () => {
  const monitor = await startReceiver();
  onTestFinished(() => monitor.close());
  const rotated = join(directory, 'rotated-key');
  const signing = { keyFile: rotated, trusted: [OPENSSH_PUBLIC] };
  writeFileSync(rotated, OPENSSH_KEY, { mode: 0o600 });
  const { warden } = configure('signer', { signing, backup: { heartbeatUrl: monitor.url } });
  const outcome = async (): Promise<unknown> => {
    const backup = await warden('backup', '--json');
    const shortfalls = backup.json<{ shortfalls: { code: string }[] }>().shortfalls.map(({ code }) => code);
    return { backup: backup.code, shortfalls, heartbeats: monitor.heard.length, status: (await warden('status')).code };
  };
  expect(await outcome()).toEqual({ backup: 0, shortfalls: [], heartbeats: 1, status: 0 });
  writeFileSync(rotated, PEM_KEY);
  expect(await outcome()).toEqual({ backup: 3, shortfalls: ['signer-untrusted'], heartbeats: 1, status: 1 });
  rmSync(rotated);
  expect(await outcome()).toEqual({ backup: 3, shortfalls: ['signing-stopped', 'not-signed'], heartbeats: 1, status: 1 });
  writeFileSync(rotated, OPENSSH_KEY, { mode: 0o600 });
  expect(await outcome()).toEqual({ backup: 0, shortfalls: [], heartbeats: 2, status: 0 });
});

test('a backup that only an emptyDir has exits with 3, unless that is meant or another store lasts', async () => {
  const [emptyDir, volume] = [join(directory, 'empty-dir'), join(directory, 'volume')];
  const isOnEmptyDir = vi.spyOn(container, 'isOnEmptyDir').mockImplementation((path) => Promise.resolve(path === emptyDir));
  onTestFinished(() => isOnEmptyDir.mockRestore());
  const backUp = (...flags: string[]) => runInProcess(['backup', '--endpoints', cluster.endpoints[0]!, '--to', emptyDir, ...flags]);

  expect(await backUp()).toMatchObject({ code: 3, stderr: expect.stringContaining('--ephemeral-store') });
  expect(await backUp('--ephemeral-store')).toMatchObject({ code: 0, stdout: expect.not.stringContaining('emptyDir') });
  expect(await backUp('--to', volume)).toMatchObject({ code: 0, stdout: expect.stringContaining('emptyDir') });
});

test('the manifest names a store that has failed, for hosts that cannot list it', async () => {
  const [working, broken] = [join(directory, 'working'), join(keyFile, 'below-a-file')];
  const stores = { working: { type: 'local', path: working }, broken: { type: 'local', path: broken } };
  const { id } = await product({ directory: join(directory, 'failed-store'), cluster, options: { stores } }).backup();
  const name = readdirSync(join(working, 'main')).find((each) => each.startsWith(id) && each.endsWith('.json'))!;
  expect(JSON.parse(readFileSync(join(working, 'main', name), 'utf8'))).toMatchObject({ failedStores: ['broken'] });
});

test('the retries of a partial backup displace one good backup, also once the store works again', async () => {
  const [working, flaky] = [join(directory, 'steady'), join(directory, 'flaky')];
  const flags = ['--to', working, '--to', flaky, '--state-dir', join(directory, 'retries')];
  const backUp = async (code: number): Promise<string> => {
    const result = await runInProcess(['backup', '--json', '--prune', '--keep-last', '2', '--endpoints', cluster.endpoints[0]!, ...flags]);
    expect(result.code, result.stdout).toBe(code);
    return result.json<BackupResult>().id;
  };
  const good = await backUp(0);
  renameSync(flaky, `${flaky}.away`);
  writeFileSync(flaky, '');
  await backUp(3);
  const lastPartial = await backUp(3);
  rmSync(flaky);
  renameSync(`${flaky}.away`, flaky);
  const complete = await backUp(0);
  const { backups } = (await runInProcess(['list', '--json', '--from', working])).json<{ backups: { id: string }[] }>();
  expect(backups.map(({ id }) => id)).toEqual([good, lastPartial, complete]);
});
