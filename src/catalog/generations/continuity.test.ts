import { describe, expect, test } from 'vitest';
import { backupAt, catalogOf } from '../../../test/support/backups/generations.ts';
import { GENERATION_ONE, GENERATION_TWO } from '../../../test/support/backups/manifests.ts';
import { detectGeneration } from './continuity.ts';

describe('whether a cluster continues its history', () => {
  const backups = [backupAt(1, { revision: '50', raftTerm: '3' }), backupAt(2, { revision: '60', raftTerm: '4' })];
  const catalog = catalogOf(backups);
  const clusterId = backups[0]!.manifest.clusterId;

  test('the first backup starts a history', () => {
    expect(detectGeneration(catalogOf([]), { clusterId, revision: 1n, raftTerm: 1n, raftIndex: 1n })).toEqual({
      kind: 'first',
    });
  });

  test('with the same ID and no lower revision or raft state, the newest backup is the parent', () => {
    expect(detectGeneration(catalog, { clusterId, revision: 60n, raftTerm: 4n, raftIndex: 9n })).toEqual({
      kind: 'same',
      generationId: GENERATION_ONE,
      parent: backups[1]!.id,
    });
  });

  test('a different cluster ID starts a new generation', () => {
    expect(detectGeneration(catalog, { clusterId: 'b', revision: 70n, raftTerm: 4n, raftIndex: 9n })).toEqual({
      kind: 'new',
      previous: GENERATION_ONE,
      reason: `the cluster ID is b, but the last backups are from cluster ${clusterId}`,
    });
  });

  test('a lower revision starts a new generation, even if it is lower by only one', () => {
    const reason = `history moved back: the cluster is at revision 59, but backup ${backups[1]!.id} is at 60`;
    expect(detectGeneration(catalog, { clusterId, revision: 59n, raftTerm: 4n, raftIndex: 9n })).toMatchObject({ kind: 'new', reason });
  });

  test('a lower raft term starts a new generation, even with a higher revision', () => {
    const reason = `history moved back: the raft term is 2, but it was 3 at backup ${backups[0]!.id}`;
    expect(detectGeneration(catalog, { clusterId, revision: 1_000_000_060n, raftTerm: 2n, raftIndex: 9n })).toMatchObject({
      kind: 'new',
      reason,
    });
  });

  test.each([
    ['90', 9n, '9, but it was 90'],
    ['90', 1_000_000_000_009n, '1000000000000 + 9, but it was 90'],
    ['1000000000090', 2_000_000_000_009n, '2000000000000 + 9, but it was 1000000000000 + 90'],
    ['1000000000090', 1_000_000_000_091n, undefined],
  ])('a shorter raft log starts a new generation, wherever it starts: %s, then %i', (before, raftIndex, indexes) => {
    const backup = backupAt(1, { revision: '50', raftTerm: '2', history: { relation: 'first', raftIndex: before, records: [] } });
    const detected = detectGeneration(catalogOf([backup]), { clusterId, revision: 1_000_000_060n, raftTerm: 2n, raftIndex });
    const reason = `history moved back: the raft index is ${indexes} at backup ${backup.id}`;
    expect(detected).toMatchObject(indexes === undefined ? { kind: 'same' } : { kind: 'new', reason });
  });

  test('revisions beyond 2^53 are compared exactly', () => {
    const huge = [backupAt(1, { revision: '9007199254740993' })];
    const observed = { clusterId, raftTerm: 9n, raftIndex: 9n };
    expect(detectGeneration(catalogOf(huge), { ...observed, revision: 9_007_199_254_740_992n }).kind).toBe('new');
    expect(detectGeneration(catalogOf(huge), { ...observed, revision: 9_007_199_254_740_993n }).kind).toBe('same');
  });

  test('a cluster that went back in revision continues its new generation', () => {
    const restored = [...backups, backupAt(3, { revision: '5', raftTerm: '1', lineage: GENERATION_TWO })];
    const observed = { clusterId, revision: 6n, raftTerm: 1n, raftIndex: 1n };
    expect(detectGeneration(catalogOf(restored), observed)).toMatchObject({
      kind: 'same',
      generationId: GENERATION_TWO,
    });
  });

  test('the revision of a suspect backup is ignored', () => {
    const wild = [...backups, backupAt(3, { revision: '9000000000', suspect: 'damaged' })];
    expect(detectGeneration(catalogOf(wild), { clusterId, revision: 61n, raftTerm: 4n, raftIndex: 9n }).kind).toBe('same');
  });
});
