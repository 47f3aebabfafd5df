// @programs etcd-3.6 openssh
/** Tests signed backups end to end, with real etcd. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { generateIdentity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { writeCheck } from '../../../src/catalog/facts.ts';
import { listSegments, type Segment } from '../../../src/changes/segments/segments.ts';
import { readSignedDigest } from '../../../src/changes/segments/signature.ts';
import { runCli } from '../../support/run-cli.ts';
import { signerOfJson } from '../../../src/format/signatures.ts';
import type { Manifest } from '../../../src/format/types.ts';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { splitCommand } from '../../../src/suggest/complete.ts';
import { program } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import type { PlanJson } from '../../support/command-forms.ts';
import { freePorts } from '../../support/network/ports.ts';
import { until } from '../../support/processes.ts';
import { recordChanges, type WrittenSegment } from '../../support/backups/change-log.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { OPENSSH_KEY, trustedSigner, PEM_KEY, untrustedSigner } from '../../support/backups/signing-keys.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('signing');
const [store, oldKey, newKey] = ['store', 'old-key', 'new-key'].map((name) => join(directory, name)) as [string, string, string];
let cluster: Cluster;
let other: Cluster;
let unused: number | undefined;
beforeAll(async () => {
  writeFileSync(oldKey, OPENSSH_KEY, { mode: 0o600 });
  writeFileSync(newKey, PEM_KEY, { mode: 0o600 });
  [cluster, other] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startCluster({ minor: '3.6', members: 1 })]);
  [unused] = await freePorts(1);
  await cluster.etcdctl(['put', 'name', 'production']);
  await other.etcdctl(['put', 'name', 'test']);
});
afterAll(async () => {
  await Promise.all([cluster?.stop(), other?.stop()]);
  removeDirectory(directory);
});

interface CliResult {
  readonly code: number;
  readonly text: string;
  json<T = { readonly id: string }>(): T;
}

async function warden(...args: string[]): Promise<CliResult> {
  const output = recordedOutput();
  const endpointFlags = args.includes('--endpoints') ? [] : ['--endpoints', `http://127.0.0.1:${unused}`];
  const name = args.includes('--cluster') ? [] : ['--cluster', 'prod'];
  const code = await runCli([...args, ...endpointFlags, ...name, '--state-dir', join(directory, 'state')], {
    env: { PATH: process.env['PATH'] },
    output,
  });
  const printed = output.printed.join('\n');
  return { code, text: [printed, ...output.errLines].join('\n'), json: <T>() => JSON.parse(printed) as T };
}

async function backup(key: string | undefined, source = cluster, ...more: string[]): Promise<string> {
  const signing = key === undefined ? [] : ['--signing-key-file', key];
  const to = more.includes('--to') ? [] : ['--to', store];
  const result = await warden('backup', '--endpoints', source.endpoints[0]!, ...to, ...signing, ...more, '--json');
  expect(result.code, result.text).toBe(0);
  return result.json().id;
}

const from = (...keys: readonly string[]): string[] => ['--from', store, ...keys.flatMap((key) => ['--signing-trusted', key])];
const trustOurs = from(trustedSigner.publicKey);

async function newest(flags: readonly string[] = trustOurs): Promise<string> {
  return (await warden('show', 'latest', '--json', ...flags)).json().id;
}

function pathOf(id: string, directory = join(store, 'prod')): string {
  return join(
    directory,
    readdirSync(directory).find((name) => name.startsWith(id) && name.endsWith('.json'))!,
  );
}

let restoreCount = 0;
async function runRestore(...args: string[]): Promise<CliResult> {
  restoreCount += 1;
  return warden('restore', ...args, '--data-dir', join(directory, `restored-${restoreCount}`), '--json');
}

test('a backup of a different cluster with an edited manifest is reported, and is neither restored nor counted by retention', async () => {
  const good = await backup(oldKey);
  const otherStore = join(directory, 'away');
  const foreign = await backup(oldKey, other, '--cluster', 'test', '--to', otherStore);
  for (const name of readdirSync(join(otherStore, 'test')).filter((each) => each.startsWith(foreign)))
    cpSync(join(otherStore, 'test', name), join(store, 'prod', name));
  const path = pathOf(foreign);
  writeFileSync(path, readFileSync(path, 'utf8').replace('"cluster": "test"', '"cluster": "prod"'));

  // Without trusted keys, the forged backup is the newest one.
  expect(await newest(['--from', store])).toBe(foreign);
  expect(await newest()).toBe(good);
  const result = await runRestore('--latest', ...trustOurs);
  expect(result.code, result.text).toBe(0);
  expect(result.json<{ source: { name: string } }>().source.name).toBe(good);
  expect(await runRestore(foreign, ...trustOurs)).toMatchObject({ code: 14, text: expect.stringContaining('--accept-unsigned') });
  expect((await warden('export', foreign, join(directory, 'x.db'), ...trustOurs)).code).toBe(14);
  expect((await warden('drill', foreign, '--shared-disk', ...trustOurs)).code).toBe(14);
  expect((await warden('get', foreign, 'name', '--put', ...trustOurs)).code).toBe(14);
  expect((await warden('list', ...trustOurs)).text).toMatch(new RegExp(`1 backup without a trusted signature: ${foreign}`));
  const kept = await warden('prune', '--keep-last', '1', '--json', ...trustOurs);
  expect(kept.json<{ lines: { id: string; outcome: string }[] }>()).toMatchObject({ lines: [{ id: good, outcome: 'kept' }] });

  for (const format of ['--raw', '--yaml', '--as-stored']) {
    const refused = await warden('get', foreign, 'name', format, ...trustOurs);
    expect(refused).toMatchObject({ code: 14, text: expect.stringContaining(`get ${foreign} name ${format} --accept-unsigned`) });
  }
  for (const args of [
    [foreign, 'name', '--raw', '--accept-unsigned', ...trustOurs],
    [foreign, 'name', '--raw', '--from', store],
    [foreign, 'name', ...trustOurs],
    ['latest', 'name', '--raw', ...trustOurs],
  ])
    expect(await warden('get', ...args)).toMatchObject({ code: 0, text: expect.not.stringContaining('warning') });

  // An unsigned backup can be restored only by its ID.
  expect((await runRestore('--latest', '--accept-unsigned', ...trustOurs)).code).toBe(2);
  expect((await runRestore(foreign, '--accept-unsigned', ...trustOurs)).json()).toMatchObject({ source: { name: foreign } });
  for (const name of readdirSync(join(store, 'prod')).filter((each) => each.startsWith(foreign))) rmSync(join(store, 'prod', name));
});

test('older backups count after `sign`, and keys are rotated without a gap', async () => {
  const old = await backup(undefined, cluster, '--accept-less-protection');
  expect((await runRestore(old, ...trustOurs)).code).toBe(14);
  expect((await warden('sign', '--dry-run', ...trustOurs, '--signing-key-file', oldKey)).text).toContain(old);
  expect((await warden('sign', ...trustOurs)).code).toBe(2);
  expect(await warden('sign', '--yes', ...trustOurs, '--signing-key-file', oldKey)).toMatchObject({ code: 0 });
  expect(await newest()).toBe(old);
  expect((await warden('get', old, 'name', ...trustOurs)).text).toContain('the key index of');
  // An unsigned index could hide keys, so output for a pipe does without it.
  expect(await warden('get', old, 'name', '--raw', ...trustOurs)).toMatchObject({ code: 0, text: expect.not.stringContaining('index') });

  const both = from(trustedSigner.publicKey, untrustedSigner.publicKey);
  const next = await backup(newKey);
  expect(await newest(both)).toBe(next);
  expect(await newest()).toBe(old);
  expect((await warden('sign', '--yes', ...both, '--signing-key-file', newKey)).text).toContain('signed 2 backups');
  const { backups } = (await warden('list', '--json', ...from(untrustedSigner.publicKey))).json<{ backups: { id: string }[] }>();
  expect(backups).toHaveLength(3);
  expect((await warden('sign', '--yes', ...from(untrustedSigner.publicKey), '--signing-key-file', newKey)).text).toContain(
    'nothing to sign',
  );
});

test('a copied and an imported backup are signed too, and `get --put` reads the whole backup', async () => {
  const id = await backup(oldKey);
  const copy = join(directory, 'copy');
  expect((await warden('copy', id, '--from', store, '--to', copy)).code).toBe(0);
  expect(await newest(['--from', copy, ...trustOurs.slice(2)])).toBe(id);
  const file = join(directory, 'snapshot.db');
  expect((await warden('export', id, file, ...trustOurs)).code).toBe(0);
  const { plain } = JSON.parse(readFileSync(`${file}.manifest.json`, 'utf8')) as Manifest;
  expect(plain.sha256).toBe(createHash('sha256').update(readFileSync(file)).digest('hex'));
  expect(readFileSync(`${file}.manifest.json`)).toEqual(readFileSync(pathOf(id)));
  const imports = join(directory, 'imports');
  expect((await warden('import', file, '--to', imports, '--signing-key-file', oldKey)).code).toBe(0);
  expect((await warden('list', '--json', '--from', imports, ...trustOurs.slice(2))).json()).toMatchObject({ backups: [{}], oddities: [] });

  const shown = await warden('get', id, 'name', '--json', ...trustOurs);
  expect(shown).toMatchObject({ code: 0, text: expect.stringContaining('"indexed": true') });
  expect(shown.text).not.toContain('trusted signature');
  await cluster.etcdctl(['put', 'name', 'broken']);
  const put = ['get', id, 'name', '--put', '--yes', '--endpoints', cluster.endpoints[0]!, ...trustOurs];
  const data = join(store, 'prod', `${id}.db.zst`);
  const bytes = readFileSync(data);
  const changed = Buffer.from(bytes);
  changed[changed.length - 100]! ^= 1;
  writeFileSync(data, changed);
  expect((await warden(...put)).code).toBe(13);
  writeFileSync(data, bytes);
  expect(await warden(...put)).toMatchObject({ code: 0 });
  expect(await cluster.etcdctl(['get', 'name', '--print-value-only'])).toContain('production');
});

test('`get --raw` prints no value that was replaced behind a signed manifest', async () => {
  const own = temporaryDirectory('replaced');
  const trusting = ['--from', own, ...trustOurs.slice(2)];
  await cluster.etcdctl(['put', 'swapped', 'genuine']);
  const id = await backup(oldKey, cluster, '--to', own);
  expect(await warden('get', 'latest', 'swapped', '--raw', ...trusting)).toMatchObject({
    code: 0,
    text: expect.stringContaining('genuine'),
  });

  const path = join(own, 'prod', `${id}.db.zst`);
  writeFileSync(path, withReplacedText(readFileSync(path), 'genuine', 'changed'));
  for (const reference of ['latest', id]) {
    const result = await warden('get', reference, 'swapped', '--raw', ...trusting);
    expect(result).toMatchObject({ code: 13, text: expect.not.stringMatching(/^changed$/m) });
  }
  // Without the check, the replacement is read.
  for (const flags of [
    ['--from', own],
    [...trusting, '--accept-unsigned'],
  ])
    expect(await warden('get', 'latest', 'swapped', '--raw', ...flags)).toMatchObject({
      code: 0,
      text: expect.stringMatching(/^changed$/m),
    });
});

/** Returns an archive of one frame with other content, but with the same size and seek table. */
function withReplacedText(archive: Buffer, text: string, replacement: string): Buffer {
  const tableAt = archive.lastIndexOf(Buffer.from('5e2a4d18', 'hex'));
  const plain = zstdDecompressSync(archive.subarray(0, tableAt)).toString('latin1');
  const data = Buffer.from(plain.replaceAll(text, replacement), 'latin1');
  // Zeros instead of the final SHA-256 make room for a skippable frame, which fills the gap.
  data.fill(0, data.length - 32);
  const params = { [constants.ZSTD_c_compressionLevel]: 19, [constants.ZSTD_c_checksumFlag]: 1 };
  const frame = zstdCompressSync(data, { params });
  const padding = Buffer.alloc(tableAt - frame.length);
  padding.writeUInt32LE(0x18_4d_2a_50);
  padding.writeUInt32LE(padding.length - 8, 4);
  return Buffer.concat([frame, padding, archive.subarray(tableAt)]);
}

test('an unsigned suspect mark sends no restore to an older backup, and both ways on work', async () => {
  const own = temporaryDirectory('marked');
  const trusting = ['--from', own, ...trustOurs.slice(2)];
  const older = await backup(oldKey, cluster, '--to', own);
  await cluster.etcdctl(['put', 'marked', 'x']);
  const id = await backup(oldKey, cluster, '--to', own);
  const local = openLocalStore({ type: 'local', name: 'local', path: own }, { stateDir: directory });
  const context = { tool: 'other', now: new Date(), random: randomBytes, signal: new AbortController().signal };
  await writeCheck([local], 'prod', { kind: 'suspect', id, reason: 'forged' }, context);

  const refusal = { code: 14, text: expect.stringContaining(`${id} is newer than ${older}`) };
  expect(await runRestore('--latest', ...trusting)).toMatchObject(refusal);
  expect(await runRestore('--at', new Date().toISOString(), ...trusting)).toMatchObject(refusal);
  expect(await warden('export', 'latest', join(own, 'x.db'), ...trusting)).toMatchObject(refusal);
  expect(await warden('get', 'latest', 'name', '--raw', ...trusting)).toMatchObject(refusal);
  expect((await runRestore(older, ...trusting)).json()).toMatchObject({ source: { name: older } });
  expect((await runRestore(id, '--accept-suspect', ...trusting)).json()).toMatchObject({ source: { name: id } });
});

test('unsigned changes are not added to a signed backup', async () => {
  const id = await backup(oldKey);
  const { revision, lineage } = JSON.parse(readFileSync(pathOf(id), 'utf8')) as Manifest;
  await cluster.etcdctl(['put', 'later', 'x']);
  const record = (signer?: typeof trustedSigner) =>
    recordChanges(cluster.access(), { from: BigInt(revision), lineage, cluster: 'prod', signer });
  const put = ({ key, body }: WrittenSegment): string => {
    const path = join(store, key);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, body);
    return path;
  };
  const unsigned = await record();
  const path = put(unsigned);
  const wanted = [id, '--revision', String(unsigned.last)];
  expect(await runRestore(...wanted, ...trustOurs)).toMatchObject({ code: 14, text: expect.stringContaining('not-signed') });
  expect((await runRestore(...wanted, '--accept-unsigned', ...trustOurs)).code).toBe(0);
  const getLater = (...args: string[]) => warden('get', 'latest', 'later', ...wanted.slice(1), '--raw', ...args, ...trustOurs);
  expect(await getLater()).toMatchObject({ code: 14, text: expect.stringContaining('--raw --accept-unsigned') });
  expect(await getLater('--accept-unsigned')).toMatchObject({ code: 0, text: expect.not.stringContaining('warning') });
  rmSync(path);
  put(await record(trustedSigner));
  expect(await getLater()).toMatchObject({ code: 0, text: expect.not.stringContaining('warning') });
  const result = await runRestore(...wanted, ...trustOurs);
  expect(result.code, result.text).toBe(0);
});

test.each([
  ['signing is turned on', undefined, undefined],
  ['the key is rotated', newKey, untrustedSigner],
])('after %s, the window names the part that --at refuses, and the rest restores', async (_, earlierKey, earlierSigner) => {
  const own = temporaryDirectory('signed-later');
  const trusting = ['--from', own, '--signing-trusted', trustedSigner.publicKey];
  let recorded: bigint | undefined;
  /** @returns a time after the change */
  async function recordAfter(id: string, signer: typeof earlierSigner): Promise<string> {
    const { revision, lineage } = JSON.parse(readFileSync(pathOf(id, join(own, 'prod')), 'utf8')) as Manifest;
    await cluster.etcdctl(['put', 'after', id]);
    const { key, body, last } = await recordChanges(cluster.access(), {
      from: recorded ?? BigInt(revision),
      lineage,
      cluster: 'prod',
      signer,
    });
    recorded = last;
    mkdirSync(dirname(join(own, key)), { recursive: true });
    writeFileSync(join(own, key), body);
    // In a copied store, these times are later than all changes, so the search for a time starts at the first segment.
    const copiedAt = new Date(Date.now() + 600_000);
    utimesSync(join(own, key), copiedAt, copiedAt);
    return new Date().toISOString();
  }
  const readLimits = async (flags: string[]) =>
    (await warden('list', '--json', ...flags)).json<{ window: { limits?: { from: string; until: string }[] } }>().window.limits;
  const exportAt = (time: string) => warden('export', 'latest', join(temporaryDirectory('export'), 'at.db'), '--at', time, ...trusting);

  const unsignedAt = await recordAfter(await backup(earlierKey, cluster, '--to', own), earlierSigner);
  expect(await warden('sign', '--yes', '--from', own, '--signing-key-file', oldKey)).toMatchObject({ code: 0 });
  expect(await readLimits(['--from', own])).toBeUndefined();
  expect(await readLimits(trusting)).toMatchObject([{ reason: 'unsigned', until: null }]);

  const signedAt = await recordAfter(await backup(oldKey, cluster, '--to', own), trustedSigner);
  const [limit] = (await readLimits(trusting))!;
  const times = [limit!.from, unsignedAt, limit!.until, signedAt];
  expect(times).toEqual(times.toSorted());
  expect(await exportAt(unsignedAt)).toMatchObject({ code: 14 });
  expect(await exportAt(signedAt)).toMatchObject({ code: 0 });
  for (const command of ['status', 'doctor'])
    expect((await warden(command, '--endpoints', cluster.endpoints[0]!, ...trusting)).text).toContain('--accept-unsigned');
});

test("without a file, a plan's steps encrypt, sign and keep the host files and the key prefix, as printed", async () => {
  await using source = await startCluster({ minor: '3.6', members: 1 });
  await source.etcdctl(['put', 'name', 'planned']);
  const [planStore, hostFile] = [join(directory, 'planned'), join(directory, 'haproxy.cfg')];
  writeFileSync(hostFile, 'global');
  mkdirSync(planStore);
  const keys = ['--recipients', await identityToRecipient(await generateIdentity()), '--signing-key-file', oldKey];
  const flags = [...keys, '--backup-files', hostFile, '--key-prefix', '/own/', '--from', planStore, '--endpoints', source.endpoints[0]!];
  const { dataDir } = source.members[0]!;
  const planned = await warden('restore', '--plan', '--from-data-dir', dataDir, '--data-dir', dataDir, ...flags, '--json');
  expect(planned.text).not.toContain('no effect');
  const commandOf = (step: string): string => planned.json<PlanJson>().steps.find(({ name }) => name === step)!.commands[0]!;

  const taken = await warden(...splitCommand(commandOf('safety-copy')).words.slice(1), '--json');
  expect(taken.code, taken.text).toBe(0);
  const manifest = readFileSync(pathOf(taken.json().id, join(planStore, 'prod')));
  expect(signerOfJson(manifest)).toBe(trustedSigner.publicKey);
  expect(JSON.parse(manifest.toString())).toMatchObject({ stored: { encryption: 'age' }, files: { paths: [hostFile] } });
  expect(JSON.stringify(await source.etcdctl(['get', '--prefix', '--keys-only', '/']))).not.toContain('/etcd-warden/');
  for (const step of ['restore', 'accept']) expect(commandOf(step)).toContain(`--signing-key-file ${oldKey}`);
});

test('a daemon passes the key to its jobs, which sign backups and the change log', async () => {
  const path = join(directory, 'daemon');
  mkdirSync(path);
  const off = { schedule: 'off' };
  await using daemon = await startDaemon({
    clusters: {
      main: {
        endpoints: cluster.endpoints,
        coordinate: false,
        backup: { ...off, stores: ['local'] },
        signing: { keyFile: oldKey, trusted: [trustedSigner.publicKey] },
        changes: { keep: '1h', every: '1s', folder: join(directory, 'changes') },
        verify: off,
        doctor: off,
        drill: off,
        maintenance: { enabled: false },
      },
    },
    stores: { local: { type: 'local', path } },
  });
  const local = openLocalStore({ type: 'local', name: 'local', path }, { stateDir: directory });
  const { signal } = new AbortController();
  let value = 0;
  let segment: Segment | undefined;
  // The recorder requests the first backup itself, and then records the changes after it.
  await until(
    async () => {
      await cluster.etcdctl(['put', 'value', String((value += 1))]);
      return ([segment] = await listSegments(local, 'main', { signal })).length > 0;
    },
    () => `no change log segment was stored:\n${daemon.output()}`,
  );
  expect(await readSignedDigest(local, segment!, new Set([trustedSigner.publicKey]), { signal })).toBeDefined();
  const [manifest = ''] = readdirSync(join(path, 'main')).filter((name) => name.endsWith('.json'));
  expect(signerOfJson(readFileSync(join(path, 'main', manifest)))).toBe(trustedSigner.publicKey);
  expect(daemon.output()).not.toContain('b3BlbnNzaC1rZXk');
});

test('docs/reference/formats.md shows how to verify a signature manually', async () => {
  const page = readFileSync(join(import.meta.dirname, '../../../docs/reference/formats.md'), 'utf8');
  const script = /```sh verify-by-hand\n(.*?)```/s.exec(page)![1]!;
  const manifest = pathOf(await backup(oldKey, cluster, '--label', 'größer'));
  const PUBLIC = join(directory, 'key.pub');
  writeFileSync(PUBLIC, `${trustedSigner.publicKey} backups\n`);
  const PATH = `${dirname(program('ssh-keygen'))}:${process.env['PATH']}`;
  const check = (MANIFEST: string): string =>
    execFileSync('sh', ['-c', script], { env: { PATH, MANIFEST, PUBLIC }, encoding: 'utf8', stdio: 'pipe' });
  expect(check(manifest)).toContain('Good "etcd-warden" signature');
  const edited = join(directory, 'edited.json');
  writeFileSync(edited, readFileSync(manifest, 'utf8').replace('"prod"', '"test"'));
  expect(() => check(edited)).toThrow('Signature verification failed');
});
