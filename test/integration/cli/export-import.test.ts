// @programs age etcd etcd-3.6
/** Exports snapshots for etcd's own tools, and imports snapshots that other tools wrote. */
import { createHash } from 'node:crypto';
import { copyFileSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { minorsUnderTest, program, type EtcdMinor } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { run } from '../../support/processes.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { zipFile } from '../../support/backups/zip-file.ts';

let directory: string;
let store: string;
beforeEach(() => {
  directory = temporaryDirectory('export-import');
  store = join(directory, 'store');
});
afterEach(() => removeDirectory(directory));

/** etcd 3.4 has no etcdutl, so its etcdctl is used instead. */
function utility(minor: EtcdMinor, ...args: string[]): Promise<string> {
  const command = minor === '3.4' ? program('etcdctl', minor) : program('etcdutl', minor);
  return run(command, ['snapshot', ...args], { env: { ...process.env, ETCDCTL_API: '3' } });
}

interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
  json<T>(): T;
}

/**
 * Runs the CLI in this process, because startup would dominate the time of a child process. It uses one store, its own
 * state directory and no configuration file.
 */
async function warden(commandName: string, ...args: string[]): Promise<CliResult> {
  const output = recordedOutput();
  const code = await runCli([commandName, ...args, '--state-dir', join(directory, 'state')], { env: {}, output });
  const stdout = output.printed.map((text) => `${text}\n`).join('');
  return { code, stdout, stderr: output.errLines.join('\n'), json: <T>() => JSON.parse(stdout) as T };
}

function manifests(cluster = 'default', from = store): Manifest[] {
  return readdirSync(join(from, cluster))
    .filter((name) => name.endsWith('.json'))
    .toSorted()
    .map((name) => JSON.parse(readFileSync(join(from, cluster, name), 'utf8')) as Manifest);
}

function flipped(bytes: Buffer, at: number): Buffer {
  const copy = Buffer.from(bytes);
  copy[at]! ^= 1;
  return copy;
}

interface Imported {
  readonly results: readonly { readonly outcome: string; readonly id: string; readonly time: string; readonly keyCount: number }[];
}

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let cluster: Cluster;
  beforeAll(async () => {
    cluster = await startCluster({ minor, members: 1 });
    await cluster.fill({ keys: 60, valueBytes: 2_000, seed: 8 });
  });
  afterAll(() => cluster[Symbol.asyncDispose]());

  test('accepts an exported snapshot: status reads it, and restore builds a data directory from it', async () => {
    const taken = await warden('backup', '--endpoints', cluster.endpoints.join(','), '--to', store);
    expect(taken.code).toBe(0);
    const file = join(directory, 'snapshot.db');
    const exported = await warden('export', 'latest', file, '--from', store, '--quiet');
    expect(exported).toMatchObject({ code: 0, stderr: '' });
    expect(statSync(file).mode & 0o777).toBe(0o600);
    const [manifest] = manifests();
    expect(exported.stdout).toContain(manifest!.plain.sha256);
    expect(JSON.parse(await utility(minor, 'status', file, '--write-out=json'))).toMatchObject({ revision: Number(manifest!.revision) });
    await utility(minor, 'restore', file, '--data-dir', join(directory, 'restored'));
    expect(existsSync(join(directory, 'restored', 'member', 'snap', 'db'))).toBe(true);
    expect((await warden('verify', file)).stdout).toMatch(/ content +ok /);
    expect(await warden('verify', file, '--level', 'proved')).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('no recorded member hash') as string,
    });
  });

  test('saves a snapshot that can be imported: its keys are counted, it is unproved, and it is exported unchanged', async () => {
    const file = join(directory, 'snapshot.db');
    await cluster.etcdctl(['snapshot', 'save', file]);
    const imported = await warden('import', file, '--to', store, '--json');
    // The earlier backup left the identity key, which distinguishes this etcd from others.
    expect(imported.json<Imported>().results).toMatchObject([{ outcome: 'imported', keyCount: 61 }]);
    expect(manifests()[0]).toMatchObject({
      imported: { name: 'snapshot.db', members: 1, sha256: createHash('sha256').update(readFileSync(file)).digest('hex') },
      unproved: { code: 'imported' },
      lineage: '0000000000000000',
      keyCount: 61,
    });
    const verified = await warden('verify', '--from', store, '--json');
    expect(verified.json<{ results: object[] }>().results).toMatchObject([{ level: 'content', outcome: 'ok', code: 'unproved' }]);
    const out = join(directory, 'out.db');
    expect((await warden('export', 'latest', out, '--from', store)).code).toBe(0);
    expect(readFileSync(out).equals(readFileSync(file))).toBe(true);
  });
});

describe('with one cluster', () => {
  let cluster: Cluster;
  let shared: string;
  let saved: string;
  beforeAll(async () => {
    shared = temporaryDirectory('export-import-shared');
    cluster = await startCluster({ minor: '3.6', members: 1 });
    await cluster.fill({ keys: 80, valueBytes: 3_000, seed: 9 });
    saved = join(shared, 'snapshot.db');
    await cluster.etcdctl(['snapshot', 'save', saved]);
  });
  afterAll(async () => {
    await cluster[Symbol.asyncDispose]();
    removeDirectory(shared);
  });
  const backup = (): Promise<CliResult> => warden('backup', '--endpoints', cluster.endpoints.join(','), '--to', store);
  const dataObject = (): string =>
    join(
      store,
      'default',
      readdirSync(join(store, 'default')).find((name) => name.endsWith('.db.zst'))!,
    );

  test('an export overwrites nothing without --force, follows no symlink, and cleans up after a killed export', async () => {
    await backup();
    const file = join(directory, 'snapshot.db');
    const victim = join(directory, 'victim');
    writeFileSync(victim, 'untouched');
    symlinkSync(victim, `${file}.part`);
    expect((await warden('export', 'latest', file, '--from', store)).code).toBe(0);
    expect(readFileSync(victim, 'utf8')).toBe('untouched');
    const before = readFileSync(file);
    expect(await warden('export', 'latest', file, '--from', store)).toMatchObject({ code: 14, stderr: expect.stringContaining('--force') });
    expect((await warden('export', 'latest', file, '--force', '--from', store)).code).toBe(0);
    expect(readFileSync(file).equals(before)).toBe(true);
    expect(await warden('export', 'latest', directory, '--from', store)).toMatchObject({ code: 2 });
    expect(await warden('export', 'latest', join(directory, 'no', 'such'), '--from', store)).toMatchObject({ code: 1 });
    expect(existsSync(`${file}.part`)).toBe(false);
  });

  test('an export to stdout writes the same bytes, and a damaged backup gives exit code 13 and a message', async () => {
    await backup();
    const file = join(directory, 'snapshot.db');
    await warden('export', 'latest', file, '--from', store);
    const script = `"$1" "$2" export latest - --from "$3" --state-dir "$4" > "$5"`;
    const streamed = join(directory, 'streamed.db');
    await run('sh', ['-c', script, 'sh', process.execPath, WARDEN, store, join(directory, 'state'), streamed]);
    expect(readFileSync(streamed).equals(readFileSync(file))).toBe(true);
    expect(await warden('export', 'latest', '-', '--json', '--from', store)).toMatchObject({ code: 2 });
    const bytes = readFileSync(dataObject());
    bytes[bytes.length - 20]! ^= 1;
    writeFileSync(dataObject(), bytes);
    const broken = await warden('export', 'latest', '-', '--from', store);
    expect(broken).toMatchObject({ code: 13, stderr: expect.stringContaining('the snapshot is incomplete or damaged') });
    const gone = join(directory, 'gone.db');
    expect(await warden('export', 'latest', gone, '--from', store)).toMatchObject({ code: 13 });
    expect(readdirSync(directory).filter((name) => name.startsWith('gone'))).toEqual([]);
  });

  test('a damaged copy is skipped in favor of the copy on another store', async () => {
    const second = join(directory, 'second');
    const config = join(directory, 'config.yaml');
    const stores = { disk: { type: 'local', path: store }, second: { type: 'local', path: second } };
    writeFileSync(
      config,
      JSON.stringify({ clusters: { default: { endpoints: cluster.endpoints } }, stores, stateDir: join(directory, 'state') }),
    );
    expect((await warden('backup', '--config', config)).code).toBe(0);
    const bytes = readFileSync(dataObject());
    bytes[100]! ^= 1;
    writeFileSync(dataObject(), bytes);
    const file = join(directory, 'snapshot.db');
    const exported = await warden('export', 'latest', file, '--config', config);
    expect(exported).toMatchObject({ code: 0, stdout: expect.stringContaining(' from second to ') });
    expect((await warden('verify', file)).code).toBe(0);
  });

  test('a zip archive from RKE2 or k3s is imported with the time in its name', async () => {
    const name = 'etcd-snapshot-node-a-1763805600';
    const zip = join(directory, `${name}.zip`);
    writeFileSync(zip, zipFile([{ name, plain: readFileSync(saved) }]));
    const { results } = (await warden('import', zip, '--to', store, '--json')).json<Imported>();
    expect(results).toMatchObject([{ outcome: 'imported', time: '2025-11-22T10:00:00.000Z', keyCount: 80 }]);
    const out = join(directory, 'out.db');
    await warden('export', results[0]!.id, out, '--from', store);
    expect(readFileSync(out).equals(readFileSync(saved))).toBe(true);
    expect(manifests()[0]!.imported!.sha256).toBe(createHash('sha256').update(readFileSync(zip)).digest('hex'));
    expect(readdirSync(join(directory, 'state', 'scratch'))).toEqual([]);
  });

  test('an RKE archive is imported, verified and restored without unpacking, and the secrets next to the snapshot are not read', async () => {
    const name = '2021-01-08T21:16:56Z_etcd';
    const zip = join(directory, `${name}.zip`);
    const state = Buffer.from('{"desiredState":{"certificatesBundle":{"kube-ca":{"key":"secret"}}}}');
    const archive = zipFile([
      { name: `/backup/${name}`, plain: readFileSync(saved) },
      { name: `/backup/${name}.rkestate`, plain: state },
    ]);
    writeFileSync(zip, archive);
    const { results } = (await warden('import', zip, '--to', store, '--json')).json<Imported>();
    expect(results).toMatchObject([{ outcome: 'imported', time: '2021-01-08T21:16:56.000Z', keyCount: 80 }]);
    const verified = await warden('verify', zip);
    expect(verified.code, verified.stderr).toBe(0);
    const restored = await warden('restore', zip, '--data-dir', join(directory, 'data'), '--etcd-version', '3.6');
    expect(restored.code, restored.stderr).toBe(0);
    expect(existsSync(join(directory, 'data', 'member', 'snap', 'db'))).toBe(true);
    expect(readdirSync(join(directory, 'state', 'scratch'))).toEqual([]);
  });

  test('a copy of member/snap/db, as kubeadm leaves it, gets the trailer that a restore requires', async () => {
    const stopped = await startCluster({ minor: '3.6', members: 1 });
    try {
      await stopped.fill({ keys: 20, valueBytes: 500, seed: 4 });
      const [member] = stopped.members;
      await member!.stop();
      copyFileSync(join(member!.dataDir, 'member', 'snap', 'db'), join(directory, 'db'));
    } finally {
      await stopped.stop();
    }
    const imported = await warden('import', join(directory, 'db'), '--to', store, '--json');
    expect(imported.json<Imported>().results).toMatchObject([{ outcome: 'imported', keyCount: 20 }]);
    const out = join(directory, 'out.db');
    expect((await warden('export', 'latest', out, '--from', store)).code).toBe(0);
    await utility('3.6', 'restore', out, '--data-dir', join(directory, 'restored'));
    expect(await warden('export', join(directory, 'db'), join(directory, 'raw.db'))).toMatchObject({ code: 14 });
  });

  test('imports are outside the history of the cluster: they start no generation, are never a parent, and are never `latest`', async () => {
    const future = join(directory, 'kept.db');
    copyFileSync(saved, future);
    expect((await warden('import', future, '--to', store)).code).toBe(0);
    expect((await backup()).code).toBe(0);
    // This snapshot is saved after the backup, so its time is newer.
    await cluster.etcdctl(['put', 'one', 'more']);
    const later = join(directory, 'later.db');
    await cluster.etcdctl(['snapshot', 'save', later]);
    expect((await warden('import', later, future, '--to', store, '--json')).json<Imported>().results).toMatchObject([
      { outcome: 'imported' },
      { outcome: 'present' },
    ]);
    const second = await backup();
    expect(second).toMatchObject({ code: 0 });
    expect(second.stdout).not.toContain('generation');
    const own = manifests().filter((manifest) => manifest.imported === undefined);
    expect(own).toHaveLength(2);
    expect(own[1]).toMatchObject({ lineage: own[0]!.lineage, parent: own[0]!.id });
    expect((await warden('show', 'latest', '--from', store)).stdout).toContain(own[1]!.id);
    const listed = await warden('list', '--from', store);
    expect(listed.stdout.match(/complete, imported/g)).toHaveLength(2);
    expect(listed.stdout).not.toContain('is not accepted');
  });

  test('invalid snapshot files are refused, each with its reason, and nothing from them is stored', async () => {
    const bad: [name: string, damage: (snapshot: Buffer) => Buffer, code: string, sentence: RegExp][] = [
      [
        'trailer',
        (bytes) => Buffer.concat([bytes.subarray(0, -1), Buffer.from([bytes.at(-1)! ^ 1])]),
        'snapshot-hash-mismatch',
        /its trailer records/,
      ],
      // The bit is flipped inside a value, where no page or record check detects it. The value is searched for because
      // the file layout differs between runs.
      ['flipped', (bytes) => flipped(bytes, bytes.lastIndexOf('/fill/00000030') + 1_000), 'snapshot-hash-mismatch', /its trailer records/],
      ['cut', (bytes) => bytes.subarray(0, 70_000), 'bolt-damaged', /cut.db is incomplete: it has only 68.4 KiB of /],
      ['longer', (bytes) => Buffer.concat([bytes, Buffer.from('x')]), 'snapshot-wrong-length', /a snapshot of its database has/],
      ['text', () => Buffer.from('not a database, whatever its name says'), 'not-bolt', /not an etcd (3 )?snapshot/],
      ['empty', () => Buffer.alloc(0), 'not-bolt', /empty/],
    ];
    const files = bad.map(([name, damage]) => {
      const file = join(directory, `${name}.db`);
      writeFileSync(file, damage(readFileSync(saved)));
      return file;
    });
    const refused = await warden('import', ...files, '--to', store, '--json');
    expect(refused.code).toBe(1);
    expect(refused.json<Imported>().results).toMatchObject(
      bad.map(([, , code, pattern]) => ({ outcome: 'failed', error: { code, message: expect.stringMatching(pattern) } })),
    );
    const left = existsSync(store) ? readdirSync(store, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile()) : [];
    expect(left.map(({ name }) => name).filter((name) => /db|json$/.test(name))).toEqual([]);
    expect(await warden('import', files[0]!, '--to', store)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('its trailer records'),
    });
  });

  test('a bad file among several gets its own result, and impossible times are refused', async () => {
    const bad = join(directory, 'bad.db');
    writeFileSync(bad, 'no');
    const both = await warden('import', saved, bad, '--to', store, '--json');
    expect(both.code).toBe(3);
    expect(both.json<Imported>().results).toMatchObject([{ outcome: 'imported' }, { outcome: 'failed', error: { code: 'not-bolt' } }]);
    expect(await warden('import', saved, bad, '--time', '2026-01-01', '--to', store)).toMatchObject({ code: 2 });
    expect(await warden('import', saved, '--time', '2999-01-01', '--to', store)).toMatchObject({ code: 2 });
    const future = join(directory, 'future.db');
    copyFileSync(saved, future);
    utimesSync(future, 4_000_000_000, 4_000_000_000);
    expect(await warden('import', future, '--to', store)).toMatchObject({ code: 2, stderr: expect.stringContaining('--time') });
    expect(await warden('import', join(directory, 'none.db'), '--to', store)).toMatchObject({ code: 10 });
    mkdirSync(join(directory, 'dir'));
    expect(await warden('import', join(directory, 'dir'), '--to', store)).toMatchObject({ code: 2 });
  });

  test('an import is encrypted like any backup, and can be exported with the identity', async () => {
    const keys = await run(program('age-keygen'), []);
    const identityFile = join(directory, 'identity');
    writeFileSync(identityFile, keys, { mode: 0o600 });
    const recipient = /public key: (\S+)/.exec(keys)![1]!;
    expect((await warden('import', saved, '--to', store, '--recipients', recipient)).code).toBe(0);
    expect(readdirSync(join(store, 'default')).some((name) => name.endsWith('.db.zst.age'))).toBe(true);
    const out = join(directory, 'out.db');
    expect(await warden('export', 'latest', out, '--from', store)).toMatchObject({ code: 12 });
    expect((await warden('export', 'latest', out, '--from', store, '--identity-file', identityFile)).code).toBe(0);
    expect(readFileSync(out).equals(readFileSync(saved))).toBe(true);
    // An encrypted file can be imported directly, and stays encrypted.
    const encrypted = join(
      store,
      'default',
      readdirSync(join(store, 'default')).find((name) => name.endsWith('.db.zst.age'))!,
    );
    const other = join(directory, 'other');
    expect((await warden('import', encrypted, '--to', other, '--identity-file', identityFile)).code).toBe(0);
    expect(manifests('default', other)[0]).toMatchObject({ stored: { encryption: 'age' }, keyCount: 80 });
  });
});
