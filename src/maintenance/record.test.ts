import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, describe, expect, test } from 'vitest';
import { WardenError } from '../errors.ts';
import { keyText, type PutOutcome } from '../etcd/kv/keys-client.ts';
import { silentLogger, type Logger } from '../telemetry/logger.ts';
import { memoryKeys, type MemoryKeys } from '../../test/support/etcd/memory-keys.ts';
import { openRecord, type MaintenanceRecordStore } from './record.ts';
import type { Change } from './record-entries.ts';

const T = Date.UTC(2026, 10, 22);
const KEY = keyText(Buffer.from('/etcd-warden/maintenance/main'));
const signal = new AbortController().signal;

let directory: string;
let keys: MemoryKeys;
let warnings: string[];

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'warden-record-'));
  keys = memoryKeys();
  warnings = [];
  return () => rmSync(directory, { recursive: true, force: true });
});

function open(stateDir = directory, through: Pick<MemoryKeys, 'read' | 'put'> & { clusterId?(): bigint } = keys): MaintenanceRecordStore {
  const logger: Logger = { ...silentLogger, warn: (_, message) => warnings.push(message) };
  const access = { name: 'main', endpoints: [], requestTimeoutMs: 1, dialTimeoutMs: 1, streamIdleTimeoutMs: 1, discover: false };
  return openRecord({ name: 'main', stateDir, keyPrefix: '/etcd-warden/', access, logger, now: () => new Date(T), keys: through });
}

const defragmented = (member: string, atMs = T): Change => ({
  kind: 'defragmented',
  member,
  defrag: { atMs, tookMs: 900, beforeBytes: 200, afterBytes: 100, inUseBytes: 90 },
});

function inEtcd(): string | undefined {
  return keys.keys.get(KEY)?.value.toString();
}

describe('the maintenance record store', () => {
  test('shares all steps with another daemon that has its own state directory', async () => {
    const first = open(join(directory, 'one'));
    await first.note(defragmented('a'), signal);
    await first.note({ kind: 'compacted', atMs: T, revision: 7n }, signal);
    expect(await open(join(directory, 'two')).read(signal)).toEqual(first.current());
  });

  test('loses no entry if two processes write concurrently', async () => {
    const [a, b] = [open(join(directory, 'one')), open(join(directory, 'two'))];
    let other: Promise<void> | undefined;
    keys.before = () => {
      if (other !== undefined) return undefined;
      // The second process writes between the read and the write of the first one.
      keys.before = undefined;
      other = b.note(defragmented('b'), signal);
      return { outcome: 'changed' };
    };
    await a.note(defragmented('a'), signal);
    await b.note(defragmented('c'), signal);
    await other;
    expect(Object.keys((await open(join(directory, 'three')).read(signal)).defrags)).toEqual(['a', 'b', 'c']);
  });

  test('writes only the file under NOSPACE, and later everything to etcd', async () => {
    const refused = { ...keys, put: async (): Promise<PutOutcome> => Promise.reject(new WardenError('no-space', 'refused')) };
    await open(directory, refused).note(defragmented('a'), signal);
    expect(inEtcd()).toBeUndefined();
    const next = open();
    expect(Object.keys((await next.read(signal)).defrags)).toEqual(['a']);
    await next.note({ kind: 'disarmed', atMs: T }, signal);
    expect(inEtcd()).toContain('"defrags":{"a":');
    expect(warnings).toEqual([]);
  });

  test('warns once about an unreachable etcd or a read-only state directory, and continues', async () => {
    const dead = async (): Promise<never> => Promise.reject(new WardenError('unreachable', 'no response'));
    writeFileSync(join(directory, 'file'), '');
    const record = open(join(directory, 'file'), { read: dead, put: dead });
    await record.read(signal);
    await record.note(defragmented('a'), signal);
    await record.note(defragmented('b'), signal);
    expect(Object.keys(record.current().defrags)).toEqual(['a', 'b']);
    expect(warnings).toEqual([
      'cannot read the maintenance record in etcd',
      'cannot read the maintenance record in the state directory',
      'cannot write the maintenance record in the state directory',
      'cannot write the maintenance record in etcd',
    ]);
  });

  test('re-reads after a lost response, and gives up if the key keeps changing', async () => {
    keys.before = (_, commit) => {
      keys.before = undefined;
      commit();
      return { outcome: 'unclear', error: new WardenError('timeout', 'lost') };
    };
    await open().note(defragmented('a'), signal);
    expect(keys.transactions).toHaveLength(1);
    keys.before = () => ({ outcome: 'changed' });
    await open().note(defragmented('b'), signal);
    expect(keys.transactions).toHaveLength(6);
    expect(warnings).toEqual(['cannot write the maintenance record in etcd']);
  });

  test('overwrites other data under the key, but not a record from a later version', async () => {
    keys.set('/etcd-warden/maintenance/main', 'hello');
    const record = open();
    expect((await record.read(signal)).defrags).toEqual({});
    await record.note(defragmented('a'), signal);
    expect(inEtcd()).toContain('"schema":1');
    keys.set('/etcd-warden/maintenance/main', '{"schema":2}');
    await record.note(defragmented('b'), signal);
    expect(inEtcd()).toBe('{"schema":2}');
    expect(readFileSync(join(directory, 'maintenance/main.json'), 'utf8')).toContain('"b"');
  });

  test('ignores the file of a different cluster with the same name', async () => {
    const other = { ...memoryKeys(), clusterId: () => 2n };
    await open(directory, { ...keys, clusterId: () => 1n }).note({ kind: 'disarmed', atMs: T }, signal);
    expect((await open(directory, other).read(signal)).disarmedMs).toBeUndefined();
    await open(directory, other).note(defragmented('b'), signal);
    expect(Object.keys((await open(directory, other).read(signal)).defrags)).toEqual(['b']);
    // The file now belongs to the other cluster, but etcd still has the record.
    expect(await open(directory, { ...keys, clusterId: () => 1n }).read(signal)).toMatchObject({ disarmedMs: T, defrags: {} });
    // Without quorum, etcd serves no reads, but the members still report their cluster ID.
    const withoutQuorum = { ...keys, read: () => Promise.reject(new WardenError('timeout', 'no quorum')), clusterId: undefined as never };
    const alone = open(directory, withoutQuorum);
    await alone.read(signal);
    expect(alone.current('1').defrags).toEqual({});
    expect(Object.keys(alone.current('2').defrags)).toEqual(['b']);
  });

  test('warns about a damaged file, and ignores it', async () => {
    const record = open();
    await record.note(defragmented('a'), signal);
    keys.remove('/etcd-warden/maintenance/main');
    writeFileSync(join(directory, 'maintenance/main.json'), '{"schema":1,"defr');
    expect((await open().read(signal)).defrags).toEqual({});
    expect(warnings).toHaveLength(1);
  });

  test('ignores an entry from the future', async () => {
    await open().note(defragmented('a', T + 3_600_000), signal);
    expect((await open().read(signal)).defrags).toEqual({});
  });

  test('stops when the caller aborts, after writing the entry to the file', async () => {
    const stop = new AbortController();
    const hanging = {
      ...keys,
      read: async (_: readonly Buffer[], inner?: AbortSignal): Promise<never> => {
        stop.abort(new WardenError('interrupted', 'enough'));
        inner?.throwIfAborted();
        return Promise.reject(new Error('not aborted'));
      },
    };
    await expect(open(directory, hanging).note(defragmented('a'), stop.signal)).rejects.toThrow('enough');
    expect(readFileSync(join(directory, 'maintenance/main.json'), 'utf8')).toContain('"a"');
  });
});
