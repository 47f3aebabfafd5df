// @programs etcd-3.6
/** Tests malicious and malformed input through the commands, as users encounter it. */
import { createHash } from 'node:crypto';
import { closeSync, ftruncateSync, openSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { openBolt } from '../../../src/boltdb/bolt.ts';
import { check } from '../../../src/boltdb/check.ts';
import type { RandomAccess } from '../../../src/boltdb/random-access.ts';
import { runCli } from '../../support/run-cli.ts';
import { WardenError } from '../../../src/errors.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { BackupResult } from '../../../src/backup/backup.ts';
import { readHead } from '../../../src/mvcc/head.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startFakeMember } from '../../support/etcd/fake-member.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { seeded } from '../../support/random.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode } from '../../support/etcd/protobuf.ts';

interface CliResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command line in this process. */
async function warden(...args: readonly string[]): Promise<CliResult> {
  const output = recordedOutput();
  const code = await runCli(args, { env: {}, output });
  return { code, stdout: output.printed.join('\n'), stderr: output.errLines.join('\n') };
}

/** Two X25519 identities and their recipients, generated only for these tests. */
const OURS = { identity: '', recipient: '' };
const FOREIGN = { identity: '', recipient: '' };

let directory: string;
let cluster: Cluster;
/** Unencrypted and encrypted backups of the same cluster. */
let plain: Product;
let encrypted: Product;
let first: BackupResult;
let second: BackupResult;
let secret: BackupResult;
/** The store contents before a test corrupted them. */
let originals: Map<string, Buffer>;

const LARGE = Buffer.alloc(1.5 * 1024 * 1024 - 64, 'L');
const VERSION_36 = 'storageVersion3.6.0';
const BINARY_KEY = Buffer.from([0xff, 0xfe, 0x00, 0x80]);

beforeAll(async () => {
  const age = await import('age-encryption');
  for (const pair of [OURS, FOREIGN]) {
    pair.identity = await age.generateIdentity();
    pair.recipient = await age.identityToRecipient(pair.identity);
  }
  directory = temporaryDirectory('inspect-faults');
  cluster = await startCluster({ minor: '3.6' });
  // etcd writes its storage version a few seconds after it starts. Until then, its status reports 3.5.
  const client = new MemberClient(cluster.access(), cluster.endpoints[0]!);
  await until(async () => (await client.status()).storageVersion?.startsWith('3.6') === true, 'no storage version');
  client.close();
  const put = (key: string | Buffer, value: string | Buffer): Promise<unknown> =>
    cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, key], [2, value]));
  for (let at = 0; at < 40; at++) await put(`/app/${at % 20}`, `value ${at}`);
  await put('/empty', '');
  await put(BINARY_KEY, Buffer.from([0, 0xff, 0x1b]));
  await put('/large', LARGE);
  const identityFile = join(directory, 'identity');
  writeFileSync(identityFile, `${OURS.identity}\n`, { mode: 0o600 });
  writeFileSync(join(directory, 'stranger'), `${FOREIGN.identity}\n`, { mode: 0o600 });
  // Random data gives the encrypted objects several chunks.
  const random = seeded(3);
  for (let at = 0; at < 4; at++) await put(`/noise/${at}`, random.fill(Buffer.alloc(100_000)));
  plain = product({ directory: join(directory, 'plain'), cluster, clusterOptions: { coordinate: false } });
  encrypted = product({
    directory: join(directory, 'sealed'),
    cluster,
    clusterOptions: { coordinate: false, encryption: { recipients: [OURS.recipient], identityFile } },
  });
  first = await plain.backup();
  secret = await encrypted.backup();
  await put('/app/1', 'changed later');
  second = await plain.backup();
}, 120_000);
afterAll(async () => {
  await cluster?.stop();
  removeDirectory(directory);
});

beforeEach(() => {
  originals = new Map([plain, encrypted].flatMap(({ disk }) => files(disk).map((path) => [path, readFileSync(path)] as const)));
});
afterEach(() => {
  for (const { disk } of [plain, encrypted]) for (const path of files(disk)) if (!originals.has(path)) rmSync(path);
  for (const [path, bytes] of originals) writeFileSync(path, bytes);
});

function files(root: string): string[] {
  return readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
}

function dataOf({ disk }: Product, { id }: Pick<BackupResult, 'id'>): string {
  return files(disk).find((path) => path.includes(`${id}.db.zst`))!;
}

function indexOf({ disk }: Product, { id }: Pick<BackupResult, 'id'>): string | undefined {
  return files(disk).find((path) => path.includes(`${id}.index.zst`));
}

function manifestOf({ disk }: Product, { id, revision }: Pick<BackupResult, 'id' | 'revision'>): string {
  return join(disk, 'main', `${id}.r${revision}.json`);
}

/** Returns the uncompressed bytes of a backup, including the trailer. */
function snapshotBytes(): Buffer {
  return zstdDecompressSync(readFileSync(dataOf(plain, first)));
}

function on({ configPath }: Product): string[] {
  return ['--config', configPath];
}

/** Expects the given exit code and message, and nothing on stdout that looks like a result. */
function expectRefused({ code, stdout, stderr }: CliResult, expectedCode: number | readonly number[], pattern: RegExp): void {
  expect([expectedCode].flat(), `${stdout}\n${stderr}`).toContain(code);
  expect(`${stdout}\n${stderr}`).toMatch(pattern);
  expect(stdout).not.toContain('value 2');
}

describe('unusual cluster contents', () => {
  test('empty values, 1.5 MiB values and non-UTF-8 keys work with verify --level proved, keys, get and export', async () => {
    const verified = await warden('verify', first.id, '--level', 'proved', '--json', ...on(plain));
    expect(verified.code, verified.stdout + verified.stderr).toBe(0);
    expect(JSON.parse(verified.stdout)).toMatchObject({ results: [{ level: 'proved', outcome: 'ok', keyCount: 27 }] });

    const keys = await warden('keys', first.id, '--json', ...on(plain));
    expect(keys.code, keys.stderr).toBe(0);
    expect(keys.stdout).toContain(BINARY_KEY.toString('base64'));
    expect((await warden('keys', first.id, ...on(plain))).stdout).toContain('\\xff\\xfe\\x00\\x80');

    const empty = await warden('get', first.id, '/empty', '--json', ...on(plain));
    expect(JSON.parse(empty.stdout)).toMatchObject({ valueBytes: 0, value: '' });
    const large = await warden('get', first.id, '/large', '--raw', ...on(plain));
    expect(large.stdout === LARGE.toString()).toBe(true);
    const binary = await warden('get', first.id, BINARY_KEY.toString('base64'), '--base64-key', ...on(plain));
    expect(binary.code, binary.stderr).toBe(0);
    // eslint-disable-next-line no-control-regex
    expect(/[\u0000-\u0009\u000b-\u001f]/.test(binary.stdout)).toBe(false);

    const path = join(directory, 'exported.db');
    expect((await warden('export', first.id, path, ...on(plain))).code).toBe(0);
    expect(readFileSync(path).equals(snapshotBytes())).toBe(true);
    const file = await warden('verify', path, '--json');
    expect(file.code, file.stdout).toBe(0);
    expect(JSON.parse(file.stdout)).toMatchObject({
      level: 'content',
      outcome: 'ok',
      keyCount: 27,
      revision: first.revision,
      trailer: true,
    });
  });

  test('a backup of an empty cluster is proved, has no keys, and exports intact', async () => {
    await using nothing = await startCluster({ minor: '3.6' });
    const empty = product({ directory: join(directory, 'empty'), cluster: nothing });
    const { id } = await empty.backup();
    const verified = await warden('verify', id, '--level', 'proved', ...on(empty));
    expect(verified.code, verified.stdout + verified.stderr).toBe(0);
    const keys = await warden('keys', id, '--json', ...on(empty));
    expect(keys.code, keys.stderr).toBe(0);
    expectRefused(await warden('get', id, '/app/1', ...on(empty)), 10, /has no key/);
    const path = join(directory, 'empty.db');
    expect((await warden('export', id, path, ...on(empty))).code).toBe(0);
    expect((await warden('verify', path)).code).toBe(0);
  });
});

describe('objects that do not match their names', () => {
  test('verify and get reject a manifest that is stored under the name of a different backup', async () => {
    writeFileSync(manifestOf(plain, first), readFileSync(manifestOf(plain, second)));
    expectRefused(await warden('verify', first.id, ...on(plain)), [10, 13], /./);
    expectRefused(await warden('get', first.id, '/app/1', ...on(plain)), [10, 13], /./);
    // The other backup is unaffected.
    expect((await warden('verify', second.id, ...on(plain))).code).toBe(0);
  });

  test('data from a different backup is never returned, whatever its length, with or without the index', async () => {
    const index = indexOf(plain, first);
    writeFileSync(dataOf(plain, first), readFileSync(dataOf(plain, second)));
    expectRefused(await warden('verify', first.id, ...on(plain)), 13, /stored bytes of/);
    for (const there of [true, false]) {
      if (!there && index !== undefined) rmSync(index);
      const got = await warden('get', first.id, '/app/1', ...on(plain));
      expect(got.stdout).not.toContain('changed later');
      expectRefused(await warden('export', first.id, '-', ...on(plain)), [10, 13], /./);
    }
  });

  test('an index from a different backup, or a truncated one, slows get down but never changes the result', async () => {
    const [index, other] = [indexOf(plain, first), indexOf(plain, second)];
    expect(index).toBeDefined();
    const original = readFileSync(index!);
    for (const bytes of [
      readFileSync(other!),
      original.subarray(0, original.length >> 1),
      original.subarray(0, original.length - 1),
      Buffer.alloc(0),
    ]) {
      writeFileSync(index!, bytes);
      const got = await warden('get', first.id, '/app/1', ...on(plain));
      expect(got.code, got.stderr).toBe(0);
      expect(got.stdout).toContain('value 21');
      expect(got.stderr).toMatch(/index.*reading the whole file instead/);
    }
    const repaired = await warden('verify', first.id, '--repair-index', ...on(plain));
    expect(repaired.code, repaired.stdout + repaired.stderr).toBe(0);
    expect((await warden('get', first.id, '/app/1', ...on(plain))).stderr).not.toContain('index');
  });

  test('verify detects an incorrect seek table, and get returns no wrong data', async () => {
    const path = dataOf(plain, first);
    const bytes = readFileSync(path);
    // Swap the first and last entries of the table. Each has eight bytes, and only the last frame is not full.
    const last = bytes.length - 9 - 8;
    const table = last + 8 - bytes.readUInt32LE(bytes.length - 9) * 8;
    const corrupted = Buffer.from(bytes);
    bytes.copy(corrupted, table, last, last + 8);
    bytes.copy(corrupted, last, table, table + 8);
    writeFileSync(path, corrupted);
    expectRefused(await warden('verify', first.id, ...on(plain)), 13, /./);
    expectRefused(await warden('get', first.id, '/app/1', ...on(plain)), [1, 13], /./);
    // The stored length of one frame is correct, but its plain length is not.
    const longer = Buffer.from(bytes);
    longer.writeUInt32LE(longer.readUInt32LE(table + 4) - 512, table + 4);
    writeFileSync(path, longer);
    expectRefused(await warden('get', first.id, '/app/1', ...on(plain)), [1, 13], /./);
  });
});

describe('files that are not snapshots', () => {
  const cases: readonly (readonly [string, () => Buffer | string, RegExp])[] = [
    ['an empty file', () => '', /empty/],
    ['noise', () => seeded(5).fill(Buffer.alloc(300_000)), /not an etcd (3 )?snapshot|not a bbolt database|no valid bbolt meta/],
    ['a frame that claims 8 GiB', () => frameOf(8 * 2 ** 30), /a window of 8\.00 GiB/],
    ['an etcd 2 snapshot', () => `\x08\x12\x10\x34{"Root":{"Path":"/","CreatedIndex":0}}`, /etcd 2/],
    ['a JSON export', () => '{"header":{},"kvs":[]}', /JSON/],
    ['a gzip file', () => Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0]), /gzip/],
  ];

  test.each(cases)('%s is identified by verify, keys, get and export, and import stores nothing from it', async (_what, content, args) => {
    const path = join(directory, 'strange');
    writeFileSync(path, content());
    const before = process.memoryUsage().rss;
    for (const commandArgs of [
      ['verify', path],
      ['keys', path],
      ['get', path, '/app/1'],
      ['export', path, '-'],
    ])
      expectRefused(await warden(...commandArgs), 13, args);
    const stored = files(plain.disk).length;
    expectRefused(await warden('import', path, ...on(plain)), [1, 3, 13], args);
    expect(files(plain.disk).length).toBe(stored);
    expect(process.memoryUsage().rss - before).toBeLessThan(200 * 2 ** 20);
  });

  test('a truncated or extended snapshot is refused', async () => {
    const bytes = snapshotBytes();
    const path = join(directory, 'cut.db');
    for (const [what, length] of [
      ['cut', bytes.length - 1000],
      ['added', bytes.length + 7],
    ] as const) {
      writeFileSync(path, bytes);
      const file = openSync(path, 'r+');
      ftruncateSync(file, length);
      closeSync(file);
      const { code, stdout, stderr } = await warden('verify', path);
      expect(code, what + stdout + stderr).toBe(13);
    }
  });

  test('a flipped bit is detected anywhere in a file with a trailer; without one, the file only passes with a note that values were not checked', async () => {
    const bytes = snapshotBytes();
    const path = join(directory, 'flipped.db');
    const random = seeded(11);
    for (let round = 0; round < 25; round++) {
      const flipped = Buffer.from(bytes);
      flipped[random.below(flipped.length)]! ^= 1 << random.below(8);
      writeFileSync(path, flipped);
      expect((await warden('verify', path)).code).toBe(13);
      writeFileSync(path, flipped.subarray(0, flipped.length - 32));
      const bare = await warden('verify', path, '--json');
      expect([0, 13]).toContain(bare.code);
      if (bare.code === 0)
        expect(JSON.parse(bare.stdout)).toMatchObject({ level: 'content', reason: expect.stringContaining('no trailer') as string });
      for (const commandArgs of [['keys', path] as const, ['get', path, '/app/1'] as const]) {
        const called = await warden(...commandArgs);
        expect([0, 10, 13], called.stderr).toContain(called.code);
      }
    }
  });

  test('the keys of a file with a newer schema can be read, but neither verify nor import accepts it', async () => {
    const bytes = snapshotBytes();
    // Free pages contain older copies of the same leaf.
    for (let at = bytes.indexOf(VERSION_36); at >= 0; at = bytes.indexOf(VERSION_36, at + 1)) bytes.write('storageVersion4.0.0', at);
    const database = bytes.subarray(0, bytes.length - 32);
    const path = join(directory, 'newer.db');
    writeFileSync(path, Buffer.concat([database, createHash('sha256').update(database).digest()]));
    const got = await warden('get', path, '/app/1');
    expect(got.code, got.stderr).toBe(0);
    expect(got.stdout).toContain('value 21');
    for (const called of [got, await warden('keys', path)])
      expect(called.stderr).toMatch(/^note: .*newer\.db may contain more than is shown: it was written by etcd 4\.0/m);
    expectRefused(await warden('verify', path), 14, /written by etcd 4\.0, and this version supports/);
    expectRefused(await warden('import', path, ...on(plain)), [1, 3, 14], /written by etcd 4\.0/);
  });
});

describe('a member whose database is internally damaged', () => {
  test('a snapshot with a correct SHA-256 and a damaged page is kept, marked suspect with page and reason, and does not count as a backup', async () => {
    await using member = await startFakeMember({ memberId: 1n, name: 'm1', snapshot: { database: await damagedInside() } });
    const subject = product({
      directory: join(directory, 'damaged'),
      cluster: { endpoints: [member.endpoint] },
      clusterOptions: { coordinate: false, discover: false },
    });
    const taken = await warden('backup', '--json', ...on(subject));
    expect(taken.code, taken.stderr).toBe(13);
    const { id, suspect } = JSON.parse(taken.stdout) as { id: string; suspect: string };
    expect(suspect).toMatch(/page \d+/);
    const verified = await warden('verify', id, '--json', ...on(subject));
    expect(verified.code).toBe(13);
    expect(JSON.parse(verified.stdout)).toMatchObject({
      results: [{ outcome: 'failed', reason: expect.stringMatching(/page \d+/) as string }],
    });
    expect((await warden('show', id, ...on(subject))).stdout).toMatch(/suspect/);
    // The backup protects nothing.
    expect((await warden('list', ...on(subject))).stdout).toMatch(/damaged, suspect.*FAILED/);
    // Data is either still readable or reported as damaged.
    for (const args of [
      ['get', id, '/app/1'],
      ['keys', id],
    ]) {
      const { code, stderr } = await warden(...args, ...on(subject));
      expect([0, 13], stderr).toContain(code);
    }
  });
});

/** Returns a real database with a damaged page that is not needed to read the head of its history. */
async function damagedInside(): Promise<Buffer> {
  const bytes = snapshotBytes();
  const database = bytes.subarray(0, bytes.length - 32);
  const random = seeded(23);
  for (;;) {
    const damaged = Buffer.from(database);
    damaged[random.below(damaged.length / 4096) * 4096 + random.below(64)]! ^= 0xff;
    const file: RandomAccess = {
      size: damaged.length,
      async read(offset, length) {
        if (offset + length > damaged.length) throw new WardenError('bolt-damaged', 'outside');
        return damaged.subarray(offset, offset + length);
      },
    };
    const intact = await check(file).then(
      () => true,
      () => false,
    );
    const head = await openBolt(file)
      .then((db) => readHead(db))
      .catch(() => undefined);
    if (!intact && head?.revision === BigInt(first.revision)) return damaged;
  }
}

describe('encrypted backups', () => {
  const commandsFor = (id: string): readonly (readonly string[])[] => [
    ['verify', id, '--level', 'proved'],
    ['keys', id],
    ['get', id, '/app/1'],
    ['export', id, '-'],
  ];

  test('without an identity, or with the wrong one, every command exits with code 12 and reports why', async () => {
    const elsewhere = ['--from', encrypted.disk];
    for (const args of commandsFor(secret.id)) {
      expectRefused(await warden(...args, ...elsewhere), 12, /identity|identities/);
      expectRefused(await warden(...args, ...elsewhere, '--identity-file', join(directory, 'stranger')), 12, /identity|identities/);
      const right = await warden(...args, ...elsewhere, '--identity-file', join(directory, 'identity'));
      expect(right.code, `${args[0]} ${right.stderr} ${right.stdout}`).toBe(0);
    }
    expect((await warden('verify', secret.id, '--level', 'stored', ...elsewhere)).code).toBe(0);
  });

  test('verify detects a truncated tag, swapped chunks and a chunk from a different file, and no command returns their data', async () => {
    const path = dataOf(encrypted, secret);
    const original = readFileSync(path);
    const other = readFileSync(dataOf(encrypted, await encrypted.backup()));
    const [payload, otherPayload] = [startOfChunks(original), startOfChunks(other)];
    const chunk = 64 * 1024 + 16;
    const swapped = Buffer.from(original);
    original.copy(swapped, payload, payload + chunk, payload + 2 * chunk);
    original.copy(swapped, payload + chunk, payload, payload + chunk);
    const foreign = Buffer.from(original);
    other.copy(foreign, payload, otherPayload, otherPayload + chunk);
    for (const [what, bytes] of [
      ['truncated tag', original.subarray(0, original.length - 3)],
      ['swapped chunks', swapped],
      ['foreign chunk', foreign],
    ] as const) {
      writeFileSync(path, bytes);
      for (const args of commandsFor(secret.id)) {
        const called = await warden(...args, ...on(encrypted));
        // With an intact index, `keys` does not read the data object.
        if (called.code === 0 && args[0] === 'keys') continue;
        expectRefused(called, [1, 10, 13], /./);
        expect(called.code, `${what} ${args[0]}`).not.toBe(0);
      }
    }
  });
});

/** Returns the offset after the header of an age file, its MAC and the 16-byte nonce. */
function startOfChunks(file: Buffer): number {
  const mac = file.indexOf('\n---', 0, 'latin1');
  return file.indexOf('\n', mac + 1) + 1 + 16;
}

describe('a store that changes during a read', () => {
  test('data read before and after the change is never accepted as one backup', async () => {
    const path = dataOf(plain, first);
    const other = join(directory, 'other');
    writeFileSync(other, readFileSync(dataOf(plain, second)));
    const output = recordedOutput();
    // Replace the file as a sync tool does, by renaming another file over it during or just after the read.
    const args = ['verify', first.id, '--json', ...on(plain)];
    const running = runCli(args, { env: {}, output });
    await new Promise((resolve) => setImmediate(resolve));
    renameSync(other, path);
    const code = await running;
    const text = output.printed.join('\n') + output.errLines.join('\n');
    if (code === 0) {
      // The entire read came from the original file.
      expect(text).toContain('"proved"');
    } else {
      expect([1, 13]).toContain(code);
    }
    expectRefused(await warden('verify', first.id, ...on(plain)), 13, /./);
  });
});

/** Builds a zstd frame with one block, whose header declares the given content size (RFC 8878, 3.1.1.1). */
function frameOf(contentBytes: number): Buffer {
  const small = zstdCompressSync(Buffer.from('x'), { params: { [constants.ZSTD_c_checksumFlag]: 0 } });
  expect(zstdDecompressSync(small).toString()).toBe('x');
  const header = Buffer.alloc(13);
  header.writeUInt32LE(0xfd2fb528, 0);
  header.writeUInt8(0xe0, 4); // Eight bytes of content size, and a single segment.
  header.writeBigUInt64LE(BigInt(contentBytes), 5);
  const block = Buffer.from([0x0b, 0x00, 0x00, 0x78]); // The last block is a run of one byte.
  return Buffer.concat([header, block]);
}
