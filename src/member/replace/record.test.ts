import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { WardenError } from '../../errors.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { decodeReplaceRecord, encodeReplaceRecord, openRecordStore, type ReplaceRecordStore } from './record.ts';
import type { ReplaceRecord } from './types.ts';

const RECORD: ReplaceRecord = {
  name: 'm3',
  clusterId: 0xfedcba9876543210n,
  oldId: 0x8000000000000001n,
  peerUrls: ['http://p3:2380'],
  clientUrls: [],
  learner: false,
  since: '2026-11-23T00:00:00.000Z',
};
const { signal } = new AbortController();
let directory: string;
let keys: Map<string, string>;
let rejectsWrites: boolean;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'warden-note-'));
  keys = new Map();
  rejectsWrites = false;
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

function store(member = 'm3', stateDir = directory): ReplaceRecordStore {
  return openRecordStore({
    keyPrefix: '/etcd-warden/',
    stateDir,
    cluster: 'main',
    member,
    logger: silentLogger,
    maintenanceClient: {
      readKey: (key) => Promise.resolve(keys.get(key)),
      writeKey(key, value) {
        if (rejectsWrites) return Promise.reject(new WardenError('etcd-failed', 'etcdserver: corrupt cluster'));
        keys.set(key, value);
        return Promise.resolve();
      },
    },
  });
}

test('a record round-trips with all 64 bits of its IDs', () => {
  expect(decodeReplaceRecord(encodeReplaceRecord(RECORD))).toEqual(RECORD);
});

test.each([
  '',
  '{}',
  'null',
  '[]',
  encodeReplaceRecord(RECORD).replace('m3', 'm3"'),
  encodeReplaceRecord(RECORD).replace('fedc', 'xyz'),
  encodeReplaceRecord(RECORD).replace('2026', 'x'),
  ' '.repeat(20_000),
])('an invalid record decodes to undefined: %#', (text) => {
  expect(decodeReplaceRecord(text)).toBeUndefined();
});

test('the record is stored in etcd and in the state directory, and either copy is sufficient', async () => {
  expect(await store().read(signal)).toBeUndefined();
  expect(await store().write(RECORD, signal)).toEqual(['etcd', 'state']);
  expect([...keys.keys()]).toEqual(['/etcd-warden/replace/main']);
  expect(await store('m3', join(directory, 'other')).read(signal)).toEqual(RECORD);
  keys.clear();
  expect(await store().read(signal)).toEqual(RECORD);
});

test('while etcd rejects every put, the record is stored in the state directory', async () => {
  rejectsWrites = true;
  expect(await store().write(RECORD, signal)).toEqual(['state']);
  expect(await store().read(signal)).toEqual(RECORD);
  expect(await store('m2').read(signal)).toBeUndefined();
});

test('the record of a different member is ignored, and the ID works in place of the name', async () => {
  await store().write(RECORD, signal);
  expect(await store('m2').read(signal)).toBeUndefined();
  expect(await store('8000000000000001').read(signal)).toEqual(RECORD);
});

test('clearing removes both copies, and writes nothing if there was no record', async () => {
  await store().clear(signal);
  expect(keys.size).toBe(0);
  await store().write(RECORD, signal);
  await store().clear(signal);
  expect(await store().read(signal)).toBeUndefined();
  expect(existsSync(join(directory, 'replace')) && readdirSync(join(directory, 'replace'))).toEqual([]);
});
