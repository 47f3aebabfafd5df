import { expect, test } from 'vitest';
import { backupAt, catalogOf, storedFact } from '../../../test/support/backups/generations.ts';
import { GENERATION_ONE, GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import type { Catalog } from '../types.ts';
import { identifyOwner } from './identify.ts';
import { isOwnerInDoubt, unidentifiedOwnerOf, withSurvivorAsOwner } from './owner.ts';
import type { LiveCluster, Owner } from './types.ts';

const COUNTERS = { revision: 50n, raftTerm: 7n, raftIndex: 50n };
const original = backupAt(1, { clusterId: 'a' });
const restore = storedFact({ kind: 'restore', clusterId: 'b', time: '2026-11-22T01:30:00.000Z' });
const restored = backupAt(2, { clusterId: 'b', lineage: GENERATION_TWO });
const copiedVm = backupAt(2, { clusterId: 'a', lineage: GENERATION_TWO });
const clone = storedFact({ kind: 'clone', lineage: GENERATION_TWO });

async function ownerOf(catalog: Catalog, fields: Partial<LiveCluster>): Promise<Owner> {
  const cluster = {
    ...COUNTERS,
    clusterId: 'a',
    endpoint: '',
    compareRecords: () => Promise.resolve(unknownBecause('unreadable', 'it does not respond')),
    ...fields,
  };
  return (await identifyOwner(catalog, cluster)).owner;
}

const identified = (generationId: string): Owner => ({ kind: 'identified', generationId });

test('after a restore, the cluster ID identifies the original and the restored cluster', async () => {
  const catalog = catalogOf([original, restored], [restore]);
  expect(await ownerOf(catalog, { clusterId: 'a' })).toEqual(identified(GENERATION_ONE));
  expect(await ownerOf(catalog, { clusterId: 'b' })).toEqual(identified(GENERATION_TWO));
  expect(await ownerOf(catalog, { clusterId: 'c' })).toEqual({ kind: 'assumed' });
});

test('a cluster that is behind the backups of a generation is not identified as it', async () => {
  expect(await ownerOf(catalogOf([original, restored], [restore]), { revision: 3n })).toEqual({ kind: 'assumed' });
});

test('a generation that an operator has ended is not continued', async () => {
  const acceptance = storedFact({ kind: 'accept', lineage: GENERATION_TWO });
  expect(await ownerOf(catalogOf([original, restored], [acceptance]), { clusterId: 'a' })).toEqual({ kind: 'assumed' });
});

test.each([GENERATION_ONE, GENERATION_TWO])('the records tell a copied VM from its original (%s)', async (generationId) => {
  const compareRecords: LiveCluster['compareRecords'] = ({ lineage }) =>
    Promise.resolve(lineage === generationId ? SAME_HISTORY : { kind: 'other', reason: 'its records differ' });
  expect(await ownerOf(catalogOf([original, copiedVm], [clone]), { compareRecords })).toEqual(identified(generationId));
});

test('beside a clone, rules whose cluster cannot be compared have an unknown owner, until the clone is released', async () => {
  const catalog = catalogOf([original, copiedVm], [clone]);
  expect(await ownerOf(catalog, {})).toEqual({ kind: 'assumed' });
  expect(isOwnerInDoubt(catalog)).toBe(true);
  expect(unidentifiedOwnerOf(catalog, 'a')).toEqual({ kind: 'unknown' });

  const released = catalogOf([original, copiedVm], [clone, storedFact({ kind: 'release', lineage: GENERATION_TWO })]);
  expect(isOwnerInDoubt(released)).toBe(true);
  expect(unidentifiedOwnerOf(released, undefined)).toEqual({ kind: 'assumed' });
});

test('a restored cluster without a backup owns nothing, but its original still does', () => {
  const catalog = catalogOf([original], [restore]);
  expect(isOwnerInDoubt(catalog)).toBe(true);
  expect(['b', 'a', undefined].map((clusterId) => unidentifiedOwnerOf(catalog, clusterId).kind)).toEqual(['unknown', 'assumed', 'assumed']);
});

test('a member without a quorum continues the accepted generation, although an unaccepted one is newer', () => {
  const catalog = catalogOf([original, restored]);
  expect(withSurvivorAsOwner(catalog, { ...COUNTERS, clusterId: 'a', hasQuorum: false }).owner).toEqual(identified(GENERATION_ONE));
  expect(withSurvivorAsOwner(catalog, { ...COUNTERS, clusterId: 'a', hasQuorum: true }).owner).toEqual({ kind: 'assumed' });
});
