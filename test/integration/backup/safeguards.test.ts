// @programs age etcd-3.6
/** Settings get lost: backups must go on, but not without a word, and not at the cost of the last complete one. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { BackupResult } from '../../../src/backup/backup.ts';
import { program } from '../../../tools/programs.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC } from '../../support/backups/signing-keys.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { runInProcess } from '../../support/run-in-process.ts';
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
      expect(result.code, result.stdout + result.stderr).toBe(0);
      const { id, warnings } = result.json<BackupResult>();
      return { id, codes: warnings.map(({ code }) => code).filter((code) => code !== 'shared-device') };
    },
    findings: async () => (await warden('status', '--json')).json<{ findings: { code: string }[] }>().findings.map(({ code }) => code),
    listed: async () => (await warden('list', '--json')).json<{ backups: { id: string }[] }>().backups.map(({ id }) => id),
  };
}

test('plain text after encrypted backups is reported, also after retention has removed those, until it is accepted', async () => {
  await configure('plain', { encryption }).backUp();
  const { warden, backUp, findings, listed } = configure('plain');
  expect((await backUp('--prune')).codes).toEqual(['encryption-stopped']);
  const { id, codes } = await backUp('--prune');
  expect(codes).toEqual(['encryption-stopped']);
  expect(await listed()).toEqual([id]);
  expect((await warden('list')).stdout).toContain('complete, not encrypted');
  expect(await findings()).toEqual(['encryption-stopped']);

  expect((await backUp('--accept-less-protection')).codes).toEqual([]);
  expect((await backUp()).codes).toEqual([]);
  expect(await findings()).toEqual([]);
});

test('one forgotten flag is reported until its backup is deleted, and so is an import', async () => {
  await configure('once', { encryption }).backUp();
  const { id } = await configure('once').backUp();
  const { warden, backUp, findings } = configure('once', { encryption });
  expect((await backUp()).codes).toEqual([]);
  expect(await findings()).toEqual(['encryption-stopped']);
  expect((await warden('list')).stdout.split('\n').filter((line) => line.includes('not encrypted'))).toEqual([expect.stringContaining(id)]);
  const snapshot = join(directory, 'snapshot.db');
  await warden('export', id, snapshot);
  expect((await warden('delete', id)).code).toBe(0);
  expect(await findings()).toEqual([]);
  expect((await configure('once').warden('import', snapshot)).stdout).toContain('not encrypted');
});

test('a backup that has only the keys for reading says that it is neither encrypted nor signed', async () => {
  const { backUp } = configure('reading', { encryption: { identityFile }, signing: { trusted: [OPENSSH_PUBLIC] } });
  expect((await backUp()).codes).toEqual(['not-encrypted', 'not-signed']);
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
  expect(await lost.findings()).toEqual(['signing-stopped']);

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
