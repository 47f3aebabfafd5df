import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openLocalStore } from '../../../src/store/local/store.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import type { StoreOperation } from './child.ts';
import { canMount, runChild, runChildAs, runChildWithFileLimit, runChildMounted } from './run-child.ts';

const BYTES = 400_000;
const { signal } = new AbortController();
let directory: string;
let disk: string;
let spool: string;

beforeAll(() => {
  directory = temporaryDirectory('disk');
  disk = join(directory, 'disk');
  spool = join(directory, 'spool');
  mkdirSync(disk);
  mkdirSync(spool);
});
afterAll(() => removeDirectory(directory));

const operation = (how: StoreOperation['how'], changes: Partial<StoreOperation> = {}): StoreOperation => ({
  store: { type: 'local', name: 'local', path: disk },
  how,
  key: 'prod/object',
  bytes: BYTES,
  ...changes,
});

describe.runIf(canMount)('a store on its own disk', () => {
  test.each([
    ['the first byte', 0],
    ['the middle', BYTES / 2],
    ['the last byte', BYTES - 1],
  ])('a write that runs out of space at %s fails with the path and the free and needed bytes, and leaves nothing', (_, leaveFree) => {
    for (const how of ['put', 'upload'] as const) {
      const { report, names } = runChildMounted(operation(how, { leaveFree, spoolDirectory: spool }), disk, 'size=1m');
      expect(report).toMatchObject({ ok: false, code: 'disk-full' });
      expect((report as { message: string }).message).toMatch(new RegExp(`${disk} is out of space: \\d+ bytes free, ${BYTES} needed`));
      expect(names).toEqual([join(disk, 'ballast')]);
    }
  });

  test('insufficient space is detected before anything is written', () => {
    const { report } = runChildMounted(operation('check', { bytes: 2_000_000 }), disk, 'size=1m');
    expect(report).toMatchObject({ ok: false, code: 'disk-full' });
    expect((report as { message: string }).message).toMatch(/bytes free, 2000000 needed/);
    expect(runChildMounted(operation('check'), disk, 'size=1m').report).toEqual({ ok: true });
  });

  test('a read-only file system is refused before anything is written', () => {
    const readOnly = `mkdir -p ${disk}/.tmp && mount -o remount,ro ${disk}`;
    for (const how of ['check', 'put'] as const) {
      const { report } = runChildMounted(operation(how), disk, 'size=1m', readOnly);
      expect(report).toMatchObject({ ok: false, code: 'store-unavailable' });
      expect((report as { message: string }).message).toContain(`${disk} is on a read-only file system`);
    }
  });
});

describe.runIf(canMount)('a disk mounted at the directory of one cluster', () => {
  const storeIn = (path: string): { readonly cluster: string; readonly store: StoreOperation['store'] } => {
    mkdirSync(join(directory, path, 'prod'), { recursive: true });
    return { cluster: join(directory, path, 'prod'), store: { type: 'local', name: 'local', path: join(directory, path) } };
  };

  test.each(['put', 'upload'] as const)('accepts objects, and no temporary file remains: %s', (how) => {
    const { cluster, store } = storeIn(`apart-${how}`);
    for (const where of [spool, join(cluster, '../.tmp')]) {
      mkdirSync(where, { recursive: true });
      const { report, names } = runChildMounted(operation(how, { store, spoolDirectory: where }), cluster, 'size=1m');
      expect(report).toEqual({ ok: true });
      expect(names).toEqual([join(cluster, 'object')]);
    }
  });

  test('accepts objects even if it is a bind mount of the same disk', () => {
    const { cluster, store } = storeIn('bound');
    mkdirSync(join(directory, 'elsewhere'), { recursive: true });
    const bind = `umount ${cluster} && mount --bind ${join(directory, 'elsewhere')} ${cluster}`;
    expect(runChildMounted(operation('upload', { store, spoolDirectory: spool }), cluster, 'size=1m', bind).report).toEqual({ ok: true });
  });
});

test('an exceeded quota counts as a full disk', () => {
  const report = runChildWithFileLimit(operation('put', { key: 'prod/limited' }), 100);
  expect(report).toMatchObject({ ok: false, code: 'disk-full' });
  expect(readdirSync(join(disk, '.tmp'))).toEqual([]);
});

test.each(['000', '077'])('with umask %s, files are 0600 and directories 0700', (digits) => {
  const umask = Number.parseInt(digits, 8);
  const path = join(directory, `umask-${digits}`);
  const store = { type: 'local', name: 'local', path } as const;
  expect(runChild(operation('put', { store, key: 'a/b/put', umask }))).toEqual({ ok: true });
  expect(runChild(operation('upload', { store, key: 'a/b/copied', umask, spoolDirectory: spool }))).toEqual({ ok: true });
  for (const name of ['', '.tmp', 'a', 'a/b']) expect(mode(join(path, name))).toBe(0o700);
  for (const name of ['a/b/put', 'a/b/copied']) expect(mode(join(path, name))).toBe(0o600);
});

/** This requires root and a file system with attribute flags, which not every container has. */
function setImmutable(path: string, on: boolean): boolean {
  return spawnSync('chattr', [on ? '+i' : '-i', path]).status === 0;
}

test('an immutable file is reported as kept, not as an error', async ({ skip }) => {
  const path = mkdtempSync(join(tmpdir(), 'immutable-'));
  const store = openLocalStore({ type: 'local', name: 'local', path });
  await store.put('a/b', Buffer.from('x'), { signal });
  skip(!setImmutable(join(path, 'a/b'), true), 'no permission to set the immutable flag here');
  try {
    expect(await store.delete('a/b', { signal })).toEqual({
      outcome: 'kept',
      until: undefined,
      reason: expect.stringContaining('immutable'),
    });
    expect(await store.head('a/b', { signal })).toMatchObject({ size: 1 });
  } finally {
    setImmutable(join(path, 'a/b'), false);
    removeDirectory(path);
  }
});

test('a directory that this user cannot write to is refused before anything is written', ({ skip }) => {
  const path = mkdtempSync(join(tmpdir(), 'foreign-'));
  chmodSync(path, 0o555);
  // Root can write anywhere, so it runs this as a different user.
  const report =
    process.getuid?.() === 0
      ? runChildAs(65_534, operation('check', { store: { type: 'local', name: 'local', path } }))
      : runChild(operation('check', { store: { type: 'local', name: 'local', path } }));
  skip(report === undefined, 'the checkout cannot be read by another user');
  expect(report).toMatchObject({ ok: false, code: 'store-denied' });
  removeDirectory(path);
});

function mode(path: string): number {
  return statSync(path).mode & 0o777;
}
