import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { keyOfData, keyOfManifest, seedCheck } from '../../../test/support/backups/backups.ts';
import { seededBytes } from '../../../test/support/backups/manifests.ts';
import { twoStores } from '../../../test/support/backups/two-stores.ts';
import { segmentKey } from '../../changes/segments/segments.ts';
import { WardenError } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import type { RetentionPolicy } from '../../retention/types.ts';
import { takeInventory } from './take-inventory.ts';

const DAY = 86_400_000;

/** Five daily backups on a disk, and in a bucket that expires objects after three days. */
function open(rules: Partial<RetentionPolicy> = {}, keepMs?: number) {
  const directory = mkdtempSync(join(tmpdir(), 'lifecycle-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const setup = twoStores(directory, { disk: {}, bucket: rules }, { keepMs });
  const { disk, bucket, cluster, context } = setup;
  bucket.readExpiry = async () => ({ afterMs: 3 * DAY });
  for (let day = 0; day < 5; day++) setup.backUp(24);
  const list = () => takeInventory([disk, bucket], cluster, context);
  function remove(manifest: Manifest, store = bucket): void {
    for (const key of [keyOfData(manifest), keyOfManifest(manifest)]) store.objects.delete(key);
  }
  const conflicts = async () =>
    ((await list()).limits ?? []).filter(({ code }) => code === 'lifecycle-conflict').map(({ message }) => message);
  return { ...setup, oldest: setup.manifests[0]!, list, remove, conflicts };
}

const QUIET = { losses: [], backups: { partial: 0, damaged: 0 }, stores: [{ missing: 0 }, { missing: 0 }] };

describe('an expired backup', () => {
  test.each([[[keyOfData, keyOfManifest]], [[keyOfData]], [[keyOfManifest]]])(
    'is neither lost nor missing, whichever object goes first (%#)',
    async (keys) => {
      const { bucket, oldest, list } = open();
      await list();
      for (const keyOf of keys) bucket.objects.delete(keyOf(oldest));
      expect(await list()).toMatchObject(QUIET);
    },
  );

  test('is expected from `expireAfter` if the store does not show its rules', async () => {
    const { disk, context, oldest, list, remove } = open();
    Object.assign(context.config.stores['disk']!, { expireAfterMs: 4 * DAY });
    await list();
    remove(oldest, disk);
    expect(await list()).toMatchObject(QUIET);
  });

  test('is no loss when one request for the rules fails', async () => {
    const { bucket, oldest, list, remove } = open();
    await list();
    remove(oldest);
    bucket.readExpiry = () => Promise.reject(new WardenError('timeout', 'no response'));
    expect((await list()).losses).toEqual([]);
  });

  test('is no loss while the rules stay unknown', async () => {
    const { bucket, oldest, list, remove } = open();
    await list();
    bucket.readExpiry = () => Promise.reject(new WardenError('store-unavailable', 'a proxy responded'));
    await list();
    remove(oldest);
    expect((await list()).losses).toEqual([]);
  });
});

test('a backup whose manifest was archived is neither lost nor missing', async () => {
  const { bucket, manifests, list } = open();
  await list();
  const key = keyOfManifest(manifests[3]!);
  bucket.objects.set(key, { ...bucket.objects.get(key)!, modified: new Date(0) });
  bucket.fail('get', new WardenError('object-frozen', 'archived'), key);
  expect(await list()).toMatchObject(QUIET);
});

test('an emptied bucket has lost the backups that were too young to expire', async () => {
  const { bucket, list } = open();
  await list();
  bucket.objects.clear();
  expect(await list()).toMatchObject({ losses: [{ message: expect.stringContaining('lost 3 backups') }], stores: [{}, { missing: 3 }] });
});

test('expired segments and their base are neither lost nor missing, but a younger segment is', async () => {
  const { disk, bucket, manifests, oldest, list, remove } = open({}, 10 * DAY);
  const keys = manifests.slice(1).map(({ lineage, revision, time }) => {
    const key = segmentKey(
      'prod',
      { generationId: lineage, first: BigInt(revision), last: BigInt(revision), encrypted: true },
      seededBytes(1),
    );
    for (const store of [disk, bucket]) store.objects.set(key, { body: Buffer.alloc(9), modified: new Date(time) });
    return key;
  });
  await list();
  remove(oldest);
  bucket.objects.delete(keys[0]!);
  expect(await list()).toMatchObject(QUIET);
  bucket.objects.delete(keys[2]!);
  expect(await list()).toMatchObject({ losses: [{ kind: 'changes' }], stores: [{}, { missing: 1 }] });
});

describe('a conflict is reported before anything expires', () => {
  test.each([{ keepMonthly: 12 }, { keepWithinMs: 4 * DAY }, { keepDaily: 7 }])('with the rule %o', async (rules) => {
    const { conflicts, prune } = open(rules);
    expect(await conflicts()).toEqual([expect.stringContaining('expires backups after 3d')]);
    expect((await prune(true)).remarks).toMatchObject([{ code: 'lifecycle-conflict' }]);
  });

  test('unless the rules and the change log fit', async () => {
    expect(await open({ keepDaily: 3 }, 2 * DAY).conflicts()).toEqual([]);
  });

  test('with the base backup of the change log', async () => {
    expect(await open({}, 3 * DAY).conflicts()).toEqual([expect.stringContaining('changes.keep 3d')]);
  });

  test('for a rule with a date', async () => {
    const { bucket, conflicts } = open();
    bucket.readExpiry = async () => ({ dateMs: Date.parse('2027-01-01') });
    expect(await conflicts()).toEqual(['store bucket expires all backups from 2027-01-01 on']);
  });

  test('with a hold whose only copy falls to a rule with a date', async () => {
    const { disk, bucket, oldest, conflicts, remove } = open();
    bucket.readExpiry = async () => ({ dateMs: Date.parse('2027-01-01') });
    seedCheck([disk, bucket], { kind: 'hold', id: oldest.id, time: oldest.time, reason: 'audit' });
    remove(oldest, disk);
    expect(await conflicts()).toEqual([expect.stringContaining(`expires ${oldest.id} as early as 2027-01-01, although it is held`)]);
  });

  test('with a hold that has no lasting copy, whose expiry is then a loss', async () => {
    const { disk, bucket, oldest, conflicts, list, remove } = open();
    seedCheck([disk, bucket], { kind: 'hold', id: oldest.id, time: oldest.time, reason: 'audit' });
    expect(await conflicts()).toEqual([]);
    remove(oldest, disk);
    expect(await conflicts()).toEqual([`store bucket expires ${oldest.id} as early as 2026-11-05, although it is held`]);
    remove(oldest);
    expect((await list()).losses?.at(-1)).toMatchObject({ store: 'bucket', irreplaceable: oldest.id });
  });
});
