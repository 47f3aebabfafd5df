import { describe, expect, test } from 'vitest';
import { LINEAGE_ONE, LINEAGE_TWO, sampleAcceptance, sampleManifest } from '../../../test/support/backups/manifests.ts';
import { IMPORTED_LINEAGE, timeOfId } from '../../format/ids.ts';
import type { Acceptance, Manifest } from '../../format/types.ts';
import { announcedRestore, currentGeneration, detectGeneration, earlierLineages, generationsOf } from './generations.ts';
import type { Backup } from '../types.ts';

const LINEAGE_THREE = '33333333333333ab';

function backup(hour: number, fields: Partial<Manifest> = {}): Backup {
  const manifest = sampleManifest({ time: `2026-11-22T${String(hour).padStart(2, '0')}:00:00.000Z`, ...fields });
  const { id, cluster, suspect } = manifest;
  return {
    id,
    cluster,
    timeMs: timeOfId(id)!,
    asOfMs: timeOfId(id)!,
    manifest,
    copies: [],
    state: 'complete',
    unasked: [],
    held: undefined,
    suspect,
    proof: undefined,
    drills: [],
  };
}

const first = backup(1);
const second = backup(2, { lineage: LINEAGE_TWO, clusterId: 'b' });
const third = backup(3, { lineage: LINEAGE_THREE, clusterId: 'b' });

function accepted(acceptances: readonly Acceptance[]): boolean[] {
  return generationsOf([first, second, third, backup(4)], acceptances).map((each) => each.accepted);
}

describe('generations', () => {
  test('are ordered by their first backup', () => {
    expect(generationsOf([first, backup(2), third], [])).toEqual([
      { lineage: LINEAGE_ONE, clusterId: first.manifest.clusterId, firstId: first.id, accepted: true, released: false },
      { lineage: LINEAGE_THREE, clusterId: 'b', firstId: third.id, accepted: false, released: false },
    ]);
    expect(generationsOf([], [])).toEqual([]);
  });

  test('a new history follows all others, and later backups inherit the list from its first manifest', () => {
    const backups = [first, second];
    const generations = generationsOf(backups, []);
    expect(earlierLineages({ backups, generations }, LINEAGE_THREE)).toEqual([LINEAGE_TWO, LINEAGE_ONE]);
    const started = backup(3, { lineage: LINEAGE_THREE, follows: [LINEAGE_TWO, LINEAGE_ONE] });
    expect(earlierLineages({ backups: [started], generations: generationsOf([started], []) }, LINEAGE_THREE)).toEqual([
      LINEAGE_TWO,
      LINEAGE_ONE,
    ]);
  });

  test('imported backups form the first generation, which is accepted', () => {
    const imported = backup(9, { lineage: IMPORTED_LINEAGE, clusterId: '0' });
    const generations = generationsOf([first, second, imported], []);
    expect(generations.map(({ lineage, accepted: is }) => [lineage, is])).toEqual([
      [IMPORTED_LINEAGE, true],
      [LINEAGE_ONE, true],
      [LINEAGE_TWO, false],
    ]);
    expect(currentGeneration(generations)?.lineage).toBe(LINEAGE_TWO);
    expect(
      generationsOf([first, imported], [sampleAcceptance({ kind: 'accept', lineage: LINEAGE_TWO })]).every((each) => each.accepted),
    ).toBe(true);
    const only = generationsOf([imported], []);
    expect(currentGeneration(only)).toBeUndefined();
    const observed = { clusterId: 'c', revision: 1n, raftTerm: 1n, raftIndex: 1n };
    expect(detectGeneration({ acceptances: [], backups: [imported], generations: only }, observed)).toEqual({ kind: 'first' });
  });

  test('only later generations need an acceptance', () => {
    expect(accepted([])).toEqual([true, false, false]);
    expect(accepted([sampleAcceptance({ lineage: LINEAGE_TWO })])).toEqual([true, true, false]);
  });

  test('accepting a generation accepts all earlier ones', () => {
    expect(accepted([sampleAcceptance({ lineage: LINEAGE_THREE })])).toEqual([true, true, true]);
  });

  test('a restore accepts only the first later history of its cluster', () => {
    const before = { kind: 'restore', lineage: '00000000000000zz', clusterId: 'b', time: '2026-11-22T01:30:00.000Z' } as const;
    expect(accepted([sampleAcceptance(before)])).toEqual([true, true, false]);
    expect(accepted([sampleAcceptance({ ...before, time: '2026-11-22T02:30:00.000Z' })])).toEqual([true, true, true]);
    expect(accepted([sampleAcceptance({ ...before, time: '2026-11-22T05:00:00.000Z' })])).toEqual([true, false, false]);
    expect(accepted([sampleAcceptance({ ...before, clusterId: 'c' })])).toEqual([true, false, false]);
  });

  test('a restore accepts neither its source nor the result of another attempt', () => {
    const restore = { kind: 'restore', lineage: LINEAGE_TWO, clusterId: 'c', time: '2026-11-22T01:30:00.000Z' } as const;
    expect(accepted([sampleAcceptance(restore)])).toEqual([true, false, false]);
  });

  test('a restore may finish a few minutes after the first backup', () => {
    const late = { kind: 'restore', clusterId: 'b', time: '2026-11-22T02:08:00.000Z' } as const;
    expect(generationsOf([first, second], [sampleAcceptance(late)])[1]!.accepted).toBe(true);
    expect(generationsOf([first, second], [sampleAcceptance({ ...late, time: '2026-11-22T02:11:00.000Z' })])[1]!.accepted).toBe(false);
  });

  test('a restore announces a cluster until a history has started with its ID', () => {
    const record = sampleAcceptance({ kind: 'restore', clusterId: 'b', time: '2026-11-22T01:30:00.000Z' });
    const observed = (backups: readonly Backup[]): unknown => announcedRestore({ backups, acceptances: [record] }, 'b');
    expect(observed([first])).toBe(record);
    expect(observed([first, second])).toBeUndefined();
    expect(announcedRestore({ backups: [first], acceptances: [record] }, 'c')).toBeUndefined();
    expect(announcedRestore({ backups: [first], acceptances: [{ ...record, kind: 'accept' }] }, 'b')).toBeUndefined();
    // A second restore uses the same token.
    const again = { ...record, time: '2026-11-22T04:00:00.000Z' };
    expect(announcedRestore({ backups: [first, second], acceptances: [record, again] }, 'b')).toBe(again);
  });

  test('a release accepts nothing', () => {
    const generations = generationsOf([first, second], [sampleAcceptance({ kind: 'release', lineage: LINEAGE_ONE })]);
    expect(generations).toMatchObject([{ released: true }, { accepted: false, released: false }]);
    expect(generationsOf([first, second], [sampleAcceptance({ kind: 'release', lineage: LINEAGE_TWO })])[1]!.accepted).toBe(false);
  });
});

describe('whether a cluster continues its history', () => {
  const backups = [backup(1, { revision: '50', raftTerm: '3' }), backup(2, { revision: '60', raftTerm: '4' })];
  const catalog = { acceptances: [], backups, generations: generationsOf(backups, []) };
  const clusterId = first.manifest.clusterId;

  test('the first backup starts a history', () => {
    expect(
      detectGeneration({ acceptances: [], backups: [], generations: [] }, { clusterId, revision: 1n, raftTerm: 1n, raftIndex: 1n }),
    ).toEqual({
      kind: 'first',
    });
  });

  test('with the same ID and no lower revision or raft state, the newest backup is the parent', () => {
    expect(detectGeneration(catalog, { clusterId, revision: 60n, raftTerm: 4n, raftIndex: 9n })).toEqual({
      kind: 'same',
      lineage: LINEAGE_ONE,
      parent: backups[1]!.id,
    });
  });

  test('a different cluster ID starts a new generation', () => {
    expect(detectGeneration(catalog, { clusterId: 'b', revision: 70n, raftTerm: 4n, raftIndex: 9n })).toEqual({
      kind: 'new',
      previous: LINEAGE_ONE,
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

  test('revisions beyond 2^53 are compared exactly', () => {
    const huge = [backup(1, { revision: '9007199254740993' })];
    const observed = { clusterId, raftTerm: 9n, raftIndex: 9n };
    expect(
      detectGeneration(
        { acceptances: [], backups: huge, generations: generationsOf(huge, []) },
        { ...observed, revision: 9_007_199_254_740_992n },
      ).kind,
    ).toBe('new');
    expect(
      detectGeneration(
        { acceptances: [], backups: huge, generations: generationsOf(huge, []) },
        { ...observed, revision: 9_007_199_254_740_993n },
      ).kind,
    ).toBe('same');
  });

  test('a cluster that went back in revision continues its new generation', () => {
    const restored = [...backups, backup(3, { revision: '5', raftTerm: '1', lineage: LINEAGE_TWO })];
    const observed = { clusterId, revision: 6n, raftTerm: 1n, raftIndex: 1n };
    expect(detectGeneration({ acceptances: [], backups: restored, generations: generationsOf(restored, []) }, observed)).toMatchObject({
      kind: 'same',
      lineage: LINEAGE_TWO,
    });
  });

  test('the revision of a suspect backup is ignored', () => {
    const wild = [...backups, backup(3, { revision: '9000000000', suspect: 'damaged' })];
    expect(
      detectGeneration(
        { acceptances: [], backups: wild, generations: generationsOf(wild, []) },
        { clusterId, revision: 61n, raftTerm: 4n, raftIndex: 9n },
      ).kind,
    ).toBe('same');
  });
});
