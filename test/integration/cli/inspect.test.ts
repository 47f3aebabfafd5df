// @programs age etcd etcd-3.6 versitygw zstd
/** Runs `keys`, `get`, `history` and `diff` on real backups of a real etcd that has keys from Kubernetes and other clients. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { runCli } from '../../support/run-cli.ts';
import { minorsUnderTest, program } from '../../../tools/programs.ts';
import { withOwnState } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { startS3FaultProxy } from '../../support/stores/s3-fault-proxy.ts';
import { startGateway, type Gateway } from '../../support/stores/s3-gateway.ts';
import { configMapValue, secretValue } from '../../support/kubernetes/kubernetes.ts';
import { freePorts } from '../../support/network/ports.ts';
import { product } from '../../support/product.ts';
import { recordedOutput } from '../../support/recorded-output.ts';
import { runWarden, WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { encode, integer } from '../../support/etcd/protobuf.ts';

const PASSWORD = 'correct-horse-battery';
const ODD_KEY = Buffer.from([0x2f, 0x6f, 0x64, 0x64, 0xff, 0x1b]);

let directory: string;
let cluster: Cluster;
let gateway: Gateway;
let config: string;
let disk: string;
/** The IDs of the two backups. */
let first: string;
let second: string;

interface CliResult {
  readonly code: number;
  readonly out: string;
  readonly err: string;
  readonly json: Record<string, unknown>;
}

async function call(args: readonly string[], width = Infinity): Promise<CliResult> {
  const output = recordedOutput({ width });
  // As in a terminal, chunks are written unchanged and results end with a newline.
  const code = await runCli(args, { env: withOwnState(), output: { ...output, out: (text) => output.printed.push(`${text}\n`) } });
  const out = output.printed.join('');
  return {
    code,
    out,
    err: output.errLines.join('\n'),
    get json() {
      return JSON.parse(out) as Record<string, unknown>;
    },
  };
}

async function put(key: string | Buffer, value: string | Buffer, lease = 0n): Promise<void> {
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/Put', encode([1, Buffer.from(key)], [2, Buffer.from(value)], [3, lease]));
}

async function remove(key: string): Promise<void> {
  await cluster.members[0]!.rpc.call('etcdserverpb.KV/DeleteRange', encode([1, key]));
}

beforeAll(async () => {
  directory = temporaryDirectory('cli-inspect');
  [cluster, gateway] = await Promise.all([startCluster({ minor: '3.6', members: 1 }), startGateway()]);
  await gateway.createBucket('looks');
  const made = product({ directory, cluster, s3: { gateway, bucket: 'looks' }, clusterOptions: { coordinate: false } });
  ({ configPath: config, disk } = made);
  const lease = integer(await cluster.members[0]!.rpc.call('etcdserverpb.Lease/LeaseGrant', encode([1, 3600n], [2, 0x1234n])), 2);
  await put('/registry/configmaps/default/app', configMapValue('default', 'app', { colour: 'blue' }));
  await put('/registry/secrets/default/db', secretValue('default', 'db', { password: PASSWORD }));
  await put('/elsewhere/db', secretValue('default', 'db', { password: PASSWORD }));
  await put('/registry/leases/kube-system/scheduler', 'x', lease);
  for (let i = 0; i < 40; i += 1)
    await put(`/registry/pods/ns-${i % 4}/pod-${i}`, configMapValue(`ns-${i % 4}`, `pod-${i}`, { a: 'b'.repeat(i) }));
  await put('/app/settings', '{"level":"info","limit":18446744073709551615}');
  await put('/app/gone', 'here');
  await put('/app/empty', '');
  await put('/app/evil', 'a\u001b[2Jb\u202ec');
  await put('/app/multi', Array.from({ length: 12 }, (_, i) => `line ${i}`).join('\n'));
  await put(ODD_KEY, Buffer.from([0, 1, 0xff]));
  first = (await made.backup()).id;
  await put('/app/settings', '{"level":"debug","limit":18446744073709551615}');
  await put('/app/multi', Array.from({ length: 12 }, (_, i) => (i === 6 ? 'changed' : `line ${i}`)).join('\n'));
  await put('/app/same', '1');
  await put('/registry/secrets/default/db', secretValue('default', 'db', { password: `${PASSWORD}2` }));
  await put('/app/evil', 'a\u001b[2Jb\u202ec');
  await remove('/app/gone');
  second = (await made.backup()).id;
});
afterAll(async () => {
  await gateway[Symbol.asyncDispose]();
  await cluster[Symbol.asyncDispose]();
  removeDirectory(directory);
});

const at = (...args: string[]): string[] => [...args, '--config', config];

describe('keys', () => {
  test('lists live keys with revision, size and lease, and escapes terminal control characters', async () => {
    const { code, out, err } = await call(at('keys', 'latest'));
    expect(code).toBe(0);
    expect(out).toMatch(/^ *REVISION +VERSION +SIZE +LEASE +KEY\n/u);
    expect(out).toMatch(/ +1 +1 B +1234 +\/registry\/leases\/kube-system\/scheduler\n/u);
    expect(out).toContain('/odd\\xff\\x1b');
    expect(out).not.toContain('\u001b');
    expect(out).not.toContain('/app/gone');
    expect(err).toContain('50 keys at revision');
  });

  test('accepts a prefix, a limit and an earlier revision', async () => {
    const pods = await call(at('keys', first, '/registry/pods/ns-1/', '--json'));
    expect(pods.json).toMatchObject({ count: 10, more: false, prefix: { key: '/registry/pods/ns-1/' }, snapshot: { name: first } });
    const limited = await call(at('keys', 'latest', '--limit', '3', '--json'));
    expect(limited.json).toMatchObject({ count: 3, more: true });
    const { revision } = (await call(at('keys', first, '--json', '--limit', '1'))).json['snapshot'] as { revision: string };
    const before = await call(at('keys', second, '/app/', '--revision', revision, '--json'));
    expect((before.json['keys'] as { key: string }[]).map(({ key }) => key)).toContain('/app/gone');
  });

  test('a key that is not UTF-8 is base64-encoded in JSON, and can be requested in that form', async () => {
    const { json } = await call(at('keys', 'latest', '/odd', '--json'));
    expect(json['keys']).toMatchObject([{ key: ODD_KEY.toString('base64'), keyEncoding: 'base64' }]);
    const found = await call(at('get', 'latest', ODD_KEY.toString('base64'), '--base64-key', '--json'));
    expect(found.json).toMatchObject({ value: 'AAH/', valueEncoding: 'base64', content: 'binary' });
    expect((await call(at('get', 'latest', '***', '--base64-key'))).code).toBe(2);
  });

  test('--summary shows what fills the database, largest first', async () => {
    const { json } = await call(at('keys', 'latest', '--summary', '--depth', '2', '--json'));
    const prefixes = json['prefixes'] as { key: string; keys: number; liveBytes: number; historyRecords: number }[];
    expect(prefixes[0]).toMatchObject({ key: '/registry/pods/', keys: 40, historyRecords: 0 });
    expect(prefixes.find(({ key }) => key === '/app/')).toMatchObject({ keys: 5, historyRecords: 5 });
    const { out } = await call(at('keys', 'latest', '--summary', '--limit', '1'));
    expect(out).toMatch(/KEYS +LIVE +HISTORY +SHARE +PREFIX\n +10 .* \/registry\/pods\/ns-\d\/\n\(\d+ smaller/u);
    expect(out).toMatch(/note: the backup was taken .* ago; keys written since then are not included/u);
  });

  test('without a change log or a reachable member, a summary of changes does not claim to show live keys', async () => {
    const [port = 0] = await freePorts(1);
    const { code, err } = await call([
      'changes',
      '--summary',
      '--endpoints',
      `http://127.0.0.1:${port}`,
      '--from',
      join(directory, 'none'),
    ]);
    expect(code).not.toBe(0);
    expect(err).toContain('reading the live keys instead');
    expect(err).not.toContain('these numbers are');
  });

  test('no line exceeds the width of a 40-column terminal', async () => {
    for (const args of [
      ['keys', 'latest'],
      ['keys', 'latest', '--summary'],
      ['history', 'latest', '/app/settings'],
    ]) {
      const { out } = await call(at(...args), 40);
      for (const line of out.split('\n')) expect([...line].length).toBeLessThanOrEqual(40);
    }
  });
});

describe('get', () => {
  test('shows JSON indented, with all digits of its numbers', async () => {
    const { code, out } = await call(at('get', 'latest', '/app/settings'));
    expect(code).toBe(0);
    expect(out).toContain('content   json');
    expect(out).toContain('"limit": 18446744073709551615');
    expect(out).toContain('"level": "debug"');
  });

  test('reads an earlier revision, and refuses revisions that the backup does not contain', async () => {
    const { json } = await call(at('get', second, '/app/settings', '--json'));
    const before = String(BigInt(json['modRevision'] as string) - 1n);
    expect((await call(at('get', second, '/app/settings', '--revision', before, '--json'))).json).toMatchObject({ version: '1' });
    const future = await call(at('get', 'latest', '/app/settings', '--revision', '999999', '--json'));
    expect(future).toMatchObject({ code: 10, json: { error: { code: 'revision-future' } } });
    expect((future.json['error'] as { hint: string }).hint).toMatch(/contain revisions 1 to \d+/u);
    expect((await call(at('get', 'latest', '/app/settings', '--revision', '0'))).code).toBe(2);
  });

  test('--raw writes the bytes and nothing else', async () => {
    const { out } = await call(at('get', 'latest', '/app/multi', '--raw'));
    expect(out).toMatch(/^line 0\n[^]*line 11$/u);
  });

  test('a missing key gives exit code 10 and what is known about the key', async () => {
    const deleted = await call(at('get', 'latest', '/app/gone'));
    expect(deleted.code).toBe(10);
    expect(deleted.err).toMatch(
      /\/app\/gone was deleted at revision \d+\nhint: to see the last value, add --revision \d+; to undo a deletion: `etcd-warden undelete \/app\/gone/u,
    );
    const { revision } = (await call(at('keys', first, '--json', '--limit', '1'))).json['snapshot'] as { revision: string };
    const early = await call(at('get', second, '/app/same', '--revision', revision));
    expect(early.err).toMatch(/did not exist yet at revision \d+.*\nhint: it was created at revision \d+/u);
    expect((await call(at('get', 'latest', '/nothing/like/it'))).err).toContain('has no key /nothing/like/it');
    expect((await call(at('get', 'latest', '/app/setings'))).err).toContain('similar keys: /app/settings');
    expect((await call(at('get', 'latest', 'app/settings'))).err).toContain('similar keys: /app/settings');
  });

  test('secrets, detected by key or by kind, are masked in text and JSON unless --show-secrets is given', async () => {
    for (const key of ['/registry/secrets/default/db', '/elsewhere/db']) {
      const text = await call(at('get', 'latest', key));
      expect(text.out).toContain('v1 Secret default/db');
      expect(text.out).toMatch(/password: \(masked, \d+ bytes\)/u);
      const json = await call(at('get', 'latest', key, '--json'));
      expect(json.json).toMatchObject({ masked: true, value: null, valueEncoding: 'masked', kubernetes: { kind: 'Secret' } });
      const raw = await call(at('get', 'latest', key, '--raw'));
      expect(raw).toMatchObject({ code: 14, out: '' });
      for (const { out, err } of [text, json, raw]) expect(out + err).not.toContain(PASSWORD.slice(0, 8));
      expect((await call(at('get', 'latest', key, '--raw', '--show-secrets'))).out).toContain(PASSWORD);
    }
  });

  test('control characters in a value are always escaped', async () => {
    const { out } = await call(at('get', 'latest', '/app/evil'));
    expect(out).toContain('a\\x1b[2Jb\\u{202e}c');
    // eslint-disable-next-line no-control-regex
    expect((await call(at('get', 'latest', '/app/evil', '--json'))).out).not.toMatch(/[\u001b\u202e]/u);
  });

  test('reads from the specified store, and falls back to the other store when the first fails', async () => {
    for (const store of ['disk', 's3'])
      expect((await call(at('get', 'latest', '/app/same', '--store', store, '--json'))).json).toMatchObject({
        value: '1',
        snapshot: { store },
      });
    expect((await call(at('get', 'latest', '/app/same', '--store', 'nowhere'))).code).toBe(2);
    const data = join(disk, 'main', `${second}.db.zst`);
    const intact = readFileSync(data);
    try {
      writeFileSync(data, Buffer.alloc(intact.length));
      const { code, json, err } = await call(at('get', second, '/app/same', '--json'));
      expect({ code, json }).toMatchObject({ code: 0, json: { value: '1', snapshot: { store: 's3' } } });
      expect(err).toContain('from s3 instead');
    } finally {
      writeFileSync(data, intact);
    }
  });
});

describe('get live', () => {
  test('shows a key in the running cluster, now and at an earlier revision, and suggests a backup for a compacted revision', async () => {
    await using cluster = await startCluster({ minor: '3.6' });
    const args = ['--endpoints', cluster.endpoints[0]!];
    await cluster.etcdctl(['put', '/app/settings', 'first']);
    await cluster.etcdctl(['put', '/app/settings', 'second']);
    const now = await runWarden(['get', 'live', '/app/settings', ...args, '--json']);
    expect(now.json()).toMatchObject({ snapshot: { name: 'live' }, value: 'second', version: '2', createRevision: '2', modRevision: '3' });
    expect((await runWarden(['get', 'live', '/app/settings', ...args, '--revision', '2'])).stdout).toMatch(/revision +2 .*first\n$/s);
    await cluster.etcdctl(['compact', '3']);
    const gone = await runWarden(['get', 'live', '/app/settings', ...args, '--revision', '2']);
    expect(gone).toMatchObject({ code: 10, stderr: expect.stringContaining('get latest /app/settings --revision 2') });
    expect(await runWarden(['get', 'live', '/app', ...args])).toMatchObject({
      code: 10,
      stderr: expect.stringContaining('has no key /app'),
    });
    expect(await runWarden(['get', 'live', '/app/settings', ...args, '--put'])).toMatchObject({ code: 2 });
    expect(await runWarden(['keys', 'live', ...args])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('only `get` and `diff` can read the running cluster'),
    });
  });
});

describe('history', () => {
  test('lists every change with its kind and the time range that the marks allow', async () => {
    const { json } = await call(at('history', second, '/app/gone', '--json'));
    expect(json['history']).toMatchObject([
      { kind: 'put', version: '1', after: null },
      { kind: 'delete', version: null, after: expect.any(String), before: expect.any(String) },
    ]);
    const { out } = await call(at('history', second, '/app/gone'));
    expect(out).toMatch(/put +1 +4 B +before 20\S+Z\n/u);
    expect(out).toMatch(/delete +- +- +20\S+Z to 20\S+Z\n$/u);
  });

  test('--all shows which backup contains each change, and --values shows the start of each value', async () => {
    const { json } = await call(at('history', first, '/app/settings', '--all', '--values', '--json'));
    expect(json).toMatchObject({ skipped: [], history: [{ heldBy: [first, second] }, { heldBy: [second], version: '2' }] });
    expect((json['history'] as { preview: string }[])[1]!.preview).toContain('"level": "debug"');
    const secret = await call(at('history', second, '/registry/secrets/default/db', '--values'));
    expect(secret.out).toContain('v1 Secret default/db (masked)');
    expect((await call(at('history', 'latest', '/nothing'))).code).toBe(10);
  });

  test('--all searches the backups of a bucket concurrently, and lists them in a fixed order', async () => {
    const ids: string[] = [];
    const middleIsSearched = Promise.withResolvers<void>();
    let isSearching = false;
    // The oldest backup responds only after the next one has reached its last request.
    await using proxy = await startS3FaultProxy(gateway.endpoint, ({ verb, path }) => {
      if (!isSearching) return undefined;
      if (verb === 'Get' && path.includes(`${ids[1]}.index`)) middleIsSearched.resolve();
      return path.includes(`${ids[0]}.db`) ? middleIsSearched.promise : undefined;
    });
    const s3 = { gateway: { ...gateway, endpoint: proxy.url }, bucket: 'far' };
    await gateway.createBucket(s3.bucket);
    const far = product({ directory: join(directory, 'far'), cluster, s3, noDisk: true, clusterOptions: { coordinate: false } });
    while (ids.length < 3) ids.push((await far.backup()).id);
    isSearching = true;
    const { json } = await call(['history', 'latest', '/app/empty', '--all', '--json', '--config', far.configPath]);
    expect(json).toMatchObject({ skipped: [], history: [{ heldBy: ids }] });
  });
});

describe('diff', () => {
  test('compares two backups: added, removed, changed and rewritten keys', async () => {
    const { code, out } = await call(at('diff', first, second));
    expect(code).toBe(0);
    expect(out).toMatch(/^- \S+ at revision \d+\n\+ \S+ at revision \d+\n/u);
    for (const line of ['~ /app/settings', '- /app/gone', '+ /app/same', '~ /app/multi', '~ /registry/secrets/default/db'])
      expect(out).toContain(line);
    expect(out).toContain('1 added, 1 removed, 3 changed, 1 rewritten with the same value, 45 unchanged');
    expect((await call(at('diff', first, second, '--exit-code'))).code).toBe(1);
    expect((await call(at('diff', second, second, '--exit-code'))).code).toBe(0);
  });

  test('--values shows a line-by-line diff, and secrets stay masked', async () => {
    const { out } = await call(at('diff', first, second, '--values'));
    expect(out).toContain('@@ -4,7 +4,7 @@\n line 3\n line 4\n line 5\n-line 6\n+changed\n line 7');
    expect(out).toContain('-  "level": "info",\n+  "level": "debug",');
    const json = await call(at('diff', first, second, '/registry/', '--values', '--json'));
    expect(json.json).toMatchObject({ changes: [{ change: 'changed', before: { masked: true, value: null } }], counts: { changed: 1 } });
    for (const text of [out, json.out]) expect(text).not.toContain(PASSWORD);
    const shown = await call(at('diff', first, second, '/registry/', '--values', '--show-secrets'));
    expect(shown.out).toContain(`-  password: ${Buffer.from(PASSWORD).toString('base64')}\n`);
  });

  test('compares a backup with the running cluster, in pages and at one revision', async () => {
    expect((await call(at('diff', 'latest', 'live'))).out).toMatch(/\n0 added, 0 removed, 0 changed, 50 unchanged\n$/u);
    await cluster.fill({ keys: 2300, valueBytes: 20, prefix: '/fill/' });
    await put('/app/same', '2');
    const { json } = await call(at('diff', 'latest', 'live', '--json'));
    expect(json['counts']).toEqual({ added: 2300, removed: 0, changed: 1, rewritten: 0, same: 49, own: 0 });
    const back = await call(at('diff', 'live', second, '/app/', '--values'));
    expect(back.out).toContain('@@ -1 +1 @@\n-2\n+1\n');
    expect((await call(at('diff', 'live', 'live'))).code).toBe(2);
  });
});

describe('plain files', () => {
  test('an encrypted backup needs its identity, in a store and as a file', async () => {
    const keys = spawnSync(program('age-keygen'), [], { encoding: 'utf8' }).stdout;
    const identity = join(directory, 'identity.txt');
    writeFileSync(identity, keys, { mode: 0o600 });
    const recipient = /age1\w+/u.exec(keys)![0];
    const encrypted = join(directory, 'sealed');
    const taken = await call([
      'backup',
      '--endpoints',
      cluster.endpoints.join(','),
      '--to',
      encrypted,
      '--recipients',
      recipient,
      '--json',
    ]);
    expect(taken.code).toBe(0);
    const { id } = taken.json as { id: string };
    expect((await call(['get', 'latest', '/app/same', '--from', encrypted])).code).toBe(12);
    const opened = await call(['get', 'latest', '/app/same', '--from', encrypted, '--identity-file', identity, '--json']);
    expect(opened.json).toMatchObject({ value: '2' });
    const file = join(encrypted, 'default', `${id}.db.zst.age`);
    expect((await call(['get', file, '/app/same', '--identity-file', identity, '--json'])).json).toMatchObject({ value: '2' });
    expect((await call(['get', file, '/app/same'])).code).toBe(12);
  });

  test.each(minorsUnderTest())(
    'reads a snapshot from etcdctl %s: plain, without a trailer, and compressed by other tools',
    async (minor) => {
      await using other = await startCluster({ minor, members: 1 });
      await other.etcdctl(['put', '/a/b', 'one']);
      await other.etcdctl(['put', '/a/b', 'two']);
      await other.fill({ keys: 300, valueBytes: 5000, prefix: '/a/c' });
      const file = join(directory, `${minor}.db`);
      await other.etcdctl(['snapshot', 'save', file], { endpoints: other.endpoints.slice(0, 1) });
      const bare = join(directory, `${minor}-bare.db`);
      writeFileSync(bare, Buffer.concat([readFileSync(file).subarray(0, -32), Buffer.alloc(65_536)]));
      const zst = join(directory, `${minor}.db.zst`);
      spawnSync(program('zstd'), ['-q', file, '-o', zst]);
      const twice = join(directory, `${minor}-twice.zst`);
      const half = Math.floor(readFileSync(file).length / 2);
      for (const [part, bytes] of [readFileSync(file).subarray(0, half), readFileSync(file).subarray(half)].entries())
        writeFileSync(`${twice}.${part}`, bytes);
      const parts = [0, 1].map((part) => spawnSync(program('zstd'), ['-q', '-c', `${twice}.${part}`], { maxBuffer: 1e9 }).stdout);
      writeFileSync(twice, Buffer.concat(parts));
      for (const path of [file, bare, zst, twice]) {
        const { code, json } = await call(['get', path, '/a/b', '--json']);
        expect({ path, code, json }).toMatchObject({
          code: 0,
          json: { value: 'two', version: '2', snapshot: { name: path, store: null, indexed: false } },
        });
      }
      expect((await call(['history', zst, '/a/b', '--json'])).json['history']).toMatchObject([
        { version: '1', before: null },
        { version: '2' },
      ]);
      expect((await call(['diff', file, zst, '--json'])).json).toMatchObject({ changes: [], counts: { same: 301 } });
    },
  );

  test('reports what a file is if it is not a snapshot', async () => {
    const make = (name: string, bytes: Buffer | string): string => {
      writeFileSync(join(directory, name), bytes);
      return join(directory, name);
    };
    const cases: readonly (readonly [string, number, RegExp])[] = [
      [join(directory, 'not-there.db'), 10, /the file .* does not exist/u],
      [directory, 2, /is a directory/u],
      [make('empty.db', ''), 13, /is empty/u],
      [make('a.db', Buffer.from([0x1f, 0x8b, 8, 0])), 13, /a gzip file/u],
      [make('v2.snap', Buffer.from('\x08\x01\x12\x20\n\x1e{"Root":{"Path":"/"}}', 'latin1')), 13, /etcd 2/u],
      [make('text.db', 'hello '.repeat(1000)), 13, /is plain text: hello hello .*not an etcd 3 snapshot/u],
      [make('cut.db.zst', Buffer.from([0x28, 0xb5, 0x2f, 0xfd, 0])), 13, /frame 0/u],
    ];
    for (const [path, code, pattern] of cases) {
      const result = await call(['keys', path]);
      expect({ path, code: result.code }).toMatchObject({ code });
      expect(result.err).toMatch(pattern);
    }
  });
});

test('a long list stops quietly when its reader exits', async () => {
  const file = join(directory, 'many.db');
  await cluster.fill({ keys: 20_000, valueBytes: 10, prefix: '/many/' });
  await cluster.etcdctl(['snapshot', 'save', file]);
  const script = `'${process.execPath}' '${WARDEN}' keys '${file}' | head -2; echo "\${PIPESTATUS[0]}"`;
  const env = withOwnState({ PATH: process.env['PATH'] ?? '', HOME: directory });
  const { stdout, stderr } = spawnSync('/bin/bash', ['-c', script], { encoding: 'utf8', env });
  expect(stdout.trim().split('\n')).toHaveLength(3);
  expect(stdout.trim().split('\n').at(-1)).toBe('141');
  expect(stderr).toBe('');
  copyFileSync(file, join(directory, 'copy.db'));
  const named = await runWarden(['keys', './copy.db', '/many/', '--limit', '1', '--quiet'], { cwd: directory, env: { NO_COLOR: '1' } });
  expect(named.stdout.split('\n')).toHaveLength(3);
});
