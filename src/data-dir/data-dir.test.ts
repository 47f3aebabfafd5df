import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { numberField } from '../restore/build/directory/encoding.ts';
import { recordEncoder } from '../restore/build/directory/raft-files.ts';
import { inspectDataDir, moveData } from './data-dir.ts';
import { CRC, identityIn, METADATA } from './wal.ts';

const { signal } = new AbortController();
let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'warden-local-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const encode = recordEncoder();
const owner = Buffer.concat([numberField(1, 0xfedcba9876543210n), numberField(2, 0x8000000000000001n)]);
const LOG = Buffer.concat([encode(CRC), encode(METADATA, owner), Buffer.alloc(64)]);

describe('the start of a write-ahead log', () => {
  test('identifies the member and the cluster with all 64 bits of their IDs', async () => {
    expect(await identityIn(LOG)).toEqual({ kind: 'known', memberId: 0xfedcba9876543210n, clusterId: 0x8000000000000001n });
  });

  test('identifies no member if it is truncated or damaged', async () => {
    for (let length = 0; length < LOG.length - 72; length++)
      expect((await identityIn(LOG.subarray(0, length))).kind, String(length)).toBe('unknown');
    const damaged = Buffer.from(LOG);
    damaged[40] = damaged[40]! ^ 1;
    for (const log of [Buffer.alloc(100), Buffer.alloc(100, 0xff), recordEncoder()(METADATA, Buffer.of(0x08)), damaged])
      expect((await identityIn(log)).kind).toBe('unknown');
  });
});

describe('a data directory', () => {
  const make = (name = 'etcd', wal = join(name, 'member/wal')): { dataDir: string; walDir: string | undefined } => {
    const dataDir = join(directory, name);
    mkdirSync(join(dataDir, 'member/snap'), { recursive: true, mode: 0o700 });
    mkdirSync(join(directory, wal), { recursive: true });
    writeFileSync(join(directory, wal, '0-0.wal'), LOG);
    const database = Buffer.alloc(8192);
    database.writeUInt32LE(0xed0cdaed, 16);
    writeFileSync(join(dataDir, 'member/snap/db'), database);
    return { dataDir, walDir: wal.startsWith(name) ? undefined : join(directory, wal) };
  };

  test('is inspected without being modified', async () => {
    const paths = make();
    expect(await inspectDataDir(paths, signal)).toEqual({
      ...paths,
      exists: true,
      data: 'present',
      identity: { kind: 'known', memberId: 0xfedcba9876543210n, clusterId: 0x8000000000000001n },
      usedBy: undefined,
      damage: [],
    });
    writeFileSync(join(paths.dataDir, 'member/snap/db'), Buffer.alloc(8192));
    rmSync(join(paths.dataDir, 'member/wal'), { recursive: true });
    expect(await inspectDataDir(paths, signal)).toMatchObject({
      identity: { kind: 'unknown' },
      damage: [expect.stringContaining('log is missing'), expect.stringContaining('not a bbolt database')],
    });
    rmSync(join(paths.dataDir, 'member/snap/db'));
    expect((await inspectDataDir(paths, signal)).damage).toContainEqual(expect.stringMatching(/db is missing/));
    for (const dataDir of [join(directory, 'none'), directory])
      expect(await inspectDataDir({ dataDir, walDir: undefined }, signal)).toMatchObject({ data: 'none', damage: [] });
  });

  test('is inspected again when an operator moves it away concurrently', async () => {
    const paths = make();
    const moved = `${paths.dataDir}.moved`;
    for (let waits = 0; waits < 48; waits += 4) {
      const inspection = inspectDataDir(paths, signal);
      for (let wait = 0; wait < waits; wait++) await setImmediate();
      renameSync(paths.dataDir, moved);
      expect((await inspection).damage).toEqual([]);
      renameSync(moved, paths.dataDir);
    }
  });

  test('is moved as a whole and replaced by an empty directory with the same mode', async () => {
    const paths = make();
    chmodSync(paths.dataDir, 0o750);
    expect(await moveData(paths, 'NOW', signal)).toEqual([`${paths.dataDir}.replaced-NOW`]);
    expect(readdirSync(paths.dataDir)).toEqual([]);
    expect(statSync(paths.dataDir).mode & 0o777).toBe(0o750);
    expect(readFileSync(`${paths.dataDir}.replaced-NOW/member/wal/0-0.wal`)).toEqual(LOG);
    expect(await moveData(paths, 'NOW', signal)).toEqual([]);
    expect(readdirSync(directory)).toEqual(['etcd', 'etcd.replaced-NOW']);
    // Interrupted after the old directory was moved, but before the new one was in place.
    renameSync(paths.dataDir, `${paths.dataDir}.next-by-etcd-warden`);
    expect(await inspectDataDir(paths, signal)).toMatchObject({ exists: false, data: 'present', damage: [] });
    expect(await moveData(paths, 'NOW', signal)).toEqual([]);
    expect((await inspectDataDir(paths, signal)).data).toBe('none');
    expect(readdirSync(directory)).toEqual(['etcd', 'etcd.replaced-NOW']);
    // A second move within the same second gets a different name.
    make();
    expect(await moveData(paths, 'NOW', signal)).toEqual([`${paths.dataDir}.replaced-NOW-2`]);
  });

  test('is moved with its separate WAL directory, even when an interruption left only that', async () => {
    const paths = make('etcd', 'wal');
    rmSync(join(paths.dataDir, 'member'), { recursive: true });
    expect((await inspectDataDir(paths, signal)).data).toBe('present');
    expect(await moveData(paths, 'NOW', signal)).toEqual([`${paths.walDir}.replaced-NOW`]);
    expect((await inspectDataDir(paths, signal)).data).toBe('none');
    renameSync(paths.walDir!, `${paths.walDir}.next-by-etcd-warden`);
    expect((await inspectDataDir(paths, signal)).data).toBe('present');
    expect(await moveData(paths, 'NOW', signal)).toEqual([]);
    expect(readdirSync(paths.walDir!)).toEqual([]);
  });

  test('leaves a store in place, and refuses to move one that is in the WAL directory', async () => {
    const paths = make('etcd', 'wal');
    const store = (path: string) => [{ path, what: 'the store' }];
    mkdirSync(join(paths.dataDir, 'backups'));
    await expect(moveData(paths, 'NOW', signal, store(join(paths.walDir!, 'backups')))).rejects.toThrow('would be moved away');
    expect(await moveData(paths, 'NOW', signal, store(join(paths.dataDir, 'backups')))).toContain(join(paths.dataDir, 'etcd.replaced-NOW'));
    expect(readdirSync(paths.dataDir)).toEqual(['backups', 'etcd.replaced-NOW']);
  });

  test('behind a symlink keeps the symlink, and the old data moves to a subdirectory', async () => {
    const real = make('disk');
    const dataDir = join(directory, 'link');
    symlinkSync(real.dataDir, dataDir);
    expect(await moveData({ dataDir, walDir: undefined }, 'NOW', signal)).toEqual([join(dataDir, 'link.replaced-NOW')]);
    expect(existsSync(join(real.dataDir, 'link.replaced-NOW/member/snap/db'))).toBe(true);
    expect((await inspectDataDir({ dataDir, walDir: undefined }, signal)).data).toBe('none');
  });
});
