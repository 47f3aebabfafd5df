import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';
import { readCatalog } from '../../catalog/load.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { keyOfData, keyOfManifest, seedAcceptance, seedBackup, seedCheck } from '../../../test/support/backups/backups.ts';
import { clusterConfig, daemonConfig } from '../../../test/support/daemon-fakes.ts';
import { GENERATION_TWO, seededBytes } from '../../../test/support/backups/manifests.ts';
import { memoryStore, type MemoryStore } from '../../../test/support/stores/memory-store.ts';
import { trustedSigner } from '../../../test/support/backups/signing-keys.ts';
import { findUnsigned, signBackup } from '../../catalog/sign-existing.ts';
import { WardenError } from '../../errors.ts';
import { copyBackup, copyMissing, tryCopy } from './copy.ts';
import { missingOn } from './missing.ts';
import { copyAsRequested } from './requested-copy.ts';
import { sweepStores } from '../cleanup/sweep.ts';
import type { ProgressEvent } from '../../context.ts';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'copy-'))));
afterEach(() => rmSync(directory, { recursive: true }));

const events: ProgressEvent[] = [];
const context = () => ({
  config: daemonConfig(directory, [clusterConfig()]),
  signal: new AbortController().signal,
  logger: silentLogger,
  progress: (event: ProgressEvent) => void events.push(event),
  now: () => new Date('2026-11-22T12:00:00.000Z'),
});

const data = Buffer.alloc(5, 1);
const stored = {
  bytes: data.length,
  sha256: createHash('sha256').update(data).digest('hex'),
  crc32: crc32(data).toString(16).padStart(8, '0'),
  compression: 'zstd-seekable',
  encryption: 'none',
} as const;

describe('completing a copy', () => {
  test('copies data and manifest with the same bytes', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const manifest = seedBackup([a], { stores: ['a', 'b'], stored });
    const before = await readCatalog([a, b], 'prod', context());
    expect(await copyBackup(before.backups[0]!, [a, b], b, context())).toMatchObject({ from: 'a', to: 'b', outcome: 'copied', bytes: 5 });
    for (const key of [keyOfData(manifest), keyOfManifest(manifest)]) expect(b.objects.get(key)!.body).toEqual(a.objects.get(key)!.body);
    expect(missingOn(await readCatalog([a, b], 'prod', context()), 'b')).toEqual([]);
  });

  test('copies a signature that was added later, so that the copy is trusted on its own', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const { id } = seedBackup([a], { stores: ['a', 'b'], stored });
    const { signal, now } = context();
    const trust = { keys: new Set([trustedSigner.publicKey]), except: [] };
    const [unsigned] = (await findUnsigned([a], 'prod', trustedSigner, trust, signal)).backups;
    await signBackup([a], unsigned!, { tool: 'x', now: now(), random: seededBytes(1), signal, signer: trustedSigner });
    const before = await readCatalog([a, b], 'prod', { signal, trust });
    await copyBackup(before.backups[0]!, [a, b], b, context());
    expect((await readCatalog([b], 'prod', { signal, trust })).backups).toMatchObject([{ id }]);
  });

  describe('when the data on the target store is damaged', () => {
    const damaged = Buffer.from([1, 1, 0, 1, 1]);
    async function copied(
      level: 'content' | 'proved',
      { source = data, isLocked = false } = {},
      change?: (store: MemoryStore, dataKey: string) => void,
    ) {
      const [a, b] = [memoryStore('a'), memoryStore('b')];
      const manifest = seedBackup([a, b], { stores: ['a', 'b'], stored });
      const key = keyOfData(manifest);
      a.objects.set(key, { body: source, modified: a.now });
      b.objects.set(key, { body: damaged, modified: b.now });
      seedCheck([b], { id: manifest.id, kind: 'verify', store: 'b', level, outcome: 'failed', reason: 'damaged' });
      seedCheck([b], { id: manifest.id, kind: 'hold' });
      if (isLocked) b.delete = (locked) => Promise.resolve({ outcome: 'kept', until: undefined, reason: `a lock of ${locked}` });
      change?.(b, key);
      const before = await readCatalog([a, b], 'prod', context());
      const missing = missingOn(before, 'b').map(({ id }) => id);
      const line =
        missing.length === 0 ? undefined : await copyBackup(before.backups[0]!, [a, b], b, context()).catch((error: Error) => error);
      const after = (await readCatalog([a, b], 'prod', context())).backups[0]!;
      return { line, after, missing: missingOn(await readCatalog([a, b], 'prod', context()), 'b'), left: b.objects.get(key)!.body };
    }

    test('replaces the data, and removes the failed check but not the hold', async () => {
      const { line, after, missing, left } = await copied('content');
      expect(line).toMatchObject({ from: 'a', to: 'b', outcome: 'copied' });
      expect(left).toEqual(data);
      expect(missing).toEqual([]);
      expect(after.held).toBeDefined();
      expect(after.state).toBe('complete');
    });

    test('keeps both copies if the other one is damaged too', async () => {
      const { line, left } = await copied('content', { source: Buffer.from([2, 1, 1, 1, 1]) });
      expect(line).toMatchObject({ code: 'verification-failed', hint: expect.stringContaining('both were kept') });
      expect(left).toEqual(damaged);
    });

    test('changes nothing if an object lock protects the data', async () => {
      const { line, missing, left } = await copied('content', { isLocked: true });
      expect(line).toMatchObject({ code: 'object-exists', message: expect.stringContaining('a lock of prod/checks/') });
      expect(missing).toHaveLength(1);
      expect(left).toEqual(damaged);
    });

    test.each<[string, (store: MemoryStore, key: string) => void]>([
      ['an operator has locked', (store, key) => store.lock(key)],
      ['the store fails to delete', (store, key) => store.fail('delete', new Error('503'), key)],
    ])('still counts the copy as damaged if only the data remains, because %s it', async (_why, change) => {
      const { after, missing, left } = await copied('content', {}, change);
      expect(left).toEqual(damaged);
      expect(after.copies).toMatchObject([{ verified: true }, { verified: false, check: { outcome: 'failed' } }]);
      expect(missing).toHaveLength(1);
    });

    test('copies nothing if the damage is inside the snapshot, and so in every copy', async () => {
      expect(await copied('proved')).toMatchObject({ line: undefined, left: damaged });
    });
  });

  test('keeps a damaged copy if the intact copy is removed while it is read', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const manifest = seedBackup([a, b], { stores: ['a', 'b'], stored });
    b.objects.set(keyOfData(manifest), { body: Buffer.from([1, 1, 0, 1, 1]), modified: b.now });
    seedCheck([b], { id: manifest.id, kind: 'verify', store: 'b', level: 'content', outcome: 'failed' });
    const { backups } = await readCatalog([a, b], 'prod', context());
    const { stream } = a;
    a.stream = (...given) => (a.objects.delete(keyOfManifest(manifest)), stream(...given));
    await expect(copyBackup(backups[0]!, [a, b], b, context())).rejects.toMatchObject({
      code: 'object-exists',
      message: expect.stringContaining(`${manifest.id} was removed from a`),
    });
    expect(b.objects.has(keyOfData(manifest))).toBe(true);
  });

  test('does not bring back a backup that is deleted during the copy', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const manifest = seedBackup([a], { stores: ['a', 'b'], stored });
    const { backups } = await readCatalog([a, b], 'prod', context());
    const { upload } = b;
    b.upload = (...given) => (a.objects.delete(keyOfManifest(manifest)), upload(...given));
    await expect(copyBackup(backups[0]!, [a, b], b, context())).rejects.toMatchObject({
      code: 'nothing-found',
      message: expect.stringContaining('was removed from a during the copy'),
    });
    expect((await readCatalog([a, b], 'prod', context())).backups).toEqual([]);
  });

  test('replaces a truncated manifest', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const key = keyOfManifest(seedBackup([a, b], { stored }));
    const { body } = a.objects.get(key)!;
    b.objects.set(key, { body: body.subarray(0, 100), modified: b.now });
    const { backups } = await readCatalog([a, b], 'prod', context());
    await copyBackup(backups[0]!, [a, b], b, context());
    expect(b.objects.get(key)!.body).toEqual(body);
  });

  test('refuses to replace a different manifest under the same key', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const manifest = seedBackup([a], { stores: ['a', 'b'], stored });
    b.objects.set(keyOfManifest(manifest), { body: Buffer.from('{}'), modified: b.now });
    const { backups } = await readCatalog([a, b], 'prod', context());
    await expect(copyBackup(backups[0]!, [a, b], b, context())).rejects.toMatchObject({
      code: 'verification-failed',
      message: expect.stringContaining(keyOfManifest(manifest)),
    });
    expect((await tryCopy(backups[0]!, [a, b], b, context())).error?.hint).toContain('remove it manually');
    expect(b.objects.get(keyOfManifest(manifest))!.body.toString()).toBe('{}');
  });
});

describe('a requested copy', () => {
  const at = (hour: number) => ({ time: `2026-11-22T0${hour}:00:00.000Z` });
  const backupsOn = async (store: MemoryStore) => (await readCatalog([store], 'prod', context())).backups;
  async function copy(from: readonly MemoryStore[], to: MemoryStore, id?: string) {
    const warnings: string[] = [];
    const request = { cluster: 'prod', id, sources: from, destinations: [to], areDestinationsNamed: true, unnamedSources: [] };
    return { ...(await copyAsRequested({ ...request, onWarning: (message) => void warnings.push(message) }, context())), warnings };
  }

  test('of one backup carries a hold that only a third store has, and no acceptance', async () => {
    const [a, b, c] = [memoryStore('a'), memoryStore('b'), memoryStore('c')];
    const { id } = seedBackup([a], { stored });
    seedCheck([c], { id, kind: 'hold', reason: 'audit' });
    const acceptance = seedAcceptance([a]);
    await copy([a, c], b, id);
    expect(await backupsOn(b)).toMatchObject([{ id, held: 'audit' }]);
    expect(b.objects.has(acceptance)).toBe(false);
  });

  test.each([
    ['only warns if a policy denies the record of runs', 'store-denied', [], [expect.stringContaining('allow _runs/prod/')]],
    ['fails for another fault in the record of runs', 'store-unavailable', ['failed'], []],
  ] as const)('%s', async (_, code, outcomes, warnings) => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    seedBackup([a], { stored });
    b.fail('list', new WardenError(code, 'no'), '_runs/');
    const report = await copy([a], b);
    expect(report).toMatchObject({ backups: [{ outcome: 'copied' }], isIncomplete: false, warnings });
    expect(report.runs.map(({ outcome }) => outcome)).toEqual(outcomes);
  });

  test('publishes no backup whose hold it cannot write', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const { id } = seedBackup([a], { stored });
    b.fail('put', new WardenError('store-denied', 'denied'), seedCheck([a], { id, kind: 'hold' }));
    expect((await copy([a], b)).backups).toMatchObject([{ id, outcome: 'failed' }]);
    expect(await backupsOn(b)).toEqual([]);
  });

  test('adds a later hold and its release to an earlier copy', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const { id } = seedBackup([a, b], { stored });
    seedCheck([a], { id, kind: 'hold', reason: 'audit', ...at(1) });
    expect((await copy([a], b)).backups).toMatchObject([{ id, from: 'a', outcome: 'copied' }]);
    expect(await backupsOn(b)).toMatchObject([{ held: 'audit' }]);
    seedCheck([a], { id, kind: 'release', ...at(2) });
    await copy([a], b, id);
    expect(await backupsOn(b)).toMatchObject([{ held: undefined }]);
    expect(await copy([a], b)).toMatchObject({ backups: [], isIncomplete: false });
  });

  test('does not end a hold that only the destination has', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const { id } = seedBackup([a, b], { stored });
    seedCheck([b], { id, kind: 'hold', reason: 'archive', ...at(1) });
    seedCheck([a], { id, kind: 'hold', reason: 'audit', ...at(2) });
    seedCheck([a], { id, kind: 'release', ...at(3) });
    for (const run of ['first', 'second']) {
      await copy([a], b);
      expect(await backupsOn(b), run).toMatchObject([{ held: 'archive' }]);
    }
  });

  test("never brings acceptances into a store with another cluster's backups", async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    seedBackup([b], { stored, ...at(1) });
    seedBackup([a], { stored, lineage: GENERATION_TWO, ...at(2) });
    const acceptance = seedAcceptance([a]);
    for (const run of ['first', 'second']) {
      expect((await copy([a], b)).warnings, run).toContainEqual(expect.stringContaining('gets no acceptances'));
      expect(b.objects.has(acceptance), run).toBe(false);
    }
  });

  test.each<[string, (source: MemoryStore, id: string, manifestKey: string) => unknown]>([
    ['no store has an intact copy', (source, id) => seedCheck([source], { id, kind: 'verify', store: 'a', outcome: 'failed' })],
    ['its manifest on a cannot be used', (source, _, key) => source.objects.set(key, { body: Buffer.from('{'), modified: source.now })],
  ])('is incomplete, and names the backup, if %s', async (reason, damage) => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    const manifest = seedBackup([a], { stored });
    damage(a, manifest.id, keyOfManifest(manifest));
    const skipped = [{ id: manifest.id, to: 'b', reason: expect.stringContaining(reason) }];
    expect(await copy([a], b)).toMatchObject({ skipped, isIncomplete: true });
  });

  test('is incomplete if a source cannot be listed', async () => {
    const [a, b] = [memoryStore('a'), memoryStore('b')];
    a.fail('list', new WardenError('store-unavailable', 'no route'));
    expect(await copy([a], b)).toMatchObject({ warnings: [expect.stringContaining('no route')], isIncomplete: true });
  });
});

describe('copying missing backups', () => {
  const seed = (path: string, days: readonly string[]): string[] => {
    const store = memoryStore('disk');
    const ids = days.map((day) => seedBackup([store], { time: `2026-11-${day}T10:00:00.000Z`, stores: ['disk', 'other'], stored }).id);
    for (const [key, { body }] of store.objects) {
      mkdirSync(dirname(join(path, key)), { recursive: true });
      writeFileSync(join(path, key), body);
    }
    return ids;
  };
  const configured = () => {
    const cluster = clusterConfig({ backup: { stores: ['disk', 'other'] } });
    const at = (name: string) => ({ type: 'local', name, path: join(directory, name) }) as const;
    const config = daemonConfig(join(directory, 'state'), [cluster], { stores: { disk: at('disk'), other: at('other') } });
    return { cluster, context: { ...context(), config } };
  };

  test('starts with the newest backup', async () => {
    const ids = seed(join(directory, 'disk'), ['20', '21', '22']);
    const { cluster, context: jobContext } = configured();
    const lines = await copyMissing(cluster, jobContext);
    expect(lines.map(({ id, to, outcome }) => [id, to, outcome])).toEqual(ids.toReversed().map((id) => [id, 'other', 'copied']));
  });

  test('leaves older backups for later when a newer one arrives', async () => {
    const ids = seed(join(directory, 'disk'), ['19', '20', '21']);
    const { cluster, context: jobContext } = configured();
    let newer: string[] | undefined;
    const progress = (): void => void (newer ??= seed(join(directory, 'disk'), ['22']));
    expect(await copyMissing(cluster, { ...jobContext, progress })).toMatchObject([{ id: ids[2] }]);
    expect((await copyMissing(cluster, jobContext))[0]).toMatchObject({ id: newer?.[0] });
  });

  test('gives up on a store that rejects uploads', async () => {
    seed(join(directory, 'disk'), ['20', '21', '22']);
    const { cluster, context: jobContext } = configured();
    // The store can be listed, but not written to.
    mkdirSync(join(directory, 'other'));
    writeFileSync(join(directory, 'other', '.tmp'), 'a file where a directory is needed');
    const lines = await copyMissing(cluster, jobContext);
    expect(lines).toMatchObject([{ to: 'other', outcome: 'failed' }]);
  });
});

test('a sweep calls a store that cannot be listed only once, because a backup waits for it', async () => {
  const [a, b] = [memoryStore('a'), memoryStore('b')];
  b.fail('list', new WardenError('store-unavailable', 'no route'));
  const result = await sweepStores([a, b], 'prod', context());
  expect(result).toEqual({ removed: [], failed: [{ store: 'b', message: 'no route' }] });
  expect(b.calls).toHaveLength(1);
});
