import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { keyOfData, keyOfManifest, seedCheck } from '../../../test/support/backups/backups.ts';
import { GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { BACKUP_BYTES, twoStores } from '../../../test/support/backups/two-stores.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import { filesKey } from '../../format/object-keys.ts';
import { StoreFull } from '../../disk/free-space.ts';
import { inventoryOf, reviewLimits } from '../inventory/inventory.ts';
import { tryCopy } from '../transfer/copy.ts';
import { missingOn, pendingCopiesFor } from '../transfer/missing.ts';
import { freeUpSpace, restoreReserve } from './free-space.ts';
import { pruneCluster } from './prune.ts';
import { readShortage } from './dropped.ts';
import { sweepStores } from './sweep.ts';

let directory = '';
beforeEach(() => (directory = mkdtempSync(join(tmpdir(), 'store-retention-'))));
afterEach(() => rmSync(directory, { recursive: true }));

type Setup = ReturnType<typeof twoStores>;

const RULES = { disk: { keepLast: 2 }, bucket: { keepDaily: 30 } };

/** Takes a backup on each of several days. The bucket misses all but the first `reached`. */
function days(count: number, reached = count, setup = twoStores(directory, RULES)): Setup {
  for (let day = 0; day < count; day += 1) setup.backUp(24, day < reached ? undefined : [setup.disk]);
  return setup;
}

async function pending({ read, cluster, manifests }: Setup, store: string): Promise<number[]> {
  return pendingCopiesFor(await read(), store, cluster.retention).map(({ id }) => manifests.findIndex((each) => each.id === id));
}

async function findings({ read, cluster, context }: Setup): Promise<string[]> {
  return (await reviewLimits(await read(), cluster, context)).limits.map(({ code, message }) => `${code}: ${message}`);
}

const states = async ({ read }: Setup): Promise<string[]> => (await read()).backups.map(({ state }) => state);

describe('a copy that the rules of its store removed', () => {
  test('is not missing, although an explicit copy can bring it back', async () => {
    const setup = days(4);
    await setup.prune();
    expect([setup.on(setup.disk), setup.on(setup.bucket)]).toEqual([
      [2, 3],
      [0, 1, 2, 3],
    ]);
    const catalog = await setup.read();
    expect(catalog.backups[0]).toMatchObject({ state: 'complete', pruned: ['disk'], copies: [{ store: 'bucket' }] });
    expect(missingOn(catalog, 'disk')).toHaveLength(2);
    expect(inventoryOf(catalog, ['disk', 'bucket'], { policy: setup.cluster.retention, now: setup.context.now() })).toMatchObject({
      backups: { complete: 4, partial: 0 },
      stores: [
        { backups: 2, missing: 0, waiting: 0, rules: 'keepLast 2', oldestMs: Date.parse('2026-11-04') },
        { backups: 4, missing: 0, waiting: 0, rules: 'keepDaily 30', oldestMs: Date.parse('2026-11-02') },
      ],
    });
  });

  test('does not come back for a hold, an unaccepted generation or a clock that is set back', async () => {
    const setup = days(4);
    await setup.prune();
    seedCheck([setup.disk, setup.bucket], { id: setup.manifests[0]!.id, kind: 'hold' });
    setup.backUp(24, undefined, { lineage: GENERATION_TWO, clusterId: 'abc', clusterIdAtEnd: 'abc' });
    setup.state.nowMs = 0;
    expect(await pending(setup, 'disk')).toEqual([]);
    expect(new Set(await states(setup))).toEqual(new Set(['complete']));
  });

  test('leaves its host files behind while another store has the backup without them, even if a command leaves that store out', async () => {
    const setup = twoStores(directory, { disk: { keepLast: 1 }, bucket: { keepLast: 2 } });
    const files = { bytes: 1, sha256: 'd'.repeat(64), count: 1, plainBytes: 1, crc32: '0123abcd', host: 'n1', paths: [], stores: ['disk'] };
    const key = filesKey('prod', setup.backUp(24, undefined, { files }).id);
    setup.disk.objects.set(key, { body: Buffer.alloc(1), modified: setup.context.now() });
    for (const isKept of [true, false]) {
      setup.backUp(48);
      await setup.prune();
      await sweepStores([setup.disk, setup.bucket], 'prod', setup.context);
      expect(setup.disk.objects.has(key)).toBe(isKept);
      // As with `--to disk`.
      const cluster = { ...setup.cluster, backup: { ...setup.cluster.backup, stores: ['disk'], skippedStores: ['bucket'] } };
      await sweepStores([setup.disk], 'prod', { ...setup.context, config: { ...setup.context.config, clusters: { prod: cluster } } });
      expect(setup.disk.objects.has(key)).toBe(isKept);
    }
  });
});

test('a new disk gets only the backups that its rules keep', async () => {
  const setup = days(5);
  setup.disk.objects.clear();
  expect(await pending(setup, 'disk')).toEqual([3, 4]);
});

test('backups stay partial while a store receives nothing, even those that it would not keep', async () => {
  const setup = days(1);
  for (let hour = 0; hour < 3; hour += 1) setup.backUp(1, [setup.disk]);
  expect(await states(setup)).toEqual(['complete', 'partial', 'partial', 'partial']);
});

test('a held backup is copied to the store with longer retention, whatever its rules say', async () => {
  const setup = days(1, 0);
  seedCheck([setup.disk], { id: setup.manifests[0]!.id, kind: 'hold' });
  setup.backUp(1);
  expect(await pending(setup, 'bucket')).toEqual([0]);
});

describe('a backup that another store lacks and would keep', () => {
  test('stays until it is copied', async () => {
    const setup = days(5, 1);
    const { disk, bucket, context } = setup;
    expect((await setup.prune()).lines[1]).toMatchObject({
      outcome: 'kept',
      reasons: ['waiting for bucket, which would keep it and lacks it'],
      waitsFor: ['bucket'],
    });
    expect(setup.on(disk)).toEqual([1, 2, 3, 4]);
    for (const backup of missingOn(await setup.read(), 'bucket')) await tryCopy(backup, [disk, bucket], bucket, context);
    await setup.prune();
    expect([setup.on(disk), setup.on(bucket)]).toEqual([
      [3, 4],
      [0, 1, 2, 3, 4],
    ]);
    expect(await findings(setup)).toEqual([]);
  });

  test('stays if the command does not query that store', async () => {
    const { disk, cluster, context, on } = days(4, 0);
    await pruneCluster([disk], 'prod', cluster.retention, { dryRun: false }, context);
    expect(on(disk)).toEqual([0, 1, 2, 3]);
  });

  test.each([false, true])('gives way to the reserve, oldest first, with a finding (other store down: %s)', async (isDown) => {
    const setup = days(10, 0);
    const ids = setup.manifests.map(({ id }) => id);
    seedCheck([setup.disk], { id: ids[0]!, kind: 'hold' });
    if (isDown) setup.takeDown(setup.bucket);
    setup.state.capacity = 10;
    expect((await setup.prune(true)).lines.filter(({ outcome }) => outcome === 'would-remove')).toMatchObject([
      { id: ids[1] },
      { id: ids[2] },
    ]);
    expect(await findings(setup)).toEqual([]);
    const message = `store disk ran short of space and removed 2 backups up to ${ids[2]} while waiting for bucket`;
    expect((await setup.prune()).remarks).toEqual([{ code: 'backups-dropped', message }]);
    expect(setup.on(setup.disk)).toEqual([0, 3, 4, 5, 6, 7, 8, 9]);
    expect(await findings(setup)).toEqual([`backups-dropped: ${message}`]);
    setup.state.nowMs += 26 * 3_600_000;
    expect(await findings(setup)).toEqual([]);
  });

  test('outlasts newer backups that no store needs', async () => {
    const setup = days(2, 0);
    for (let hour = 0; hour < 4; hour += 1) setup.backUp(1, [setup.disk]);
    setup.takeDown(setup.bucket);
    setup.state.capacity = 6;
    await setup.prune();
    expect(setup.on(setup.disk)).toEqual([0, 3, 4, 5]);
    expect(await findings(setup)).toEqual([]);
  });

  test('gives way on a quota, but only for about one backup', async () => {
    const { disk, bucket, cluster, context, read, on } = days(8, 0);
    await freeUpSpace(disk, new StoreFull('quota', undefined), {
      stores: [disk, bucket],
      catalog: await read(),
      cluster,
      neededBytes: undefined,
      context,
    });
    expect(on(disk)).toEqual([2, 3, 4, 5, 6, 7]);
  });

  /** The disk rejects every write while its backups and the other files fill the quota. Sizes are in backups. */
  function underQuota(quota: number, otherFiles: number) {
    const setup = twoStores(directory, RULES);
    const { disk, bucket, cluster, context } = setup;
    const backUp = (): void => void setup.backUp(24, [disk], { parent: setup.manifests.at(-1)?.id });
    for (let day = 0; day < 8; day += 1) backUp();
    const put = disk.put.bind(disk);
    const isFull = (): boolean => setup.on(disk).length + otherFiles >= quota;
    disk.put = (...args) => (isFull() ? Promise.reject(new StoreFull('quota', undefined)) : put(...args));
    /** Each run has a new state directory, as in a CronJob. */
    const run = async (): Promise<void> => {
      const config = { ...context.config, stateDir: mkdtempSync(join(directory, 'job-')) };
      const request = { stores: [disk, bucket], catalog: await setup.read(), cluster, neededBytes: undefined };
      if (isFull()) await freeUpSpace(disk, new StoreFull('quota', undefined), { ...request, context: { ...context, config } });
      expect(isFull()).toBe(false);
      backUp();
    };
    return { ...setup, run };
  }

  test('stays if other files exceed the quota, except for one that shows that removals do not help', async () => {
    const { run, on, disk } = underQuota(8, 20);
    for (let attempt = 0; attempt < 4; attempt += 1) await expect(run()).rejects.toThrow('removing them would not make room');
    expect(on(disk)).toEqual([0, 1, 2, 3, 4, 6, 7]);
  });

  test('gives way again and again if our own backups fill the quota to the last byte', async () => {
    const { run, on, disk } = underQuota(8, 0);
    for (let attempt = 0; attempt < 6; attempt += 1) await run();
    expect(on(disk).slice(-2)).toEqual([12, 13]);
    expect(on(disk).length).toBeGreaterThanOrEqual(7);
  });

  test('stays if all waiting backups together are smaller than the missing space', async () => {
    const { disk, bucket, cluster, context, read, on, state } = days(5, 0);
    state.capacity = 5;
    const neededBytes = 4 * BACKUP_BYTES;
    const request = { stores: [disk, bucket], catalog: await read(), cluster, neededBytes, context };
    await expect(freeUpSpace(disk, new StoreFull('full', neededBytes), request)).rejects.toThrow('would not make room');
    expect(on(disk)).toEqual([0, 1, 2, 3, 4]);
  });

  test('stays if other files have taken the reserve', async () => {
    const setup = days(5, 0);
    setup.disk.readSpace = async () => ({ freeBytes: 10 * BACKUP_BYTES, totalBytes: 100 * BACKUP_BYTES });
    await setup.prune();
    expect(setup.on(setup.disk)).toEqual([0, 1, 2, 3, 4]);
  });

  test('stays if it was taken before that store was added, until it is copied', async () => {
    const setup = twoStores(directory, RULES);
    const { disk, bucket, context } = setup;
    for (const hours of [24, 1, 24, 24, 24]) setup.backUp(hours, [disk], { stores: ['disk'] });
    expect((await setup.prune()).lines[1]?.reasons).toEqual([
      'waiting for bucket, which would keep it and gets it only with `etcd-warden copy --missing --to bucket`',
    ]);
    expect(setup.on(disk)).toEqual([1, 2, 3, 4]);
    expect(await pending(setup, 'bucket')).toEqual([]);
    for (const backup of missingOn(await setup.read(), 'bucket')) await tryCopy(backup, [disk, bucket], bucket, context);
    await setup.prune();
    expect([setup.on(disk), setup.on(bucket)]).toEqual([
      [3, 4],
      [1, 2, 3, 4],
    ]);
  });
});

test('while the change log cannot be listed, a full disk keeps its first base and steps, and gives up the others last', async () => {
  const rules = { keepLast: 1 };
  const setup = days(10, 10, twoStores(directory, { disk: rules, bucket: rules }, { keepMs: 6.5 * 86_400_000, stores: ['bucket'] }));
  setup.takeDown(setup.bucket);
  setup.state.capacity = 10;
  expect((await setup.prune()).remarks).toEqual([]);
  expect(setup.on(setup.disk)).toEqual([2, 3, 4, 5, 6, 7, 8, 9]);
  setup.state.capacity = 5;
  const { lines, remarks } = await setup.prune();
  expect(lines[1]?.reasons).toContain('waiting for bucket, whose change log was not listed and may need it');
  expect(remarks).toMatchObject([{ code: 'backups-dropped' }]);
  expect(setup.on(setup.disk)).toEqual([2, 5, 8, 9]);
});

test('the reserve is 20 % of a disk of any size', async () => {
  const { disk, read, context } = days(1);
  const GIB = 2 ** 30;
  disk.readSpace = async () => ({ totalBytes: 1000 * GIB, freeBytes: 160 * GIB });
  expect(await readShortage(disk, await read(), 0, context.signal)).toBe(40 * GIB);
});

test('a host without saved state finds the finding in the backup that made room', async () => {
  const setup = days(1);
  setup.backUp(1, undefined, { warnings: [{ code: 'backups-dropped', message: 'removed one' }] });
  expect(await findings(setup)).toEqual(['backups-dropped: removed one']);
});

test('a copy makes room on a full store, but only from backups that no store needs', async () => {
  for (const [reached, outcome, left] of [
    [3, 'copied', [1, 2, 3]],
    [0, 'failed', [0, 1, 2]],
  ] as const) {
    const { disk, bucket, cluster, context, state, backUp, read, on } = days(3, reached);
    backUp(24, [bucket]);
    state.capacity = 3;
    expect(await tryCopy((await read()).backups.at(-1)!, [disk, bucket], disk, context, cluster)).toMatchObject({ outcome });
    expect(on(disk)).toEqual(left);
  }
});

test('for all rules and outages, pruned copies never come back, and a backup is lost only for lack of space and with a finding', async () => {
  const count = fc.integer({ min: 1, max: 4 });
  const rule = fc.oneof(
    ...['keepLast', 'keepHourly', 'keepDaily', 'keepWeekly'].map((name) => count.map((limit) => ({ [name]: limit }))),
    count.map((limit) => ({ keepWithinMs: limit * 86_400_000 })),
  );
  const rules = fc.tuple(rule, rule).map(([one, other]) => ({ ...one, ...other }));
  const step = fc.record({
    hours: fc.constantFrom(0.5, 5, 24, 100),
    down: fc.constantFrom('none', 'none', 'bucket', 'bucket', 'disk'),
    copies: fc.boolean(),
    hold: fc.nat(9),
  });
  const property = fc.asyncProperty(
    rules,
    rules,
    fc.constantFrom(5, 1000),
    fc.array(step, { minLength: 8, maxLength: 14 }),
    async (own, other, capacity, steps) => {
      const stateDir = mkdtempSync(join(directory, 'state-'));
      const setup = twoStores(stateDir, { disk: own, bucket: other });
      // The same backups without outages, and with enough space.
      const ideal = twoStores(stateDir, { disk: own, bucket: other });
      const { disk, bucket, cluster, context, manifests, on } = setup;
      const stores = [disk, bucket];
      const removed = new Set<string>();
      const held: [typeof disk, number][] = [];
      let hasFinding = false;
      setup.state.capacity = capacity;
      async function copyMissing(up: typeof stores): Promise<void> {
        for (const to of up)
          for (const index of await pending(setup, to.name)) {
            if (held.every(([, number]) => number !== index)) expect(removed).not.toContain(`${to.name} ${index}`);
            const from = stores.find((store) => store !== to)!;
            for (const key of [keyOfData(manifests[index]!), keyOfManifest(manifests[index]!)]) to.objects.set(key, from.objects.get(key)!);
          }
      }
      for (const { hours, down, copies, hold } of steps) {
        const up = stores.filter(({ name }) => name !== down);
        for (const store of stores) {
          if (up.includes(store)) store.heal();
          else setup.takeDown(store);
        }
        const before = stores.map(on);
        const catalog = await readTrustedCatalog(stores, 'prod', context);
        const shortage = await readShortage(disk, catalog, BACKUP_BYTES, context.signal);
        if (shortage > 0) await restoreReserve(disk, shortage, { stores, catalog, cluster, neededBytes: BACKUP_BYTES, context });
        const { id } = setup.backUp(hours, up);
        ideal.backUp(hours);
        if (hold === 0) {
          seedCheck(up, { id, kind: 'hold' });
          held.push(...up.map((store): [typeof disk, number] => [store, manifests.length - 1]));
        }
        const { lines } = await setup.prune();
        hasFinding ||=
          (await findings(setup)).length > 0 ||
          (await reviewLimits(catalog, cluster, { ...context, now: () => new Date(context.now().getTime() - hours * 3_600_000) })).limits
            .length > 0;
        for (const [index, store] of stores.entries())
          for (const number of before[index]!) if (!on(store).includes(number)) removed.add(`${store.name} ${number}`);
        for (const [store, number] of held) expect(on(store)).toContain(number);
        for (const store of up) expect(on(store)).toContain(manifests.length - 1);
        // What is left on a disk without its reserve stays because of the disk's own rules.
        if ((await readShortage(disk, await setup.read(), 0, context.signal)) > 0)
          expect(
            lines.filter((line) => line.store === 'disk' && line.outcome !== 'removed' && (line.waitsFor ?? line.action === 'remove')),
          ).toEqual([]);
        if (copies) await copyMissing(up);
      }
      for (const store of stores) store.heal();
      await copyMissing(stores);
      await setup.prune();
      await ideal.prune();
      expect(new Set(await states(setup))).toEqual(new Set(['complete']));
      if (capacity === 1000) expect(hasFinding).toBe(false);
      if (!hasFinding) {
        expect(on(disk)).toEqual(expect.arrayContaining(ideal.on(ideal.disk)));
        expect(on(bucket)).toEqual(expect.arrayContaining(ideal.on(ideal.bucket)));
      }
    },
  );
  await fc.assert(property, { numRuns: 25 });
});

test('a backup stays during its copy to a slow store, although newer ones have displaced it', async () => {
  const { disk, bucket, cluster, context, manifests, on } = days(
    3,
    0,
    twoStores(directory, { disk: { keepLast: 1 }, bucket: { keepLast: 1 } }),
  );
  const copying = { id: manifests[0]!.id, to: ['bucket'] };
  await pruneCluster([disk, bucket], 'prod', cluster.retention, { dryRun: false, copying }, context);
  expect(on(disk)).toEqual([0, 2]);
});

test('with an ambiguous period, neither a prune nor a full disk removes a backup, and a finding says why', async () => {
  const setup = days(5);
  const { disk, bucket, context } = setup;
  const cluster = { ...setup.cluster, retention: { ...setup.cluster.retention, ambiguity: 'write 6mo or 6min' } };
  setup.state.capacity = 5;
  const request = { stores: [disk, bucket], catalog: await setup.read(), cluster, neededBytes: BACKUP_BYTES, context };
  await expect(pruneCluster(request.stores, 'prod', cluster.retention, { dryRun: false }, context)).rejects.toThrow('write 6mo or 6min');
  await expect(freeUpSpace(disk, new StoreFull('full', BACKUP_BYTES), request)).rejects.toMatchObject({ hint: 'write 6mo or 6min' });
  expect(await restoreReserve(disk, BACKUP_BYTES, request)).toBe(false);
  expect(setup.on(disk)).toEqual([0, 1, 2, 3, 4]);
  expect(await findings({ ...setup, cluster })).toEqual(['retention-failed: old backups are not removed: write 6mo or 6min']);
});
