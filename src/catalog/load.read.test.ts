import { setTimeout as sleep } from 'node:timers/promises';
import { isAccepted } from './generations/states.ts';
import { describe, expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedAcceptance, seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { GENERATION_ONE, GENERATION_TWO, sampleManifest } from '../../test/support/backups/manifests.ts';
import { manualClock } from '../../test/support/manual-clock.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { RoundTrips } from '../../test/support/stores/round-trips.ts';
import { filesKey } from '../format/object-keys.ts';
import { encodeManifest } from '../format/manifest.ts';
import { errorDetails } from '../errors.ts';
import { readCatalog } from './load.ts';
import { retentionView } from './retention-view.ts';
import type { StoredCheck, Manifest } from '../format/types.ts';
import type { Backup, Catalog } from './types.ts';

const { signal } = new AbortController();
const AT_TEN = '2026-11-22T10:00:00.000Z';
const PROOF = { revision: '41', compactRevision: '12', hash: 6, members: ['m2'] };
const NO_ROOT = { code: 'permission-denied', reason: 'the user lacks the role root' };
const AT_ELEVEN = '2026-11-22T11:00:00.000Z';

function read(...stores: MemoryStore[]): Promise<Catalog> {
  return readCatalog(stores, 'prod', { signal });
}

async function readOne(...stores: MemoryStore[]): Promise<Backup> {
  const { backups } = await read(...stores);
  expect(backups).toHaveLength(1);
  return backups[0]!;
}

function setBody(store: MemoryStore, key: string, body: Buffer | string): void {
  store.objects.set(key, { body: Buffer.from(body), modified: new Date(AT_TEN) });
}

describe('the catalog', () => {
  test('300 backups in a bucket take few consecutive round trips', async () => {
    const store = memoryStore('s3');
    for (let hour = 0; hour < 300; hour += 1) seedBackup([store], { time: new Date(Date.parse(AT_TEN) + hour * 3_600_000).toISOString() });
    const trips = new RoundTrips();
    expect((await readCatalog([trips.through(store)], 'prod', { signal })).backups).toHaveLength(300);
    expect(trips.consecutive).toBeLessThanOrEqual(4);
  });

  test('a backup on all its stores is complete and verified', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup([local, s3]);
    const backup = await readOne(local, s3);
    expect(backup).toMatchObject({
      id: manifest.id,
      cluster: 'prod',
      timeMs: Date.parse(manifest.time),
      manifest,
      state: 'complete',
      unasked: [],
      held: undefined,
    });
    expect(backup.copies).toEqual([
      { store: 'local', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true },
      { store: 's3', manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified: true },
    ]);
  });

  test('backups are sorted oldest first, even when a restored cluster went back in revision', async () => {
    const store = memoryStore('local');
    seedBackup([store], { time: AT_ELEVEN, revision: '3', lineage: GENERATION_TWO });
    seedBackup([store], { time: AT_TEN, revision: '900' });
    expect((await read(store)).backups.map(({ manifest }) => manifest.revision)).toEqual(['900', '3']);
  });

  test('a backup that is missing from one of its stores is partial', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    seedBackup([local], { stores: ['local', 's3'] });
    const backup = await readOne(local, s3);
    expect(backup.state).toBe('partial');
    expect(backup.copies[1]).toEqual({
      store: 's3',
      manifest: 'missing',
      data: 'missing',
      check: undefined,
      intactMs: {},
      verified: false,
    });
  });

  test('a store that cannot be listed is reported, and its backups do not count as complete', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    seedBackup([local, s3]);
    s3.fail('list', new Error('connection refused'));
    const catalog = await read(local, s3);
    expect(catalog.unreachable).toMatchObject([{ store: 's3', error: { message: 'connection refused' } }]);
    expect(catalog.backups[0]).toMatchObject({ state: 'partial', unasked: [] });
    expect(catalog.backups[0]!.copies.map(({ store }) => store)).toEqual(['local']);
  });

  test('a store that does not respond in time is reported', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    seedBackup([a]);
    let given: AbortSignal | undefined;
    b.list = (_, { signal }) => {
      given = signal;
      return { [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) };
    };
    b.retryReason = () => 'connection refused';
    const backupCounts: number[] = [];
    const catalog = await readCatalog([b, a], 'prod', { signal, timeoutMs: (soFar) => (backupCounts.push(soFar.backups.length), 20) });
    expect(catalog.unreachable).toMatchObject([
      { store: 'b', error: { code: 'store-slow', message: expect.stringMatching(/: connection refused$/) } },
    ]);
    expect(catalog.backups).toHaveLength(1);
    expect(new Set(backupCounts)).toEqual(new Set([1]));
    expect(given?.aborted).toBe(true);
  });

  test('a slow store gets more time, but an unresponsive store does not', async () => {
    const [quick, large] = [memoryStore('quick'), memoryStore('large')];
    for (const store of [quick, large])
      for (const day of ['20', '21', '22', '23']) seedBackup([store], { time: `2026-11-${day}T10:00:00.000Z` });
    const get = large.get.bind(large);
    const clock = manualClock();
    let hangs = false;
    let requests = 0;
    // The four manifests arrive 20 ms apart. Each gap is below the timeout, and their sum is above it.
    large.get = async (...args) => {
      await sleep(++requests * 20);
      clock.advance(20);
      return hangs ? new Promise(() => {}) : get(...args);
    };
    const unreachable = async (): Promise<unknown> =>
      (await readCatalog([quick, large], 'prod', { signal, timeoutMs: 30 })).unreachable.map(({ store, error }) => [
        store,
        errorDetails(error).code,
      ]);
    expect(await unreachable()).toEqual([]);
    hangs = true;
    expect(await unreachable()).toEqual([['large', 'store-unavailable']]);
  });

  test('a store that was not queried is reported and does not make a backup partial', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    seedBackup([local, s3]);
    expect(await readOne(local)).toMatchObject({ state: 'complete', unasked: ['s3'] });
  });

  test('a copy on a store that the manifest does not list also counts', async () => {
    const [local, other] = [memoryStore('local'), memoryStore('other')];
    const manifest = seedBackup([local]);
    for (const [key, object] of local.objects) other.objects.set(key, object);
    const backup = await readOne(local, other);
    expect(backup.manifest).toEqual(manifest);
    expect(backup.copies.map(({ store, verified }) => [store, verified])).toEqual([
      ['local', true],
      ['other', true],
    ]);
    expect(await readOne(other)).toMatchObject({ state: 'complete', unasked: ['local'] });
  });

  test('a suspect backup is complete but not verified', async () => {
    const store = memoryStore('local');
    seedBackup([store], { suspect: 'alarm CORRUPT on m2' });
    expect(await readOne(store)).toMatchObject({ suspect: 'alarm CORRUPT on m2', state: 'complete', copies: [{ verified: false }] });
  });

  test('a later suspect check makes a backup suspect', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    seedCheck([store], { id, kind: 'suspect', reason: 'all members differ from it' });
    expect(await readOne(store)).toMatchObject({ suspect: 'all members differ from it', copies: [{ verified: false }] });
  });

  test('each store is listed once, and only small objects are read', async () => {
    const store = memoryStore('local');
    for (let minute = 10; minute < 40; minute += 1) seedBackup([store], { time: `2026-11-22T10:${minute}:00.000Z` });
    await read(store);
    expect(store.calls.filter((call) => call.startsWith('list'))).toEqual(['list prod/']);
    expect(store.calls.filter((call) => call.startsWith('get') && call.includes('.db.'))).toEqual([]);
    expect(store.calls).toHaveLength(31);
  });

  test('an abort stops the read', async () => {
    const store = memoryStore('local');
    seedBackup([store]);
    await expect(readCatalog([store], 'prod', { signal: AbortSignal.abort(new Error('stop')) })).rejects.toThrow('stop');
  });

  test('an object that is deleted after the listing is ignored', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const check = seedCheck([store], { id: manifest.id, kind: 'hold' });
    const list = store.list.bind(store);
    store.list = async function* (prefix, options) {
      yield* list(prefix, options);
      store.objects.delete(keyOfManifest(manifest));
      store.objects.delete(check);
    };
    const catalog = await read(store);
    expect(catalog.backups).toEqual([]);
    expect(catalog.anomalies.map(({ kind }) => kind)).toEqual(['data-without-manifest']);
  });
});

describe('checks', () => {
  test('a copy whose newest check failed is unverified only on that store', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const { id } = seedBackup([local, s3]);
    seedCheck([s3], { id, kind: 'verify', store: 's3', outcome: 'failed', reason: 'SHA-256 differs' });
    const backup = await readOne(local, s3);
    expect(backup.state).toBe('partial');
    expect(backup.copies).toMatchObject([{ verified: true }, { verified: false, check: { reason: 'SHA-256 differs' } }]);
  });

  test('a backup is damaged if every copy failed its check', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    seedCheck([store], { id, kind: 'verify', outcome: 'failed' });
    expect(await readOne(store)).toMatchObject({ state: 'damaged', copies: [{ verified: false }] });
  });

  test.each([
    ['a later success at the same level clears a failure', 'content', 'content', true],
    ['a later success at a deeper level clears a failure', 'stored', 'content', true],
    ['a later success at a lower level does not clear a failure', 'content', 'stored', false],
  ] as const)('%s', async (_, failed, ok, verified) => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    seedCheck([store], { id, kind: 'verify', level: failed, outcome: 'failed', time: AT_TEN });
    seedCheck([store], { id, kind: 'verify', level: ok, outcome: 'ok', time: AT_ELEVEN });
    expect((await readOne(store)).copies[0]).toMatchObject({ verified, check: { outcome: verified ? 'ok' : 'failed' } });
  });

  test('an inconclusive check is shown only if there is no other', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    seedCheck([store], { id, kind: 'verify', level: 'content', outcome: 'inconclusive', time: AT_ELEVEN });
    expect((await readOne(store)).copies[0]).toMatchObject({ verified: true, check: { outcome: 'inconclusive' } });
    seedCheck([store], { id, kind: 'verify', outcome: 'ok', time: AT_TEN });
    expect((await readOne(store)).copies[0]).toMatchObject({ verified: true, check: { outcome: 'ok' } });
  });

  test('of two checks in the same millisecond, the failure wins', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    for (const outcome of ['ok', 'failed', 'ok'] as const) seedCheck([store], { id, kind: 'verify', outcome });
    expect((await readOne(store)).copies[0]).toMatchObject({ verified: false, check: { outcome: 'failed' } });
  });

  test('the newest hold or release on any store wins', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const { id } = seedBackup([local, s3]);
    seedCheck([local], { id, kind: 'hold', reason: 'before upgrade', time: AT_TEN });
    expect((await readOne(local, s3)).held).toBe('before upgrade');
    seedCheck([s3], { id, kind: 'release', time: AT_ELEVEN });
    expect((await readOne(local, s3)).held).toBeUndefined();
    seedCheck([s3], { id, kind: 'hold', time: AT_ELEVEN });
    expect((await readOne(local, s3)).held).toBe('no reason given');
  });

  test('an unreadable check counts as a hold, failure or suspicion', async () => {
    for (const kind of ['hold', 'verify', 'suspect'] as const) {
      const store = memoryStore('local');
      const { id } = seedBackup([store]);
      const key = seedCheck([store], { id, kind });
      setBody(store, key, '{"schema":');
      const catalog = await read(store);
      expect(catalog.anomalies).toMatchObject([{ key, kind: 'unreadable-check' }]);
      const backup = catalog.backups[0]!;
      if (kind === 'hold') expect(backup.held).toBe(`${key} cannot be read`);
      if (kind === 'verify') expect(backup).toMatchObject({ state: 'damaged', copies: [{ verified: false, check: undefined }] });
      if (kind === 'suspect') expect(backup.suspect).toBe(`${key} gives no reason`);
    }
  });

  test('a later verify check replaces an unreadable one', async () => {
    const store = memoryStore('local');
    const { id } = seedBackup([store]);
    setBody(store, seedCheck([store], { id, kind: 'verify', time: AT_TEN }), '');
    seedCheck([store], { id, kind: 'verify', time: AT_ELEVEN });
    expect((await readOne(store)).copies[0]).toMatchObject({ verified: true });
  });
});

describe('unexpected objects', () => {
  test('truncated data, missing data and missing manifests are reported', async () => {
    const [a, b, c] = [memoryStore('a'), memoryStore('b'), memoryStore('c')];
    const manifest = seedBackup([a, b, c], {});
    setBody(a, keyOfData(manifest), 'four');
    b.objects.delete(keyOfData(manifest));
    c.objects.delete(keyOfManifest(manifest));
    const catalog = await read(a, b, c);
    expect(catalog.backups[0]).toMatchObject({
      state: 'damaged',
      copies: [
        { store: 'a', manifest: 'present', data: 'wrong-size', verified: false },
        { store: 'b', manifest: 'present', data: 'missing', verified: false },
        { store: 'c', manifest: 'missing', data: 'present', verified: false },
      ],
    });
    expect(catalog.anomalies).toMatchObject([{ store: 'c', key: keyOfData(manifest), kind: 'data-without-manifest' }]);
  });

  test('a manifest that was copied from a different cluster is ignored', async () => {
    const store = memoryStore('local');
    const manifest = sampleManifest({ cluster: 'other' });
    const key = keyOfManifest({ ...manifest, cluster: 'prod' });
    setBody(store, key, encodeManifest(manifest));
    expect(await read(store)).toMatchObject({ backups: [], anomalies: [{ key, kind: 'manifest-of-another-cluster' }] });
  });

  test('a manifest under the object key of a different backup is ignored', async () => {
    const store = memoryStore('local');
    const older = seedBackup([store], { time: AT_TEN });
    const newer = seedBackup([store], { time: AT_ELEVEN });
    setBody(store, keyOfManifest(newer), encodeManifest(older));
    const catalog = await read(store);
    expect(catalog.backups.map(({ id }) => id)).toEqual([older.id]);
    expect(catalog.anomalies).toMatchObject([{ key: keyOfManifest(newer), kind: 'unreadable-manifest' }]);
  });

  test('a damaged or newer manifest is reported, and its data does not count as orphaned', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    const body = encodeManifest(manifest);
    body[0]! ^= 1;
    setBody(store, keyOfManifest(manifest), body);
    expect(await read(store)).toMatchObject({ backups: [], anomalies: [{ kind: 'unreadable-manifest' }] });
    setBody(store, keyOfManifest(manifest), '{"schema":2}');
    expect(await read(store)).toMatchObject({ backups: [], anomalies: [{ kind: 'newer-schema' }] });
    setBody(store, keyOfManifest(manifest), Buffer.alloc(70_000, 0x20));
    expect(await read(store)).toMatchObject({ backups: [], anomalies: [{ kind: 'unreadable-manifest' }] });
  });

  test('a manifest from another store substitutes for an unreadable one', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup([local, s3]);
    setBody(local, keyOfManifest(manifest), 'x');
    expect(await readOne(local, s3)).toMatchObject({
      state: 'partial',
      manifest,
      copies: [{ manifest: 'unreadable', verified: false }, { verified: true }],
    });
  });

  test('shows which copies lack the files that belong to the backup', async () => {
    const stores = [memoryStore('local'), memoryStore('s3')] as const;
    const files = { host: 'm1', paths: ['/etc/x'], count: 1, plainBytes: 1, bytes: 3, sha256: 'd'.repeat(64), crc32: '0123abcd' };
    const manifest = seedBackup(stores, { files });
    setBody(stores[0], filesKey('prod', manifest.id), 'abc');
    expect((await readOne(...stores)).copies.map((copy) => copy.files)).toEqual(['present', 'missing']);
    setBody(stores[0], filesKey('prod', manifest.id), 'ab');
    const [first] = (await readOne(...stores)).copies;
    expect(first).toMatchObject({ files: 'missing', data: 'present', verified: true });
    const apart = { ...manifest, files: { ...files, stores: ['vault'] } };
    for (const store of stores) {
      setBody(store, keyOfManifest(manifest), encodeManifest(apart));
      store.objects.delete(filesKey('prod', manifest.id));
    }
    expect((await readOne(...stores)).copies.map((copy) => copy.files)).toEqual([undefined, undefined]);
  });

  test('manifests do not differ just because an older release dropped `files` from a copy', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const files = { host: 'm1', paths: ['/etc/x'], count: 1, plainBytes: 1, bytes: 3, sha256: 'd'.repeat(64), crc32: '0123abcd' };
    const manifest = seedBackup([local, s3], { files });
    setBody(local, keyOfManifest(manifest), encodeManifest({ ...manifest, files: undefined } as unknown as Manifest));
    const catalog = await read(local, s3);
    expect(catalog.backups[0]).toMatchObject({ manifest, state: 'complete', copies: [{ verified: true }, { verified: true }] });
    expect(catalog.anomalies).toEqual([]);
  });

  test('manifests do not differ just because an older release dropped `follows` or `undated` from a copy', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const imported = { name: 'a.db', sha256: 'e'.repeat(64), modified: AT_TEN, members: 1 };
    const manifest = seedBackup([local, s3], { follows: [GENERATION_TWO], imported: { ...imported, undated: true } });
    setBody(local, keyOfManifest(manifest), encodeManifest({ ...manifest, follows: undefined, imported } as unknown as Manifest));
    const catalog = await read(local, s3);
    expect(catalog.backups[0]).toMatchObject({ manifest, state: 'complete' });
    expect(catalog.anomalies).toEqual([]);
  });

  test('no copy is verified when two stores have different manifests', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup([local, s3]);
    setBody(s3, keyOfManifest(manifest), encodeManifest({ ...manifest, compactRevision: '13' }));
    const catalog = await read(local, s3);
    expect(catalog.backups[0]).toMatchObject({ manifest, state: 'partial', copies: [{ verified: false }, { verified: false }] });
    expect(catalog.anomalies).toMatchObject([{ store: 's3', kind: 'manifests-differ' }]);
  });

  test('two manifests for one backup on the same store make it unreadable there', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup([local, s3]);
    const forged = { ...manifest, revision: '42' };
    setBody(local, keyOfManifest(forged), encodeManifest(forged));
    const catalog = await read(local, s3);
    expect(catalog.backups[0]!.copies[0]).toMatchObject({ manifest: 'unreadable', verified: false });
    expect(catalog.anomalies).toMatchObject([{ kind: 'unreadable-manifest' }]);
  });

  test('a read error makes a manifest unreadable', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store]);
    store.fail('get', new Error('EIO: i/o error'), keyOfManifest(manifest));
    expect((await read(store)).anomalies).toMatchObject([{ kind: 'unreadable-manifest', detail: 'EIO: i/o error' }]);
  });

  test('foreign objects are reported, but not read', async () => {
    const store = memoryStore('local');
    setBody(store, 'prod/notes.txt', 'mine');
    setBody(store, 'prod/changes/00000001.zst', 'of a later version');
    expect(await read(store)).toMatchObject({ backups: [], anomalies: [{ key: 'prod/notes.txt', kind: 'foreign' }] });
    expect(store.calls).toEqual(['list prod/']);
  });

  test.each<[string, Partial<Manifest>, Partial<StoredCheck> | undefined, boolean]>([
    ['proved when it was taken', { proof: PROOF }, undefined, true],
    ['opened when it was taken, although no member could be queried', { keyCount: 3, unproved: NO_ROOT }, undefined, true],
    ['opened when it was taken, but failed a later check', { keyCount: 3 }, { level: 'stored', outcome: 'failed' }, false],
    ['never opened', {}, undefined, false],
    ['never opened, and checked only at level stored', {}, { level: 'stored', outcome: 'ok' }, false],
    ['opened later', {}, { level: 'content', outcome: 'ok' }, true],
    ['proved later', {}, { level: 'proved', outcome: 'ok', proof: PROOF }, true],
    ['opened later, with an inconclusive result', {}, { level: 'content', outcome: 'inconclusive' }, false],
  ])('whether a backup counts as verified: %s', async (_how, fields, check, verified) => {
    const store = memoryStore('local');
    const manifest = seedBackup([store], { keyCount: undefined, ...fields });
    if (check !== undefined) seedCheck([store], { id: manifest.id, kind: 'verify', ...check });
    expect((await readOne(store)).copies[0]!.verified).toBe(verified);
  });

  test('a check of one copy does not verify the other', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const manifest = seedBackup([local, s3], { keyCount: undefined });
    seedCheck([local], { id: manifest.id, kind: 'verify', level: 'content', outcome: 'ok' });
    expect((await readOne(local, s3)).copies.map(({ verified }) => verified)).toEqual([true, false]);
  });

  test('a later check at a lower level does not undo an earlier one', async () => {
    const store = memoryStore('local');
    const manifest = seedBackup([store], { keyCount: undefined });
    seedCheck([store], { id: manifest.id, kind: 'verify', level: 'content', outcome: 'ok', time: AT_ELEVEN });
    seedCheck([store], { id: manifest.id, kind: 'verify', level: 'stored', outcome: 'ok', time: '2026-11-22T12:00:00.000Z' });
    expect((await readOne(store)).copies[0]!.verified).toBe(true);
  });

  test('the proof comes from the manifest, or else from the newest check', async () => {
    const store = memoryStore('local');
    const [with_, without] = [seedBackup([store], { time: AT_TEN, proof: PROOF }), seedBackup([store], { time: AT_ELEVEN })];
    for (const { id } of [with_, without])
      for (const [minute, hash] of [
        ['10', 7],
        ['20', 8],
      ] as const)
        seedCheck([store], { id, kind: 'verify', level: 'proved', time: `2026-11-22T12:${minute}:00.000Z`, proof: { ...PROOF, hash } });
    expect((await read(store)).backups.map(({ proof }) => proof?.hash)).toEqual([PROOF.hash, 8]);
  });

  test('an acceptance that cannot be read accepts nothing', async () => {
    const store = memoryStore('local');
    seedBackup([store], { time: AT_TEN });
    seedBackup([store], { time: AT_ELEVEN, lineage: GENERATION_TWO });
    const key = seedAcceptance([store]);
    expect((await read(store)).generations.map(isAccepted)).toEqual([true, true]);
    setBody(store, key, 'x');
    const catalog = await read(store);
    expect(catalog.generations.map(isAccepted)).toEqual([true, false]);
    expect(catalog.anomalies).toMatchObject([{ key, kind: 'unreadable-check' }]);
  });

  test('the same acceptance on several stores counts once', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    seedBackup([local, s3]);
    seedAcceptance([local, s3]);
    seedAcceptance([s3], { time: AT_TEN });
    expect((await read(local, s3)).facts.map(({ time }) => time)).toEqual([AT_TEN, '2026-11-22T12:00:00.000Z']);
  });
});

describe('the retention input', () => {
  test('contains the readable backups of one store, and holds as pins', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const both = seedBackup([local, s3], { time: AT_TEN });
    const one = seedBackup([local], { time: AT_ELEVEN, stores: ['local', 's3'], suspect: 'x' });
    seedCheck([local], { id: both.id, kind: 'hold', reason: 'audit' });
    const catalog = await read(local, s3);
    expect(retentionView(catalog, 's3').backups).toMatchObject([
      { id: both.id, timeMs: Date.parse(AT_TEN), generationId: GENERATION_ONE, verified: true, suspect: false },
    ]);
    expect(retentionView(catalog, 'local')).toMatchObject({
      backups: [{ id: both.id }, { id: one.id, verified: false, suspect: true }],
      pins: [{ id: both.id, reason: 'held: audit' }],
      generations: [{ id: GENERATION_ONE, state: 'active' }],
    });
  });
});
