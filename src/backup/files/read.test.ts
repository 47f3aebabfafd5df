import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  linkSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  truncateSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { readTar, writeTar, type TarEntry } from '../../archive/tar.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { FilesReader, READ_LIMITS, type FileProblem, type ReadLimits } from './read.ts';

const { signal } = new AbortController();
let directory: string;

beforeEach(() => {
  directory = temporaryDirectory('files');
});

afterEach(() => removeDirectory(directory));

interface Archive {
  /** Keyed by the path relative to the test directory. */
  readonly entries: Readonly<Record<string, string>>;
  readonly problems: readonly FileProblem[];
  readonly reader: FilesReader;
}

async function read(paths: readonly string[], limits?: Partial<ReadLimits>): Promise<Archive> {
  const reader = new FilesReader(signal, { ...READ_LIMITS, ...limits });
  const found = await Array.fromAsync(readTar(writeTar(reader.read(paths)), READ_LIMITS.bytes));
  const entries = found.map(({ name, type, target, content }) => {
    const short = name === directory.slice(1) ? '.' : name.replace(`${directory.slice(1)}/`, '');
    return [short, type === 'link' ? `-> ${target}` : type === 'folder' ? '/' : content.toString()] as const;
  });
  return { entries: Object.fromEntries(entries), problems: reader.problems, reader };
}

describe('reading the files of a backup', () => {
  test('stores directories recursively, and each path once', async () => {
    mkdirSync(join(directory, 'pki/etcd'), { recursive: true });
    writeFileSync(join(directory, 'pki/ca.key'), 'secret');
    writeFileSync(join(directory, 'pki/etcd/ärger.crt'), 'certificate');
    linkSync(join(directory, 'pki/ca.key'), join(directory, 'pki/etcd/same.key'));
    symlinkSync('../ca.key', join(directory, 'pki/etcd/link'));
    const { entries, problems, reader } = await read([join(directory, 'pki'), join(directory, 'pki/ca.key')]);
    expect(entries).toEqual({
      pki: '/',
      'pki/ca.key': 'secret',
      'pki/etcd': '/',
      'pki/etcd/link': '-> ../ca.key',
      'pki/etcd/same.key': 'secret',
      'pki/etcd/ärger.crt': 'certificate',
    });
    expect(problems).toEqual([]);
    expect([reader.count, reader.bytes]).toEqual([6, 23]);
  });

  test('stores symlinks as symlinks, and also the target of a configured symlink', async () => {
    mkdirSync(join(directory, 'data/sub'), { recursive: true });
    writeFileSync(join(directory, 'data/token'), 't');
    symlinkSync('..', join(directory, 'data/sub/loop'));
    symlinkSync('data', join(directory, 'rke2'));
    symlinkSync('circle', join(directory, 'circle'));
    const { entries, problems } = await read([join(directory, 'rke2'), join(directory, 'circle')]);
    expect(entries).toEqual({
      rke2: '-> data',
      data: '/',
      'data/sub': '/',
      'data/sub/loop': '-> ..',
      'data/token': 't',
      circle: '-> circle',
    });
    expect(problems).toEqual([{ path: join(directory, 'circle'), reason: 'its symbolic links form a loop', kind: 'unread' }]);
  });

  test('reports missing paths and special files, and stores the rest', async () => {
    writeFileSync(join(directory, 'good'), 'x');
    execFileSync('sh', ['-c', `mkfifo ${join(directory, 'pipe')}`]);
    const server = createServer().listen(join(directory, 'socket'));
    await new Promise((resolve) => server.once('listening', resolve));
    try {
      const { entries, problems } = await read([join(directory, 'missing'), directory]);
      expect(entries).toEqual({ '.': '/', good: 'x' });
      expect(problems).toEqual([
        { path: join(directory, 'missing'), reason: 'it does not exist', kind: 'unread' },
        { path: join(directory, 'pipe'), reason: 'it is a pipe, which has no content to store', kind: 'skipped' },
        { path: join(directory, 'socket'), reason: 'it is a socket, which has no content to store', kind: 'skipped' },
      ]);
    } finally {
      server.close();
    }
  });

  test('reports a file that disappears or is replaced after it was listed', async () => {
    const [first, second, third] = ['a', 'b', 'c'].map((name) => join(directory, name)) as [string, string, string];
    for (const path of [first, second, third]) writeFileSync(path, 'old');
    const reader = new FilesReader(signal);
    const parts: TarEntry[] = [];
    for await (const part of reader.read([first, second, third])) {
      // The list of files is complete by the time the first file is read.
      if (parts.length === 0) {
        removeDirectory(second);
        removeDirectory(third);
        symlinkSync(first, third);
      }
      parts.push(part);
    }
    expect(reader.problems).toEqual([
      { path: second, reason: 'it does not exist', kind: 'unread' },
      { path: third, reason: 'its symbolic links form a loop', kind: 'unread' },
    ]);
    expect(reader.count).toBe(1);
  });

  test('stores and reports a file that never stops changing', async () => {
    const path = join(directory, 'log');
    writeFileSync(path, 'x');
    const writing = new AbortController();
    const writer = (async () => {
      for (; !writing.signal.aborted; await nextTurn()) appendFileSync(path, 'x');
    })();
    const { entries, problems } = await read([path]).finally(() => writing.abort());
    await writer;
    expect(entries['log']).toMatch(/^x+$/);
    expect(problems).toEqual([{ path, reason: 'it changed while it was read', kind: 'changed' }]);
  });

  test("skips an etcd data directory, because the backup's snapshot covers it", async () => {
    mkdirSync(join(directory, 'tmp/kubeadm-backup-etcd/etcd/member/snap'), { recursive: true });
    writeFileSync(join(directory, 'tmp/kubeadm-backup-etcd/etcd/member/snap/db'), 'database');
    writeFileSync(join(directory, 'admin.conf'), 'c');
    const { entries, problems } = await read([directory]);
    expect(entries).toEqual({ '.': '/', 'admin.conf': 'c', tmp: '/', 'tmp/kubeadm-backup-etcd': '/' });
    expect(problems).toMatchObject([{ path: join(directory, 'tmp/kubeadm-backup-etcd/etcd'), kind: 'skipped' }]);
  });

  test.each([
    ['bytes', { bytes: 100 }],
    ['entries', { entries: 3 }],
  ])('omits a whole path with too many %s, and stores the other paths', async (_, limits) => {
    mkdirSync(join(directory, 'large'));
    for (let index = 0; index < 5; index++) writeFileSync(join(directory, `large/${index}`), 'x'.repeat(30));
    writeFileSync(join(directory, 'small'), 's');
    const { entries, problems } = await read([join(directory, 'large'), join(directory, 'small')], limits);
    expect(entries).toEqual({ small: 's' });
    expect(problems).toMatchObject([
      { path: join(directory, 'large'), reason: expect.stringContaining('specify smaller directories') as string },
    ]);
  });

  test('checks file sizes before reading, so that a terabyte is refused unread', async () => {
    writeFileSync(join(directory, 'image'), '');
    truncateSync(join(directory, 'image'), 2 ** 40);
    const { entries, problems } = await read([directory]);
    expect(entries).toEqual({});
    expect(problems).toMatchObject([{ path: directory, kind: 'unread' }]);
  });

  test('reports the files of a file system that does not respond in time, and still completes the archive', async () => {
    writeFileSync(join(directory, 'a'), 'a');
    const reader = new FilesReader(signal, { ...READ_LIMITS, ms: 1 });
    await delay(20);
    expect(await Array.fromAsync(reader.read([join(directory, 'a')]))).toEqual([]);
    expect(reader.problems).toEqual([{ path: join(directory, 'a'), reason: 'the files were not read within 0.001 s', kind: 'unread' }]);
  });

  test.runIf(process.getuid!() !== 0)('reports a file that this user has no permission to read', async () => {
    writeFileSync(join(directory, 'ca.key'), 'k', { mode: 0o000 });
    writeFileSync(join(directory, 'ca.crt'), 'c');
    const { entries, problems } = await read([directory]);
    expect(entries).toEqual({ '.': '/', 'ca.crt': 'c' });
    expect(problems).toEqual([{ path: join(directory, 'ca.key'), reason: 'permission denied', kind: 'unread' }]);
  });

  test('preserves owner, mode and modification time', async () => {
    const path = join(directory, 'key');
    writeFileSync(path, 'k');
    chmodSync(path, 0o440);
    utimesSync(path, 1_700_000_000, 1_700_000_000);
    const [entry] = await Array.fromAsync(new FilesReader(signal).read([path]));
    expect(entry).toMatchObject({ mode: 0o440, uid: process.getuid!(), gid: process.getgid!(), modifiedNs: 1_700_000_000_000_000_000n });
    expect(readFileSync(path, 'utf8')).toBe(entry!.content.toString());
  });
});
