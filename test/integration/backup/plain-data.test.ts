// @programs etcd-3.6
/** Crosses every writer with every way of asking for encryption, and looks for a known value in what it has stored. */
import { generateKeyPairSync } from 'node:crypto';
import { cpSync, createReadStream, existsSync, mkdirSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { loadIdentities } from '../../../src/archive/age/age.ts';
import { decodeBytes } from '../../../src/archive/decode.ts';
import { backUp as runBackup, type BackupResult } from '../../../src/backup/backup.ts';
import { indexNewest } from '../../../src/backup/key-index.ts';
import { copyMissing } from '../../../src/backup/transfer/copy.ts';
import { ImportBatch } from '../../../src/backup/transfer/import-batch.ts';
import { importSnapshot } from '../../../src/backup/transfer/import.ts';
import { copyAsRequested } from '../../../src/backup/transfer/requested-copy.ts';
import { findBackup } from '../../../src/catalog/find.ts';
import { readTrustedCatalog } from '../../../src/catalog/load.ts';
import { joinChanges } from '../../../src/changes/join/join.ts';
import { changesDirectory } from '../../../src/changes/recorder-state.ts';
import { deliverChanges } from '../../../src/changes/recorder/leftovers.ts';
import { encodeHeader, encodeRecord, encodeTime } from '../../../src/changes/segments/frames.ts';
import { DEFAULT_FILE } from '../../../src/config/load/default-file.ts';
import { type FileAccess, realFiles } from '../../../src/config/load/file-access.ts';
import type { ClusterConfig } from '../../../src/config/types.ts';
import type { JobContext } from '../../../src/context.ts';
import { errorDetails } from '../../../src/errors.ts';
import { isShortfall } from '../../../src/format/backup-warnings.ts';
import { loadProtectedConfig } from '../../../src/installed/inherit-protection.ts';
import { encodeRevision } from '../../../src/mvcc/revision.ts';
import type { RecoverContext } from '../../../src/recover/context.ts';
import { backUpSuccessor } from '../../../src/recover/succession/first-backup.ts';
import type { BuiltCluster } from '../../../src/recover/succession/records.ts';
import { openStores } from '../../../src/store/stores.ts';
import type { Store } from '../../../src/store/types.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { HOUR_MS } from '../../../src/util/units.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

/** It is both a key and a value, so that key indexes have it too. */
const SECRET = 'hunter2-secret';
/** In protobuf: field 1, the key. */
const KEY_VALUE = Buffer.concat([Buffer.from([0x0a, SECRET.length]), Buffer.from(SECRET)]);
const IDENTITY = await generateIdentity();
const RECIPIENT = await identityToRecipient(IDENTITY);

const directory = temporaryDirectory('plain-data');
const identityFile = join(directory, 'identity');
const hostFile = join(directory, 'ca.key');
const snapshotFile = join(directory, 'snapshot.db');
const { signal } = new AbortController();
let etcd: Cluster;

interface Way {
  /** The options of the cluster in the configuration file. Without them, flags describe the cluster. */
  readonly file?: Readonly<Record<string, unknown>>;
  /** The file is the default one, and flags put it aside. */
  readonly isFileIgnored?: true;
  /** Changes the text of the file. */
  readonly edit?: (text: string) => string;
  readonly command?: 'run' | 'restore';
  readonly flags?: Readonly<Record<string, unknown>>;
  readonly env?: Readonly<Record<string, string>>;
  readonly followsEncryptedBackup?: true;
}

interface Host {
  readonly context: JobContext;
  readonly cluster: ClusterConfig;
  readonly stores: readonly Store[];
}

async function openHost(home: string, names: readonly string[], way: Way): Promise<Host> {
  const { file, isFileIgnored, flags, env, edit = String, command = 'run' } = way;
  const stores = Object.fromEntries(names.map((name) => [name, { type: 'local', path: join(home, name) }]));
  const main = { endpoints: etcd.endpoints, changes: { keep: '7d' }, ...file };
  const text = edit(JSON.stringify({ stores, clusters: { main } }));
  const files: FileAccess = {
    read: (path) => (path === DEFAULT_FILE ? text : realFiles.read(path)),
    stat: (path) => (path === DEFAULT_FILE ? file && { kind: 'file', mode: 0o600 } : realFiles.stat(path)),
  };
  const described = { cluster: 'main', endpoints: etcd.endpoints, to: names.map((name) => join(home, name)), changesKeep: '7d' };
  const usesFile = file !== undefined && isFileIgnored !== true;
  const input = { flags: { stateDir: join(home, 'state'), ...(!usesFile && described), ...flags }, env: env ?? {}, files };
  const { config } = await loadProtectedConfig({ name: command, args: [], flags: new Set() }, input);
  const cluster = Object.values(config.clusters)[0]!;
  const context = { config, signal, logger: silentLogger, progress: () => {}, now: () => new Date() };
  return { context, cluster, stores: await openStores(config, cluster.backup.stores, silentLogger) };
}

/** Segments are copied and joined only after their uploads have settled. */
function later(context: JobContext): JobContext {
  return { ...context, now: () => new Date(Date.now() + 12 * HOUR_MS) };
}

async function backUp({ context, cluster }: Host): Promise<BackupResult> {
  return (await runBackup({ caller: 'daemon', cluster: cluster.name, acceptCluster: false, onNewGeneration: 'refuse' }, context)).result;
}

/** Leaves enough local segments for a join, as a recorder does that has lost its leadership, and uploads them. */
async function uploadChanges({ context, cluster, stores }: Host, offset: bigint): Promise<void> {
  const { manifest } = (await readTrustedCatalog(stores, 'main', context)).backups[0]!;
  const local = changesDirectory(context.config, cluster);
  mkdirSync(local, { recursive: true });
  for (let index = 1n; index <= 10n; index++) {
    const main = BigInt(manifest.revision) + offset + index;
    const { clusterId, lineage } = manifest;
    const header = encodeHeader({ schema: 1, tool: 'test', cluster: 'main', clusterId, lineage, first: String(main) });
    const record = encodeRecord(encodeRevision({ main, sub: 0n, tombstone: false }), KEY_VALUE);
    const path = join(local, `${main}.tape`);
    writeFileSync(path, Buffer.concat([header, record, encodeTime(Date.now(), main)]));
    utimesSync(path, 0, 0);
  }
  await deliverChanges({ cluster: 'main' }, context);
}

const WRITERS: Readonly<Record<string, (host: Host) => Promise<unknown>>> = {
  'key index': async ({ stores, cluster, context }) => indexNewest(stores, cluster, await loadIdentities(cluster), context),
  'copy of the daemon': ({ cluster, context }) => copyMissing(cluster, later(context)),
  copy({ stores, context }) {
    const request = { cluster: 'main', id: undefined, areDestinationsNamed: true, unnamedSources: [], onWarning: () => {} };
    return copyAsRequested({ ...request, sources: stores, destinations: stores.slice(2) }, later(context));
  },
  'change log': (host) => uploadChanges(host, 10n),
  join({ cluster, context }) {
    const clearance = { coversChangeLog: () => true };
    return joinChanges(
      cluster,
      async () => ({ stay: false }),
      async () => clearance,
      later(context),
    );
  },
  async import({ stores, cluster, context }) {
    const request = {
      cluster: 'main',
      batch: new ImportBatch([]),
      recipients: cluster.encryption.recipients,
      identities: await loadIdentities(cluster),
    };
    return importSnapshot(snapshotFile, stores, request, context);
  },
  'backup with its host files': backUp,
  async recover({ stores, cluster, context }) {
    const inputs = { stores, catalog: await readTrustedCatalog(stores, 'main', context) };
    return backUpSuccessor({} as BuiltCluster, etcd.endpoints, { ...context, cluster, inputs } as RecoverContext);
  },
};

const REMOVED_BEFORE: Readonly<Record<string, readonly string[]>> = {
  // The daemon has filled this store too, and would leave nothing for the command.
  copy: ['archive/main', 'state'],
  // The segments are made up, so a backup would find that they contradict etcd.
  'backup with its host files': ['disk/main/changes', 'bucket/main/changes', 'archive/main/changes', 'state'],
};

function listObjects(home: string): string[] {
  const paths = readdirSync(home, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  return paths.map(({ parentPath, name }) => join(parentPath, name)).filter((path) => !path.startsWith(join(home, 'state')));
}

async function showsSecret(path: string): Promise<boolean> {
  const stored = createReadStream(path);
  const blocks: AsyncIterable<Buffer> = path.endsWith('.zst') ? decodeBytes(stored, path, { signal }) : stored;
  return Buffer.concat(await Array.fromAsync(blocks, (block) => Buffer.from(block))).includes(SECRET);
}

/**
 * Runs every writer on a host that had only `disk`, with a plain backup and change log, and has added two stores.
 * @returns the writers whose new objects show the secret, and those that have stored encrypted objects
 */
async function runWriters(name: string, way: Way): Promise<{ readonly plain: string[]; readonly encrypted: string[] }> {
  const home = join(directory, name.replaceAll(/\W+/g, '-'));
  const [source, disk] = [join(directory, 'before', 'disk'), join(home, 'disk')];
  cpSync(source, disk, { recursive: true, filter: (path) => !path.endsWith('/changes') });
  if (way.followsEncryptedBackup === true) await backUp(await openHost(home, ['disk'], { file: ENCRYPTING }));
  cpSync(join(source, 'main/changes'), join(disk, 'main/changes'), { recursive: true });
  const host = await openHost(home, ['disk', 'bucket', 'archive'], way);
  const [plain, encrypted]: [string[], string[]] = [[], []];
  for (const [writer, write] of Object.entries(WRITERS)) {
    for (const path of REMOVED_BEFORE[writer] ?? []) rmSync(join(home, path), { recursive: true, force: true });
    const before = new Set(listObjects(home));
    await write(host).catch((error: unknown) => expect(errorDetails(error)).toMatchObject({ code: 'refused' }));
    const added = listObjects(home).filter((path) => !before.has(path));
    if ((await Promise.all(added.map(showsSecret))).includes(true)) plain.push(writer);
    if (added.some((path) => path.endsWith('.age'))) encrypted.push(writer);
  }
  return { plain, encrypted };
}

beforeAll(async () => {
  etcd = await startCluster({ minor: '3.6', members: 1 });
  await etcd.etcdctl(['put', SECRET, SECRET]);
  writeFileSync(identityFile, IDENTITY, { mode: 0o600 });
  writeFileSync(hostFile, SECRET);
  const before = await openHost(join(directory, 'before'), ['disk'], { file: { index: { enabled: false } } });
  await backUp(before);
  await uploadChanges(before, 0n);
  const other = join(directory, 'other');
  await runInProcess(['backup', '--endpoints', etcd.endpoints[0]!, '--to', other]);
  await runInProcess(['export', 'latest', snapshotFile, '--from', other]);
});

afterAll(async () => {
  await etcd?.stop();
  removeDirectory(directory);
});

const ENCRYPTING = { encryption: { recipients: [RECIPIENT] } };

test.each<[string, Way]>([
  ['recipients in the file', { file: { ...ENCRYPTING, backup: { files: [hostFile] } } }],
  ['--recipients', { flags: { recipients: [RECIPIENT], backupFiles: [hostFile] } }],
  ['the environment variable beside a file', { file: { backup: { files: [hostFile] } }, env: { ETCD_WARDEN_RECIPIENTS: RECIPIENT } }],
  ['recipients in the file that flags put aside', { file: ENCRYPTING, isFileIgnored: true }],
  ['recipients in a file with a typo', { file: { ...ENCRYPTING, retention: { keepDayly: 7 } }, isFileIgnored: true }],
  ['an identity in the file', { file: { encryption: { identityFile } } }],
  ['an identity in the file that flags put aside', { file: { encryption: { identityFile } }, isFileIgnored: true }],
  ['--identity-file', { flags: { identityFile } }],
  ['an unnamed identity that decrypts the newest backup', { env: { ETCD_WARDEN_IDENTITY: IDENTITY }, followsEncryptedBackup: true }],
])('with %s, new data is encrypted, and no writer stores plain data', async (name, way) => {
  expect(await runWriters(name, way)).toEqual({
    plain: [],
    encrypted: expect.arrayContaining(['change log', 'import', 'backup with its host files', 'recover']),
  });
});

test.each<[string, Way]>([
  ['a forgotten flag', { followsEncryptedBackup: true }],
  ['an empty environment variable', { env: { ETCD_WARDEN_RECIPIENTS: '' }, followsEncryptedBackup: true }],
  ['an unnamed identity of other backups', { env: { ETCD_WARDEN_IDENTITY: await generateIdentity() }, followsEncryptedBackup: true }],
  ['an empty --recipients', { flags: { recipients: [''] } }],
])('with %s, no writer stores plain data, and only encrypted backups are copied', async (name, way) => {
  expect(await runWriters(name, way)).toEqual({ plain: [], encrypted: way.followsEncryptedBackup ? expect.arrayContaining(['copy']) : [] });
});

test.each<[string, Way]>([
  ['no key', { file: {} }],
  ['a leftover credential', { file: {}, env: { CREDENTIALS_DIRECTORY: directory } }],
])('with %s, a cluster that was never encrypted gets plain data from every writer', async (name, way) => {
  writeFileSync(join(directory, 'age-identity'), IDENTITY, { mode: 0o600 });
  expect(await runWriters(name, way)).toEqual({ plain: Object.keys(WRITERS), encrypted: [] });
});

const NO_YAML: Way = {
  file: { encryption: { recipients: [RECIPIENT] }, signing: { trusted: ['/keys/signing.pub'] } },
  isFileIgnored: true,
  edit: (text) => text.slice(1),
};
const NAMES_FILE = { hint: expect.stringMatching(/config\.yaml.*--no-config/) };

test('beside a file that is no YAML, only a store with plain backups gets plain data', async () => {
  const home = join(directory, 'no-yaml');
  await expect(backUp(await openHost(home, ['disk'], NO_YAML))).rejects.toMatchObject({ code: 'refused', ...NAMES_FILE });
  await backUp(await openHost(home, ['disk'], {}));
  const { stores } = await backUp(await openHost(home, ['disk', 'usb'], NO_YAML));
  expect(stores).toMatchObject([{ outcome: 'stored' }, { outcome: 'failed', error: { code: 'refused' } }]);
});

test('a file that is no YAML stops no backup if it shows no sign of a key', async () => {
  const host = await openHost(join(directory, 'no-yaml-no-key'), ['disk'], { ...NO_YAML, file: {} });
  expect(await backUp(host)).toMatchObject({ outcome: 'complete' });
});

test('beside a file that is no YAML, an unsigned backup is refused only in a store with signed ones', async () => {
  const home = join(directory, 'no-yaml-signed');
  const keyFile = join(directory, 'signing-key');
  writeFileSync(keyFile, generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  const { stores, context } = await openHost(home, ['disk'], { ...NO_YAML, command: 'restore' });
  const find = async (id: string): Promise<string> => findBackup(await readTrustedCatalog(stores, 'main', context), id).id;
  const unsigned = await backUp(await openHost(home, ['disk'], {}));
  expect(await find('latest')).toBe(unsigned.id);
  const signed = await backUp(await openHost(home, ['disk'], { file: { signing: { keyFile } }, isFileIgnored: true }));
  expect([unsigned.signed, signed.signed, await find('latest')]).toEqual([false, true, signed.id]);
  await expect(find(unsigned.id)).rejects.toMatchObject({ code: 'not-signed', ...NAMES_FILE });
});

test('a cron line without the signing key keeps working, until its store has a backup that the file trusts', async () => {
  const home = join(directory, 'cron');
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  const [keyFile, trusted] = [join(directory, 'cron-key'), join(directory, 'cron-key.pub')];
  writeFileSync(trusted, publicKey.export({ type: 'spki', format: 'pem' }));
  const way: Way = { file: { signing: { keyFile, trusted: [trusted] } }, isFileIgnored: true, flags: { to: [join(home, 'usb')] } };
  const runCronLine = async (): Promise<{ shortfalls: string[]; counted: number }> => {
    const host = await openHost(home, ['disk'], way);
    const { warnings } = await backUp(host);
    const { backups } = await readTrustedCatalog(host.stores, 'main', host.context);
    return { shortfalls: warnings.filter(isShortfall).map(({ code }) => code), counted: backups.length };
  };
  await runCronLine();
  expect(await runCronLine()).toEqual({ shortfalls: [], counted: 2 });
  const reader = await openHost(home, ['disk'], { ...way, command: 'restore' });
  expect((await readTrustedCatalog(reader.stores, 'main', reader.context)).backups).toEqual([]);

  writeFileSync(keyFile, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  expect(await runCronLine()).toEqual({ shortfalls: [], counted: 1 });
  rmSync(keyFile);
  expect(await runCronLine()).toEqual({ shortfalls: ['signing-stopped', 'not-signed'], counted: 1 });
});

test("another address and another name do not bring plain data of the file's etcd into its store", async () => {
  const home = join(directory, 'balancer');
  expect(await backUp(await openHost(home, ['disk'], { file: ENCRYPTING }))).toMatchObject({ encrypted: true });
  const way: Way = { file: { ...ENCRYPTING, endpoints: ['192.0.2.1:2379'] }, isFileIgnored: true, flags: { cluster: 'nightly' } };
  await expect(backUp(await openHost(home, ['disk'], way))).rejects.toThrow('of this etcd is encrypted, under the cluster name main');
});

test('an empty --backup-files is a shortfall once it drops host files', async () => {
  const shortfallsWith = async (path: string): Promise<string[]> => {
    const flags = { recipients: [RECIPIENT], backupFiles: [path] };
    const { warnings } = await backUp(await openHost(join(directory, 'empty-files'), ['disk'], { flags }));
    return warnings.filter(isShortfall).map(({ code }) => code);
  };
  expect([await shortfallsWith(''), await shortfallsWith(hostFile), await shortfallsWith('')]).toEqual([[], [], ['files-flag-empty']]);
});

test('a refused backup does not stop a recovery, which names the way on', async () => {
  const home = join(directory, 'recovery');
  await backUp(await openHost(home, ['disk'], { file: ENCRYPTING }));
  const notes = await WRITERS['recover']!(await openHost(home, ['disk'], {}));
  expect(notes).toEqual([{ warning: expect.stringMatching(/no backup yet: there is no key.*--accept-less-protection/) }]);
});

test('a shortfall leaves a recovery complete, which names it', async () => {
  const missing = join(directory, 'missing.key');
  const { context, cluster, stores } = await openHost(join(directory, 'shortfall'), ['disk'], {
    file: { ...ENCRYPTING, backup: { files: [hostFile, missing] } },
  });
  const journal = { owesStores: false } as BuiltCluster;
  const notes = await backUpSuccessor(journal, etcd.endpoints, { ...context, cluster, inputs: { stores } } as RecoverContext);
  expect(notes).toEqual([expect.stringMatching(/^took backup/), { warning: expect.stringContaining(`${missing} is not stored`) }]);
  expect(journal.owesStores).toBe(false);
});

test('a daemon that gets a bucket and a key takes a new base backup, and has no finding about the plain one', async () => {
  const home = join(directory, 'daemon');
  await backUp(await openHost(home, ['disk'], { file: {} }));
  const stores = Object.fromEntries(['disk', 'bucket'].map((name) => [name, { type: 'local', path: join(home, name) }]));
  const main = { endpoints: etcd.endpoints, backup: { schedule: 'off' }, changes: { keep: '7d', every: '1s' }, ...ENCRYPTING };
  await using daemon = await startDaemon({ stores, clusters: { main } });
  await etcd.etcdctl(['put', 'later', SECRET]);
  const bucket = join(home, 'bucket', 'main');
  const hasObject = (pattern: RegExp): boolean => existsSync(bucket) && listObjects(bucket).some((path) => pattern.test(path));
  await until(() => hasObject(/\.r\d+\.json$/) && hasObject(/changes.*\.age$/), 'the bucket lacks a backup or the change log');

  expect(await Promise.all(listObjects(bucket).map(showsSecret))).not.toContain(true);
  const { findings } = (await runInProcess(['status', '--json', '--config', daemon.configFile])).json<{ findings: { code: string }[] }>();
  expect(findings.filter(({ code }) => /copies|base-backup|encryption/.test(code))).toEqual([]);
});
