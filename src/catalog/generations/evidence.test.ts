import { describe, expect, test } from 'vitest';
import { backupAt, catalogOf, storedFact } from '../../../test/support/backups/generations.ts';
import { GENERATION_ONE, GENERATION_TWO, sampleRestore } from '../../../test/support/backups/manifests.ts';
import { SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import { clearanceOf } from '../removal/clearance.ts';
import type { Catalog } from '../types.ts';
import { findRelation, ownerByEvidence, type RespondingCluster } from './evidence.ts';
import { withOwner } from './owner.ts';
import { OtherClusterError, type RefusalCause, refusalOf } from './refusal.ts';
import type { LiveCluster } from './types.ts';

const NOW = new Date('2026-11-22T20:00:00.000Z');
const original = backupAt(1, { clusterId: 'a' });
const second = backupAt(3, { clusterId: 'b', lineage: GENERATION_TWO });
const alone = catalogOf([original]);

function responding(clusterId: string, live: Partial<LiveCluster> = {}): RespondingCluster {
  const counters = { revision: 100n, raftTerm: 7n, raftIndex: 100n };
  const compareRecords = () => Promise.resolve(SAME_HISTORY);
  return { clusterId, live: { clusterId, endpoint: '', ...counters, compareRecords, ...live }, findOriginal: async () => undefined };
}

const refusalFor = (catalog: Catalog, clusterId: string, cause: RefusalCause = 'history', ownId?: string) =>
  refusalOf(catalog, clusterId, new OtherClusterError(cause, '', '', ownId), NOW);

async function ownerOf(catalog: Catalog, cluster: RespondingCluster | undefined, ...refusals: ReturnType<typeof refusalFor>[]) {
  const owner = ownerByEvidence(catalog, { relation: cluster && (await findRelation(catalog, cluster)), refusals });
  return owner.kind === 'identified' ? owner.generationId : owner.kind;
}

describe('the cluster at the endpoints', () => {
  test('is a stranger without a quorum only if its ID differs, because a survivor may lag', async () => {
    expect(await ownerOf(alone, { ...responding('a'), live: undefined })).toBe(GENERATION_ONE);
    expect(await ownerOf(alone, { ...responding('b'), live: undefined })).toBe('stranger');
  });

  test.each(['no-overlap', 'unreadable', 'not-compared'] as const)('is no stranger if its history is unknown: %s', async (cause) => {
    expect(await ownerOf(alone, responding('a', { compareRecords: async () => unknownBecause(cause, '') }))).toBe(GENERATION_ONE);
  });

  test('is a stranger if it is a copy whose original responds', async () => {
    expect(await ownerOf(alone, { ...responding('a'), findOriginal: async () => 'https://10.0.0.1:2379' })).toBe('stranger');
  });

  test('owns only its own backups after an operator has accepted another cluster', async () => {
    const replaced = catalogOf([original, second], [storedFact({ clusterId: 'b' })]);
    expect(await ownerOf(replaced, responding('a'))).toBe(GENERATION_ONE);
  });
});

describe('a refusal', () => {
  test('says nothing about a store with other generations', async () => {
    expect(await ownerOf(catalogOf([second]), undefined, refusalFor(alone, 'c'))).toBe('assumed');
  });

  test('lets a released clone whose etcd has stopped prune only its own backups', async () => {
    const facts = [storedFact({ kind: 'clone', clusterId: 'b' }), storedFact({ kind: 'release', clusterId: 'b' })];
    const catalog = catalogOf([original, second], facts);
    expect(await ownerOf(catalog, undefined, refusalFor(catalog, 'b', 'clone', GENERATION_TWO))).toBe(GENERATION_TWO);
  });

  test('lets a rebuilt cluster prune the backups that another host has stored since', async () => {
    expect(await ownerOf(catalogOf([original, second]), undefined, refusalFor(alone, 'b'))).toBe(GENERATION_TWO);
  });

  test('ends with a later restore of that cluster, unless it was refused as a clone', async () => {
    const restore = storedFact({ kind: 'restore', lineage: GENERATION_ONE, clusterId: 'b', restore: sampleRestore({ clusterId: 'b' }) });
    const restored = catalogOf([original], [restore]);
    expect(await ownerOf(restored, undefined, refusalFor(alone, 'b'))).toBe('assumed');
    expect(await ownerOf(restored, undefined, refusalFor(restored, 'b'))).toBe('stranger');
    expect(await ownerOf(restored, undefined, refusalFor(alone, 'b', 'clone'))).toBe('stranger');
  });

  test('for the same cluster ID yields only to matching records, and never for a clone', async () => {
    const compacted = responding('a', { compareRecords: async () => unknownBecause('no-overlap', 'it is compacted') });
    expect(await ownerOf(alone, responding('a'), refusalFor(alone, 'a'))).toBe(GENERATION_ONE);
    expect(await ownerOf(alone, compacted, refusalFor(alone, 'a'))).toBe('stranger');
    expect(await ownerOf(alone, responding('a'), refusalFor(alone, 'a', 'clone'))).toBe('stranger');
  });
});

test('an unaccepted cluster may sweep the runs that were killed after its predecessor had stopped, and nothing older', () => {
  const rebuilt = withOwner(catalogOf([original, second]), GENERATION_TWO);
  const clearance = clearanceOf(rebuilt, { relation: undefined, refusals: [] }, NOW.getTime());
  expect(clearance.coversBackup(backupAt(2).id, false)).toBe(true);
  expect(clearance.coversBackup(backupAt(2).id, true)).toBe(false);
  expect(clearance.coversBackup(backupAt(0).id, false)).toBe(false);
  expect([GENERATION_ONE, GENERATION_TWO].map((id) => clearance.coversChangeLog(id))).toEqual([false, true]);
});
