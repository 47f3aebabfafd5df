import { describe, expect, test, vi } from 'vitest';
import { memoryDirectory, memoryKeys, type MemoryKeys, type MemoryRecord } from '../../../test/support/etcd/memory-keys.ts';
import { WardenError } from '../../errors.ts';
import { type DiffSide, snapshotSide } from '../diff.ts';
import { planPut, type PlanRequest, type PutPlan } from './plan.ts';

const RECORDS: readonly MemoryRecord[] = [
  { key: '/a/absent', main: 2, value: 'one' },
  { key: '/a/changed', main: 3, value: 'old' },
  { key: '/a/changed', main: 7, value: 'new' },
  { key: '/a/deleted', main: 4, value: 'was here' },
  { key: '/a/deleted', main: 6, value: undefined },
  { key: '/a/same', main: 5, value: 'equal' },
  { key: '/b', main: 8, value: 'elsewhere' },
];

function plan(live: MemoryKeys, changes: Partial<PlanRequest> = {}): Promise<PutPlan> {
  return planPut({
    directory: memoryDirectory(RECORDS),
    live,
    range: { from: Buffer.from('/a/'), to: Buffer.from('/a0') },
    at: 100n,
    withLease: false,
    preview: (key, value, before) => `${String(key)}: ${String(before)} -> ${String(value)}`,
    signal: new AbortController().signal,
    ...changes,
  });
}

function brief({ changes }: PutPlan): unknown[] {
  return changes.map(({ kind, entry, revision, liveModRevision, liveBytes, lease }) => [
    kind,
    String(entry.key),
    revision.main,
    liveModRevision,
    liveBytes,
    lease,
  ]);
}

describe('planning to put keys back', () => {
  test('adds missing keys, changes different ones, and leaves equal and deleted ones alone', async () => {
    const live = memoryKeys();
    live.set('/a/same', 'equal');
    live.set('/a/changed', 'newer');
    live.set('/b', 'outside');
    const found = await plan(live);
    expect(brief(found)).toEqual([
      ['added', '/a/absent', 2n, 0n, 0, 0n],
      ['changed', '/a/changed', 7n, 3n, 5, 'keep'],
    ]);
    expect(found).toMatchObject({ same: 1, existing: 2, skipped: [], kubernetes: { keys: 0, encrypted: 0 } });
    expect(found.changes[1]?.preview).toBe('/a/changed: newer -> new');
    expect(live.transactions).toEqual([]);
  });

  test('can use the state at an earlier revision', async () => {
    expect(brief(await plan(memoryKeys(), { at: 4n }))).toEqual([
      ['added', '/a/absent', 2n, 0n, 0, 0n],
      ['added', '/a/changed', 3n, 0n, 0, 0n],
      ['added', '/a/deleted', 4n, 0n, 0, 0n],
    ]);
  });

  test('skips a key that had a lease, unless that lease is requested and exists, or is given up', async () => {
    const directory = memoryDirectory([
      { key: '/a/1', main: 2, value: 'x', lease: 0x7fffffffffffffffn },
      { key: '/a/2', main: 3, value: 'x', lease: 5n },
      { key: '/a/3', main: 4, value: 'x', lease: 0x7fffffffffffffffn },
    ]);
    const live = memoryKeys();
    live.leases.add(0x7fffffffffffffffn);
    live.set('/a/3', 'x', 9n);
    const outcome = async (flags: Partial<PlanRequest>): Promise<unknown> => {
      const { changes, skipped } = await plan(live, { directory, ...flags });
      return { leases: changes.map(({ lease }) => lease), skipped: skipped.map(({ key, reason }) => `${String(key)} ${reason}`) };
    };
    const old = 0x7fffffffffffffffn;
    expect(await outcome({})).toEqual({ leases: [], skipped: ['/a/1 leased', '/a/2 leased'] });
    expect(await outcome({ withoutLease: true })).toEqual({ leases: [0n, 0n], skipped: [] });
    // The third key differs only in its lease, which the user requested.
    expect(await outcome({ withLease: true })).toEqual({ leases: [old, old], skipped: ['/a/2 lease-expired'] });
    expect(await outcome({ withLease: true, withoutLease: true })).toEqual({ leases: [old, 0n, old], skipped: [] });
  });

  test('does not give the lock of a new holder the value of the old one', async () => {
    const live = memoryKeys();
    live.set('/a/leader', 'new', 9n);
    const directory = memoryDirectory([{ key: '/a/leader', main: 2, value: 'old', lease: 5n }]);
    expect(await plan(live, { directory })).toMatchObject({ changes: [], skipped: [{ reason: 'leased' }] });
  });

  test('counts the keys and the encrypted values of an API server', async () => {
    const directory = memoryDirectory([
      { key: '/a/custom-prefix', main: 2, value: 'k8s\0more' },
      { key: '/a/none', main: 3, value: '{}' },
      { key: '/registry/pods/default/web', main: 4, value: '{}' },
      { key: '/registry/secrets/default/s', main: 5, value: 'k8s:enc:aescbc:v1:key1:xxxx' },
      { key: 'compact_rev_key', main: 6, value: '5' },
    ]);
    expect(await plan(memoryKeys(), { directory, range: {} })).toMatchObject({ kubernetes: { keys: 4, encrypted: 1 } });
  });

  test("skips etcd-warden's own keys, because an old lock would stop every backup", async () => {
    const directory = memoryDirectory([
      { key: '/a/1', main: 2, value: 'x' },
      { key: '/etcd-warden/lock', main: 3, value: 'held', lease: 5n },
    ]);
    const live = memoryKeys();
    live.leases.add(5n);
    const own = (key: Buffer): boolean => key.equals(Buffer.from('/etcd-warden/lock'));
    for (const withLease of [false, true]) {
      const found = await plan(live, { directory, range: {}, own, withLease });
      expect(brief(found)).toEqual([['added', '/a/1', 2n, 0n, 0, 0n]]);
      expect(found).toMatchObject({ own: 1, same: 0, skipped: [] });
    }
  });

  test('refuses too many changes', async () => {
    await expect(plan(memoryKeys(), { maxChanges: 1 })).rejects.toMatchObject({
      code: 'refused',
      message: 'more than 1 keys would change',
    });
  });

  test('compares a few keys at a time', async () => {
    const directory = memoryDirectory(Array.from({ length: 50 }, (_, at) => ({ key: `/a/${100 + at}`, main: at + 2, value: 'v' })));
    const compared: number[] = [];
    await plan(memoryKeys(), { directory, onProgress: (done) => compared.push(done) });
    expect(compared).toEqual([16, 32, 48, 50]);
  });
});

describe('planning a large range', () => {
  const records = Array.from({ length: 1_200 }, (_, at) => ({ key: `/a/${1_000 + at}`, main: at + 2, value: 'v' }));
  const large = { directory: memoryDirectory(records), at: 5_000n };

  function clusterWith(held: readonly MemoryRecord[]) {
    const live = memoryKeys();
    for (const { key, value = '', lease } of held) live.set(key, value, lease);
    const stored = held.map((record) => ({ ...record, main: Number(live.keys.get(record.key)!.modRevision) }));
    return { live, read: vi.spyOn(live, 'read'), liveSide: snapshotSide(memoryDirectory(stored), large.at) };
  }

  test.each([
    ['deleted', []],
    ['overwritten', records.map((record) => ({ ...record, value: 'w' }))],
  ])('refuses too many %s keys without a request for each', async (_, held) => {
    const { live, read, liveSide } = clusterWith(held);
    await expect(plan(live, { ...large, liveSide, maxChanges: 1_199 })).rejects.toThrow('more than 1199 keys would change');
    expect(read).not.toHaveBeenCalled();
  });

  test('gives the same plan without a request for each key', async () => {
    const { live, read, liveSide } = clusterWith([{ ...records[1]!, value: 'w' }, { ...records[2]!, lease: 5n }, ...records.slice(3)]);
    const found = await plan(live, { ...large, liveSide, maxChanges: 2 });
    expect(read.mock.calls.flatMap(([keys]) => keys.map(String))).toEqual([]);
    expect(found).toEqual(await plan(live, large));
  });

  test('keeps 32 MiB of live values, and requests the others again', async () => {
    const value = 'w'.repeat(16 * 2 ** 20);
    const { live, read, liveSide } = clusterWith([...records.slice(0, 3).map((record) => ({ ...record, value })), ...records.slice(3)]);
    const found = await plan(live, { ...large, liveSide, preview: () => '' });
    expect(read.mock.calls.flatMap(([keys]) => keys.map(String))).toEqual(['/a/1002']);
    expect(found.changes.map(({ liveBytes }) => liveBytes)).toEqual([value.length, value.length, value.length]);
  });

  test('reads each key if the user may not read the whole range', async () => {
    const liveSide: DiffSide = {
      keys() {
        throw new WardenError('permission-denied', 'no range');
      },
    };
    expect(await plan(clusterWith(records).live, { ...large, liveSide })).toMatchObject({ same: 1_200, changes: [] });
  });
});
