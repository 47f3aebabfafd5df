import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { keyOfData, keyOfManifest } from '../../test/support/backups/backups.ts';
import { GENERATION_ONE, seededBytes } from '../../test/support/backups/manifests.ts';
import { twoStores } from '../../test/support/backups/two-stores.ts';
import type { MemoryStore } from '../../test/support/stores/memory-store.ts';
import { limitsOf } from '../backup/inventory/limits.ts';
import { pendingCopiesFor } from '../backup/transfer/missing.ts';
import { readChangesAndBases } from './cluster-changes.ts';
import { chooseSegments, listSegments, type RevisionRange, segmentKey } from './segments/segments.ts';
import { lackingChanges, promisedWindow } from './store-bases.ts';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'store-bases-'))));
afterEach(() => rmSync(directory, { recursive: true }));

const HOUR_MS = 3_600_000;

/** A daemon with two stores. The cluster gains ten revisions between two backups. */
function recording(rules: Parameters<typeof twoStores>[1], keepHours: number) {
  const setup = twoStores(directory, rules, { keepMs: keepHours * HOUR_MS });
  const { disk, bucket, context, manifests, cluster } = setup;
  const stores = [disk, bucket];
  const random = seededBytes(1);
  const recorded: RevisionRange[] = [];
  let queued: [MemoryStore, string][] = [];
  const read = async () => readChangesAndBases(stores, await setup.read(), context);
  return {
    ...setup,
    stores,
    recorded,
    read,
    /** Records the changes since the last backup, unless there is a gap, and takes the next. */
    advance(hours: number, { up = stores, gap = false, lost = false, history = 0, backupTo = stores } = {}): void {
      const last = BigInt(100 + 10 * manifests.length);
      const reached = up.filter((store) => backupTo.includes(store));
      setup.backUp(hours, reached, {
        stores: backupTo.map(({ name }) => name),
        revision: String(last),
        compactRevision: String(last - BigInt(history)),
        marks: [{ time: new Date(setup.state.nowMs + hours * HOUR_MS).toISOString(), revision: String(last) }],
      });
      if (!gap && manifests.length > 1) {
        recorded.push({ first: last - 9n, last });
        const key = segmentKey('prod', { generationId: GENERATION_ONE, first: last - 9n, last, encrypted: false }, random);
        queued.push(...(lost ? up : stores).map((store): [MemoryStore, string] => [store, key]));
      }
      for (const [store, key] of queued) if (up.includes(store)) store.objects.set(key, { body: Buffer.alloc(1), modified: context.now() });
      queued = queued.filter(([store]) => !up.includes(store));
    },
    /** @returns the copies, as `STORE NUMBER` */
    async copyMissing(): Promise<string[]> {
      const { catalog } = await read();
      return stores.flatMap((to) =>
        pendingCopiesFor(catalog, to.name, cluster.retention).map(({ id, manifest }) => {
          const from = stores.find((store) => store !== to)!;
          for (const key of [keyOfData(manifest), keyOfManifest(manifest)]) to.objects.set(key, from.objects.get(key)!);
          return `${to.name} ${manifests.findIndex((each) => each.id === id)}`;
        }),
      );
    },
    /** Follows the definition, without the code under test. */
    async canRestore(store: MemoryStore, revision: bigint): Promise<boolean> {
      const segments = await listSegments(store, 'prod', context);
      const bases = setup.on(store).map((index) => manifests[index]!);
      return bases.some(
        (base) => BigInt(base.compactRevision) <= revision && chooseSegments(segments, BigInt(base.revision), revision) !== undefined,
      );
    },
  };
}

test('a base backup that the bucket missed is missing, not pruned, until it is copied, and then it stays', async () => {
  const it = recording({ disk: { keepLast: 2 }, bucket: { keepDaily: 30 } }, 168);
  it.advance(1);
  it.advance(1, { up: [it.disk], gap: true });
  it.advance(1);
  const { catalog } = await it.read();
  expect(catalog.backups[1]).toMatchObject({ state: 'partial', baseFor: ['bucket'] });
  expect(catalog.backups[1]).not.toHaveProperty('pruned');
  expect(limitsOf(catalog.backups, undefined)).toMatchObject([{ code: 'base-backup-missing', subject: 'bucket' }]);
  expect(await it.copyMissing()).toEqual(['bucket 1']);
  await it.prune();
  expect(it.on(it.bucket)).toEqual([1, 2]);
  expect(limitsOf((await it.read()).catalog.backups, undefined)).toEqual([]);
});

test('a store that was added before any compaction is named until it has a backup from the start of the window', async () => {
  const it = recording({ disk: { keepLast: 1 }, bucket: { keepLast: 1 } }, 168);
  const readLimits = async () => {
    const { catalog, changes } = await it.read();
    return promisedWindow(catalog, changes!, it.state.nowMs)?.limits;
  };
  it.advance(1, { backupTo: [it.disk], history: 100 });
  it.advance(1, { history: 100 });
  it.advance(1, { history: 100 });
  expect(await readLimits()).toMatchObject([{ reason: 'store', store: 'bucket', untilMs: Date.parse(it.manifests[1]!.time) }]);
  expect(await it.copyMissing()).toEqual(['bucket 0']);
  await it.prune();
  expect(await readLimits()).toEqual([]);
  expect(await it.copyMissing()).toEqual([]);
});

test('a backup that only shortens the replay is not copied', async () => {
  const it = recording({ disk: { keepLast: 3 }, bucket: { keepDaily: 30 } }, 168);
  it.advance(1);
  it.advance(1, { up: [it.disk] });
  it.advance(1);
  expect(await it.copyMissing()).toEqual([]);
});

test('a prune does not move the start of the window back to a base backup that a store has missed', async () => {
  const it = recording({ disk: { keepLast: 1 }, bucket: { keepLast: 1 } }, 6);
  it.advance(0.5, { up: [it.disk] });
  it.advance(0.5, { up: [it.disk] });
  // Only this backup, between two gaps, shows that the recorded changes are older than the window.
  it.advance(0.5, { up: [it.disk], gap: true });
  it.advance(12, { gap: true });
  expect(await it.copyMissing()).toEqual([]);
  await it.prune();
  expect(it.on(it.disk)).toEqual([0, 2, 3]);
  expect(limitsOf((await it.read()).catalog.backups, undefined)).toEqual([]);
  expect(await it.copyMissing()).toEqual([]);
  // It goes together with those changes.
  for (let step = 0; step < 3; step += 1) it.advance(3);
  await it.prune();
  expect(it.on(it.disk).filter((number) => number < 3)).toEqual([]);
});

test('a store that lost segments is named, and keeps the base for the changes after them', async () => {
  const it = recording({ disk: { keepLast: 1 }, bucket: { keepLast: 1 } }, 168);
  it.advance(1);
  it.advance(1);
  it.advance(1, { up: [it.disk], lost: true });
  it.advance(1);
  const { catalog, changes } = await it.read();
  expect(lackingChanges(catalog, changes!, it.state.nowMs)).toEqual([{ store: 'bucket', first: 111n, last: 120n }]);
  expect(await it.copyMissing()).toEqual(['bucket 2']);
  await it.prune();
  expect(await it.canRestore(it.bucket, 125n)).toBe(true);
});

test('a store that gets only base backups restores the moving window alone, with one copy every half window', async () => {
  const it = recording({ disk: { keepLast: 2 }, bucket: { keepLast: 3 } }, 24);
  Object.assign(it.cluster.backup, { baseStores: ['bucket'] });
  const copies: string[] = [];
  for (let step = 0; step < 32; step += 1) {
    it.advance(3, { backupTo: [it.disk] });
    copies.push(...(await it.copyMissing()));
    const { lines } = await it.prune();
    expect(lines.filter(({ waitsFor }) => waitsFor !== undefined)).toEqual([]);
    for (const { first } of it.recorded.slice(-8)) expect(await it.canRestore(it.bucket, first)).toBe(true);
  }
  expect(copies).toEqual([0, 4, 8, 12, 16, 20, 24, 28].map((number) => `bucket ${number}`));
  expect(it.on(it.bucket)).toEqual([20, 24, 28]);
  expect((await listSegments(it.bucket, 'prod', it.context)).length).toBeLessThan(14);
});

test('for all rules, gaps and outages, each store alone restores what status promises, and no pruned copy comes back', async () => {
  const rule = fc
    .tuple(fc.constantFrom('keepLast', 'keepHourly', 'keepDaily'), fc.integer({ min: 1, max: 3 }))
    .map(([name, count]) => ({ [name]: count }));
  const step = fc.record({
    hours: fc.constantFrom(0.5, 3, 12),
    down: fc.constantFrom('none', 'none', 'none', 'bucket', 'disk'),
    gap: fc.nat(3),
    history: fc.constantFrom(0, 0, 5, 10),
  });
  const steps = fc.array(step, { minLength: 10, maxLength: 20 });
  const property = fc.asyncProperty(rule, rule, fc.constantFrom(6, 24, 500), steps, async (disk, bucket, keepHours, all) => {
    const it = recording({ disk, bucket }, keepHours);
    const removed = new Set<string>();
    for (const { hours, down, gap, history } of all) {
      it.advance(hours, { up: it.stores.filter(({ name }) => name !== down), gap: gap === 0, history });
      // Nothing is pruned while a store is down.
      if (down !== 'none') continue;
      const copied = await it.copyMissing();
      const before = it.stores.flatMap((store) => it.on(store).map((number) => [store, number] as const));
      await it.prune();
      for (const [store, number] of before) if (!it.on(store).includes(number)) removed.add(`${store.name} ${number}`);
      expect(copied.filter((copy) => removed.has(copy))).toEqual([]);
      const { catalog, changes } = await it.read();
      expect(catalog.backups.filter(({ state }) => state !== 'complete')).toEqual([]);
      const window = promisedWindow(catalog, changes!, it.state.nowMs);
      const isPromised = (revision: bigint): boolean =>
        window !== undefined &&
        window.first.revision <= revision &&
        revision <= window.last.revision &&
        !window.gaps.some(({ after, before: next }) => after.revision < revision && revision < next.revision);
      for (const { first } of it.recorded) {
        const startMs = Date.parse(it.manifests[Number(first - 101n) / 10]!.time);
        if (startMs >= it.state.nowMs - keepHours * HOUR_MS) expect(isPromised(first), `revision ${first} is promised`).toBe(true);
        if (isPromised(first))
          for (const store of it.stores) expect(await it.canRestore(store, first), `${first} on ${store.name}`).toBe(true);
      }
    }
  });
  await fc.assert(property, { numRuns: 15 });
});
