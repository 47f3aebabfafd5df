// @programs etcd-3.6 age
import { execFileSync } from 'node:child_process';
import { globSync, readFileSync, renameSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { recordChanges } from '../../../src/changes/recorder/record-job.ts';
import { loadConfig } from '../../../src/config/load/load.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const identityFile = join(temporaryDirectory('identity'), 'identity');
let cluster: Cluster;
let recipient: string;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6' });
  const identity = await generateIdentity();
  writeFileSync(identityFile, identity, { mode: 0o600 });
  recipient = await identityToRecipient(identity);
});
afterAll(() => cluster.stop());

/** A host without the identity, with the stores `disk` and `nas`. It has taken a backup, and recorded two values of `key`. */
async function recordedHost(backup: object = {}) {
  const directory = temporaryDirectory('damage');
  const configFile = join(directory, 'config.yaml');
  const changes = { keep: '7d', every: '1s', stores: ['disk', 'nas'] };
  const main = { endpoints: cluster.endpoints, backup, changes, encryption: { recipients: [recipient] } };
  const stores = { disk: { type: 'local', path: join(directory, 'disk') }, nas: { type: 'local', path: join(directory, 'nas') } };
  writeFileSync(configFile, JSON.stringify({ stateDir: join(directory, 'state'), clusters: { main }, stores }));
  const warden = (...args: string[]) => runInProcess([...args, '--config', configFile]);
  const find = (pattern: string): string[] => globSync(join(directory, pattern)).toSorted();
  expect(await warden('backup')).toMatchObject({ code: 0 });

  const stop = new AbortController();
  const { config } = loadConfig({ flags: { config: configFile }, env: {} });
  const context = { config, logger: silentLogger, signal: stop.signal, progress: () => {}, now: () => new Date() };
  const recording = recordChanges({ cluster: 'main' }, context, () => 0);
  const endingAt = (revision: bigint): string[] => find(`*/main/changes/*/*-*0${revision}-*.age`);
  for (const value of ['earlier', 'later']) {
    await cluster.etcdctl(['put', 'key', value]);
    const written = await cluster.revision();
    await until(() => endingAt(written).length === 2, 'the change did not reach both stores');
  }
  stop.abort();
  await recording;
  const revision = await cluster.revision();
  return {
    directory,
    warden,
    find,
    revision,
    lastSegments: endingAt(revision),
    readFrom: (store: string) =>
      runInProcess([
        'get',
        'latest',
        'key',
        '--revision',
        String(revision),
        '--from',
        join(directory, store),
        '--identity-file',
        identityFile,
      ]),
  };
}

function cut(path: string): void {
  truncateSync(path, statSync(path).size - 1);
}

test('verify finds a cut segment without the identity, copy replaces it, and age still decrypts it', async () => {
  const { warden, lastSegments, readFrom } = await recordedHost();
  const onDisk = lastSegments[0]!;
  cut(onDisk);
  expect(await warden('verify')).toMatchObject({ code: 13, stdout: expect.stringContaining('1 segment is damaged') });
  expect((await warden('copy', '--missing', '--json')).json()).toMatchObject({ results: [], changes: [{ to: 'disk', segments: 1 }] });
  expect(await warden('verify')).toMatchObject({ code: 0 });
  expect((await readFrom('disk')).stdout).toContain('later');
  const compressed = execFileSync(program('age'), ['--decrypt', '--identity', identityFile, onDisk]);
  expect(zstdDecompressSync(compressed).toString()).toContain('later');
});

test('after verify, list and a restore name a segment that is damaged in every store', async () => {
  const { warden, lastSegments, revision, readFrom } = await recordedHost();
  lastSegments.forEach(cut);
  expect(await warden('verify', '--all')).toMatchObject({ code: 13 });
  expect((await warden('list', '--json')).json()).toMatchObject({ window: { last: { revision: String(revision - 1n) } } });
  const note = `revisions ${revision} to ${revision} is damaged`;
  expect((await warden('list')).stdout).toContain(note);
  expect((await readFrom('disk')).stderr).toContain(note);
});

test('host files that verify finds damaged are replaced, although their size is right', async () => {
  const { warden, find } = await recordedHost({ files: [import.meta.filename] });
  const archive = find('disk/main/*.files.*')[0]!;
  const intact = readFileSync(archive);
  writeFileSync(archive, Buffer.alloc(intact.length));
  expect(await warden('verify')).toMatchObject({ code: 13 });
  expect(await warden('copy', '--missing')).toMatchObject({ code: 0 });
  expect(readFileSync(archive)).toEqual(intact);
});

test('a store that is only in changes.stores gets the base backup and no other, and restores alone', async () => {
  const { directory, warden, find, readFrom } = await recordedHost({ stores: ['disk'] });
  expect(await warden('backup')).toMatchObject({ code: 0 });
  expect((await warden('status', '--json')).stdout).toContain('"base-backup-missing"');
  expect(await warden('copy', '--missing')).toMatchObject({ code: 0 });
  expect(find('nas/main/*.db.*')).toHaveLength(1);
  expect((await warden('status', '--json')).stdout).not.toMatch(/"(?:base-backup|copies)-missing"/);
  expect((await readFrom('nas')).stdout).toContain('later');

  expect(await warden('verify', '--from', 'nas')).toMatchObject({ code: 0 });

  renameSync(join(directory, 'nas'), join(directory, 'unmounted'));
  expect((await warden('backup', '--json')).json()).toMatchObject({ outcome: 'complete' });
});

test('a store that gets only base backups still gets the host files of every backup, if it is in backup.filesStores', async () => {
  const { directory, warden, find } = await recordedHost({ stores: ['disk'], files: [import.meta.filename], filesStores: ['nas'] });
  expect(await warden('backup')).toMatchObject({ code: 0 });
  expect(await warden('copy', '--missing')).toMatchObject({ code: 0 });
  expect(find('nas/main/*.files.*')).toHaveLength(2);
  expect(await warden('verify', '--all')).toMatchObject({ code: 0 });
  const from = ['--from', join(directory, 'nas'), '--identity-file', identityFile];
  expect(await runInProcess(['export', 'latest', '--files', join(directory, 'files'), ...from])).toMatchObject({ code: 0 });
});
