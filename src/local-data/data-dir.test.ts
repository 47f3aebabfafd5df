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
import { numberField } from '../restore/directory/encoding.ts';
import { recordEncoder } from '../restore/directory/wal.ts';
import { lookAtData, moveData } from './data-dir.ts';
import { CRC, identityIn, METADATA } from './wal.ts';

const { signal } = new AbortController();
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'warden-local-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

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
    const dataDir = join(folder, name);
    mkdirSync(join(dataDir, 'member/snap'), { recursive: true, mode: 0o700 });
    mkdirSync(join(folder, wal), { recursive: true });
    writeFileSync(join(folder, wal, '0-0.wal'), LOG);
    const database = Buffer.alloc(8192);
    database.writeUInt32LE(0xed0cdaed, 16);
    writeFileSync(join(dataDir, 'member/snap/db'), database);
    return { dataDir, walDir: wal.startsWith(name) ? undefined : join(folder, wal) };
  };

  test('is inspected without being modified', async () => {
    const place = make();
    expect(await lookAtData(place, signal)).toEqual({
      ...place,
      exists: true,
      data: 'present',
      identity: { kind: 'known', memberId: 0xfedcba9876543210n, clusterId: 0x8000000000000001n },
      usedBy: undefined,
      damage: [],
    });
    writeFileSync(join(place.dataDir, 'member/snap/db'), Buffer.alloc(8192));
    rmSync(join(place.dataDir, 'member/wal'), { recursive: true });
    expect(await lookAtData(place, signal)).toMatchObject({
      identity: { kind: 'unknown' },
      damage: [expect.stringContaining('log is missing'), expect.stringContaining('not a bbolt database')],
    });
    rmSync(join(place.dataDir, 'member/snap/db'));
    expect((await lookAtData(place, signal)).damage).toContainEqual(expect.stringMatching(/db is missing/));
    for (const dataDir of [join(folder, 'none'), folder])
      expect(await lookAtData({ dataDir, walDir: undefined }, signal)).toMatchObject({ data: 'none', damage: [] });
  });

  test('is inspected again when an operator moves it away concurrently', async () => {
    const place = make();
    const moved = `${place.dataDir}.moved`;
    for (let waits = 0; waits < 48; waits += 4) {
      const look = lookAtData(place, signal);
      for (let wait = 0; wait < waits; wait++) await setImmediate();
      renameSync(place.dataDir, moved);
      expect((await look).damage).toEqual([]);
      renameSync(moved, place.dataDir);
    }
  });

  test('is moved as a whole and replaced by an empty directory with the same mode', async () => {
    const place = make();
    chmodSync(place.dataDir, 0o750);
    expect(await moveData(place, 'NOW', signal)).toEqual([`${place.dataDir}.replaced-NOW`]);
    expect(readdirSync(place.dataDir)).toEqual([]);
    expect(statSync(place.dataDir).mode & 0o777).toBe(0o750);
    expect(readFileSync(`${place.dataDir}.replaced-NOW/member/wal/0-0.wal`)).toEqual(LOG);
    expect(await moveData(place, 'NOW', signal)).toEqual([]);
    expect(readdirSync(folder)).toEqual(['etcd', 'etcd.replaced-NOW']);
    // Interrupted after the old directory was moved, but before the new one was in place.
    renameSync(place.dataDir, `${place.dataDir}.next-by-etcd-warden`);
    expect(await lookAtData(place, signal)).toMatchObject({ exists: false, data: 'present', damage: [] });
    expect(await moveData(place, 'NOW', signal)).toEqual([]);
    expect((await lookAtData(place, signal)).data).toBe('none');
    expect(readdirSync(folder)).toEqual(['etcd', 'etcd.replaced-NOW']);
    // A second move within the same second gets a different name.
    make();
    expect(await moveData(place, 'NOW', signal)).toEqual([`${place.dataDir}.replaced-NOW-2`]);
  });

  test('is moved with its separate WAL directory, even when an interruption left only that', async () => {
    const place = make('etcd', 'wal');
    rmSync(join(place.dataDir, 'member'), { recursive: true });
    expect((await lookAtData(place, signal)).data).toBe('present');
    expect(await moveData(place, 'NOW', signal)).toEqual([`${place.walDir}.replaced-NOW`]);
    expect((await lookAtData(place, signal)).data).toBe('none');
    renameSync(place.walDir!, `${place.walDir}.next-by-etcd-warden`);
    expect((await lookAtData(place, signal)).data).toBe('present');
    expect(await moveData(place, 'NOW', signal)).toEqual([]);
    expect(readdirSync(place.walDir!)).toEqual([]);
  });

  test('behind a symlink keeps the symlink, and the old data moves to a subdirectory', async () => {
    const real = make('disk');
    const dataDir = join(folder, 'link');
    symlinkSync(real.dataDir, dataDir);
    expect(await moveData({ dataDir, walDir: undefined }, 'NOW', signal)).toEqual([join(dataDir, 'link.replaced-NOW')]);
    expect(existsSync(join(real.dataDir, 'link.replaced-NOW/member/snap/db'))).toBe(true);
    expect((await lookAtData({ dataDir, walDir: undefined }, signal)).data).toBe('none');
  });
});
