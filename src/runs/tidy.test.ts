import { gunzipSync, gzipSync } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import { batchOf, sampleRun } from '../../test/support/backups/runs.ts';
import { OPENSSH_KEY, OPENSSH_PUBLIC, PEM_KEY } from '../../test/support/backups/signing-keys.ts';
import { memoryStore, type MemoryStore } from '../../test/support/stores/memory-store.ts';
import { temporaryDirectory } from '../../test/support/watchdog.ts';
import { parsePrivateKey } from '../config/formats/signing-keys.ts';
import type { Config } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { createSigner, type Signer } from '../format/signatures.ts';
import { appendOnly } from '../store/append-only.ts';
import type { Store } from '../store/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { DAY_MS } from '../util/units.ts';
import { bundleKey, encodeBundle } from './format.ts';
import { readRunDays } from './read-days.ts';
import { readRecord } from './read-record.ts';
import { tidyRecord } from './tidy.ts';
import type { Run } from './types.ts';

const { signal } = new AbortController();
const NOW = '2026-11-22T12:00Z';
const [trusted, stranger] = [OPENSSH_KEY, PEM_KEY].map((key) => createSigner(parsePrivateKey(key))) as [Signer, Signer];
const RUNS = ['2026-11-18T10:00Z', '2026-11-18T11:00Z', '2026-11-21T23:00Z', '2026-11-22T10:00Z'].map((time) => sampleRun(time));

function add(store: MemoryStore, run: Run, signer?: Signer, cluster = 'prod'): void {
  const { key, body } = batchOf(cluster, run, signer);
  store.objects.set(key.replace(cluster, 'prod'), { body, modified: new Date(run.time) });
}

function seeded(signer?: Signer): MemoryStore {
  const store = memoryStore('disk', new Date(NOW));
  for (const run of RUNS) add(store, run, signer);
  return store;
}

function tidy(
  store: Store,
  { now = NOW, key, trusts = key !== undefined }: { now?: string; key?: string | undefined; trusts?: boolean } = {},
): Promise<void> {
  const signing = { key: key && { read: () => key }, trusted: trusts ? [OPENSSH_PUBLIC] : [] };
  const config = { clusters: { prod: { signing, runs: { keepMs: 400 * DAY_MS } } } } as unknown as Config;
  return tidyRecord([store], 'prod', { config, logger: silentLogger, signal, now: () => new Date(now) });
}

const read = (store: Store, checksSignatures = false, sinceMs = 0) =>
  readRecord([store], 'prod', {
    sinceMs,
    untilMs: Date.parse(NOW),
    signal,
    trust: checksSignatures ? { keys: new Set([OPENSSH_PUBLIC]), except: [] } : undefined,
  });
const directories = ({ objects }: MemoryStore): string[] => [...objects.keys()].map((key) => key.split('/')[2]!).sort();

describe('tidying', () => {
  test('replaces the batches of each finished day with one bundle, and then costs two listings', async () => {
    const store = seeded();
    await tidy(store);
    expect([directories(store), (await read(store)).runs]).toEqual([['20261122', 'days', 'days'], RUNS]);
    store.calls.length = 0;
    await tidy(store);
    expect(store.calls).toEqual(['list _runs/prod/days/', 'list _runs/prod/2']);
  });

  test('loses and repeats nothing if two hosts do it at once', async () => {
    const store = seeded();
    await Promise.all([tidy(store), tidy(store)]);
    expect((await read(store)).runs).toEqual(RUNS);
  });

  test('removes no batch whose bundle was not stored', async () => {
    const store = seeded();
    store.fail('put', new WardenError('store-denied', 'denied'));
    await tidy(store);
    expect(store.objects.size).toBe(RUNS.length);
  });

  test('deletes nothing from an append-only store, whose bundled batches are not read again', async () => {
    const store = seeded();
    await tidy(appendOnly(store));
    await tidy(appendOnly(store), { now: '2028-01-10T12:00Z' });
    const late = sampleRun('2026-11-18T23:00Z');
    add(store, late);
    expect((await read(store)).runs).toEqual([...RUNS.slice(0, 2), late, ...RUNS.slice(2)]);
    const reads = store.calls.slice(store.calls.findLastIndex((call) => call === 'list _runs/prod/days/'));
    expect([reads.filter((call) => call.startsWith('get')).length, store.calls.filter((call) => call.startsWith('delete'))]).toEqual([
      4,
      [],
    ]);
  });

  test('removes the days after 400', async () => {
    const store = memoryStore('disk');
    const runs = Array.from({ length: 405 }, (_, age) => sampleRun(new Date(Date.parse(NOW) - (405 - age) * DAY_MS).toISOString()));
    for (const run of runs) add(store, run);
    for (const _ of ['bundles', 'expires']) await tidy(store);
    expect((await read(store)).runs).toEqual(runs.slice(4));
  });

  test('removes nothing because a clock jumps ahead, also if it stays wrong, dates the files, and jumps again', async () => {
    const store = seeded();
    for (const now of ['2028-11-22T12:00Z', '2028-11-23T12:00Z', '2028-11-24T12:00Z', '2033-01-01T12:00Z', '2033-01-02T12:00Z']) {
      store.now = new Date(now);
      add(store, sampleRun(now));
      for (const _ of ['bundles', 'would expire']) await tidy(store, { now });
    }
    expect((await read(store)).runs.slice(0, RUNS.length)).toEqual(RUNS);
  });

  test.each([false, true])('continues a long day where an interrupted run has stopped (append-only: %s)', async (isAppendOnly) => {
    const store = memoryStore('disk');
    const runs = Array.from({ length: 700 }, (_, minute) => sampleRun(new Date(Date.parse('2026-11-21') + minute * 60_000).toISOString()));
    for (const run of runs) add(store, run);
    const get = store.get.bind(store);
    let left = 0;
    store.get = (...args) => ((left -= 1) < 0 ? Promise.reject(new WardenError('timeout', 'too far')) : get(...args));
    for (const _ of ['first', 'second', 'rest']) {
      left = 320;
      await tidy(isAppendOnly ? appendOnly(store) : store);
    }
    left = 3;
    expect([store.objects.size, (await read(store)).runs]).toEqual([isAppendOnly ? 703 : 3, runs]);
  });
});

test.each([
  ['store-denied', false],
  ['store-denied', true],
  ['store-unavailable', false],
] as const)(
  'an object that fails with %s costs only itself, also when its day is bundled (append-only: %s)',
  async (code, isAppendOnly) => {
    const store = seeded();
    const { key } = batchOf('prod', RUNS[0]!);
    const get = store.get.bind(store);
    store.get = (name, options) => (name === key ? Promise.reject(new WardenError(code, 'no')) : get(name, options));
    await tidy(isAppendOnly ? appendOnly(store) : store);
    expect(directories(store).filter((name) => name === 'days')).toHaveLength(2);
    expect(await read(store)).toMatchObject({ runs: RUNS.slice(1), anomalies: [{ key, kind: 'unreadable' }], unreachable: [] });
    store.get = get;
    expect((await read(store)).runs).toEqual(RUNS);
  },
);

test('a batch that cannot be deleted keeps no other from being deleted', async () => {
  const store = seeded();
  const { key } = batchOf('prod', RUNS[0]!);
  const remove = store.delete.bind(store);
  store.delete = (name, options) => (name === key ? Promise.reject(new WardenError('store-denied', 'denied')) : remove(name, options));
  await tidy(store);
  expect(directories(store)).toEqual(['20261118', '20261122', 'days', 'days']);
});

test('the days for the status page are known only from where the record was read completely', async () => {
  const store = seeded();
  await tidy(store);
  const config = {
    stateDir: temporaryDirectory('days'),
    clusters: {},
    stores: { disk: { type: 'local', path: '/disk' } },
  } as unknown as Config;
  const readDays = (unlisted: string[] = []) =>
    readRunDays(
      [store],
      'prod',
      { sinceMs: 0, runsSinceMs: 0, unlisted },
      { config, logger: silentLogger, signal, now: () => new Date(NOW) },
    );
  const get = store.get.bind(store);
  store.get = (key, options) => (key.includes('20261118') ? Promise.reject(new WardenError('store-denied', 'denied')) : get(key, options));
  expect(await readDays()).toMatchObject({ days: [{}, {}], knownSinceMs: Date.parse('2026-11-19') });
  store.get = get;
  expect(await readDays()).toMatchObject({ days: [{ backups: 2 }, {}, {}], knownSinceMs: Date.parse('2026-11-18') });
  expect(await readDays(['disk'])).toMatchObject({ days: [{}, {}, {}], knownSinceMs: Infinity });
});

test('a period is read with the last day before it that has a backup', async () => {
  const store = seeded();
  const failed = sampleRun('2026-11-20T10:00Z', { outcome: 'failed', backup: undefined });
  add(store, failed);
  await tidy(store);
  expect((await read(store, false, Date.parse('2026-11-22T05:00Z'))).runs).toEqual(RUNS.slice(2));
  expect((await read(store, false, Date.parse('2026-11-21T05:00Z'))).runs).toHaveLength(5);
});

test('a damaged object is named, and costs only its own runs', async () => {
  const store = seeded();
  const { key } = batchOf('prod', RUNS[0]!);
  store.objects.set(key, { body: Buffer.from('{'), modified: new Date(NOW) });
  for (const _ of ['batch', 'bundle']) {
    expect(await read(store)).toMatchObject({ runs: RUNS.slice(1), anomalies: [{ kind: 'unreadable' }] });
    await tidy(store);
  }
});

describe('under signing', () => {
  const signedOf = async (store: Store) => (await read(store, true)).runs.map(({ signed }) => signed);

  test.each([
    ['the trusted key', OPENSSH_KEY],
    ['another key', PEM_KEY],
    ['no key', undefined],
  ])('a host with %s bundles entries without adding or losing trust', async (_, key) => {
    const store = seeded(trusted);
    add(store, sampleRun('2026-11-18T12:00Z'));
    add(store, sampleRun('2026-11-18T13:00Z'), stranger);
    const expected = [true, true, false, false, true, true];
    expect(await signedOf(store)).toEqual(expected);
    await tidy(store, { key, trusts: true });
    expect([directories(store), await signedOf(store)]).toEqual([['20261122', 'days', 'days'], expected]);
  });

  test('an edited entry is unsigned, also in a signed bundle', async () => {
    const store = seeded(trusted);
    await tidy(store, { key: OPENSSH_KEY });
    const [key, { body, modified }] = [...store.objects].find(([name]) => name.includes('days/20261118'))!;
    store.objects.set(key, { body: gzipSync(gunzipSync(body).toString().replace('cp1', 'cp2')), modified });
    expect(await signedOf(store)).toEqual([false, true, true, true]);
    expect((await read(store, true)).anomalies).toMatchObject([{ key, kind: 'not-signed' }]);
  });

  test('a forged bundle neither replaces a signed entry nor gets it removed', async () => {
    const store = seeded(trusted);
    const forged = batchOf('prod', { ...RUNS[0]!, host: 'forger' });
    const body = encodeBundle('prod', [{ name: RUNS[0]!.id, text: forged.body.toString() }], stranger);
    store.objects.set(bundleKey('prod', RUNS[1]!.id, 'zzzzzz'), { body, modified: new Date(NOW) });
    await tidy(store, { key: OPENSSH_KEY });
    expect((await read(store, true)).runs).toEqual(RUNS.map((run) => ({ ...run, signed: true })));
  });

  test('a signed entry of another cluster does not count', async () => {
    const store = memoryStore('disk');
    add(store, RUNS[0]!, trusted, 'staging');
    expect(await read(store, true)).toMatchObject({ runs: [], anomalies: [{ kind: 'unreadable' }] });
  });
});
