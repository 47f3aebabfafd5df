import { describe, expect, test } from 'vitest';
import { backupAt, catalogOf, storedFact } from '../../../test/support/backups/generations.ts';
import { GENERATION_ONE, GENERATION_TWO, sampleRestore } from '../../../test/support/backups/manifests.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import type { Backup } from '../types.ts';
import { pendingAnnouncementOf } from './announcements.ts';
import { detectGeneration } from './continuity.ts';
import type { GenerationFact } from './facts.ts';
import { currentGeneration, earlierGenerationIds, generationsOf, isAccepted } from './states.ts';

const GENERATION_THREE = '33333333333333ab';

const first = backupAt(1);
const second = backupAt(2, { lineage: GENERATION_TWO, clusterId: 'b' });
const third = backupAt(3, { lineage: GENERATION_THREE, clusterId: 'b' });

function accepted(facts: readonly GenerationFact[]): boolean[] {
  return generationsOf([first, second, third, backupAt(4)], facts).map(isAccepted);
}

describe('generations', () => {
  test('the example in states.ts: a restore confirms a generation, but only a decision ends its source', () => {
    const restored = backupAt(3, { lineage: GENERATION_THREE, clusterId: 'c' });
    const rebuilt = backupAt(4, { lineage: '44444444444444ab', clusterId: 'd' });
    const restore = storedFact({ kind: 'restore', clusterId: 'c', time: '2026-11-22T02:30:00.000Z' });
    const acceptance = storedFact({ kind: 'accept', lineage: rebuilt.generationId, clusterId: 'd', time: '2026-11-22T04:30:00.000Z' });
    const statesOf = (backups: readonly Backup[], facts: readonly GenerationFact[]): string[] =>
      generationsOf(backups, facts).map(({ state }) => state);

    expect(statesOf([first], [])).toEqual(['active']);
    expect(statesOf([first, second], [])).toEqual(['active', 'unaccepted']);
    expect(statesOf([first, second, restored], [restore])).toEqual(['active', 'ended', 'active']);
    expect(statesOf([first, second, restored, rebuilt], [restore, acceptance])).toEqual(['ended', 'ended', 'ended', 'active']);
  });

  test('ten times as many read ten times as many fields of their backups, not a thousand times', () => {
    function countReads(generations: number): number {
      let reads = 0;
      const backups = Array.from({ length: generations }, (_, index) => {
        const backup = { ...first, generationId: `generation-${index}`, timeMs: first.timeMs + index };
        return new Proxy(backup, {
          get(target, field: keyof Backup) {
            reads += 1;
            return target[field];
          },
        });
      });
      expect(generationsOf(backups, []).every(({ isOrderKnown }) => isOrderKnown)).toBe(true);
      return reads;
    }
    expect(countReads(100) / countReads(10)).toBeLessThanOrEqual(12);
  });

  test('are ordered by their first backup', () => {
    expect(generationsOf([first, backupAt(2), third], [])).toEqual([
      {
        id: GENERATION_ONE,
        clusterId: first.manifest.clusterId,
        firstId: first.id,
        state: 'active',
        isReleased: false,
        isOrderKnown: true,
      },
      { id: GENERATION_THREE, clusterId: 'b', firstId: third.id, state: 'unaccepted', isReleased: false, isOrderKnown: true },
    ]);
    expect(generationsOf([], [])).toEqual([]);
  });

  test('a new history follows all others, and later backups inherit the list from its first manifest', () => {
    const backups = [first, second];
    const generations = generationsOf(backups, []);
    expect(earlierGenerationIds({ backups, generations }, GENERATION_THREE)).toEqual([GENERATION_TWO, GENERATION_ONE]);
    const started = backupAt(3, { lineage: GENERATION_THREE, follows: [GENERATION_TWO, GENERATION_ONE] });
    expect(earlierGenerationIds({ backups: [started], generations: generationsOf([started], []) }, GENERATION_THREE)).toEqual([
      GENERATION_TWO,
      GENERATION_ONE,
    ]);
  });

  test('imported backups form the first generation, which is accepted', () => {
    const imported = backupAt(9, { lineage: IMPORTED_GENERATION, clusterId: '0' });
    const generations = generationsOf([first, second, imported], []);
    expect(generations.map(({ id, state }) => [id, state])).toEqual([
      [IMPORTED_GENERATION, 'imported'],
      [GENERATION_ONE, 'active'],
      [GENERATION_TWO, 'unaccepted'],
    ]);
    expect(currentGeneration(generations)?.id).toBe(GENERATION_TWO);
    expect(generationsOf([first, imported], [storedFact({ kind: 'accept', lineage: GENERATION_TWO })]).every(isAccepted)).toBe(true);
    const only = generationsOf([imported], []);
    expect(currentGeneration(only)).toBeUndefined();
    const observed = { clusterId: 'c', revision: 1n, raftTerm: 1n, raftIndex: 1n };
    expect(detectGeneration(catalogOf([imported]), observed)).toEqual({ kind: 'first' });
  });

  test('only later generations need an acceptance', () => {
    expect(accepted([])).toEqual([true, false, false]);
    expect(accepted([storedFact({ lineage: GENERATION_TWO })])).toEqual([true, true, false]);
  });

  test('accepting a generation accepts all earlier ones', () => {
    expect(accepted([storedFact({ lineage: GENERATION_THREE })])).toEqual([true, true, true]);
  });

  test('a restore accepts only the first later history of its cluster', () => {
    const before = { kind: 'restore', lineage: '00000000000000zz', clusterId: 'b', time: '2026-11-22T01:30:00.000Z' } as const;
    expect(accepted([storedFact(before)])).toEqual([true, true, false]);
    expect(accepted([storedFact({ ...before, time: '2026-11-22T02:30:00.000Z' })])).toEqual([true, true, true]);
    expect(accepted([storedFact({ ...before, time: '2026-11-22T05:00:00.000Z' })])).toEqual([true, false, false]);
    expect(accepted([storedFact({ ...before, clusterId: 'c' })])).toEqual([true, false, false]);
  });

  test('a restore accepts neither its source nor the result of another attempt', () => {
    const restore = { kind: 'restore', lineage: GENERATION_TWO, clusterId: 'c', time: '2026-11-22T01:30:00.000Z' } as const;
    expect(accepted([storedFact(restore)])).toEqual([true, false, false]);
  });

  test('a restore may finish a few minutes after the first backup', () => {
    const late = { kind: 'restore', clusterId: 'b', time: '2026-11-22T02:08:00.000Z' } as const;
    expect(generationsOf([first, second], [storedFact(late)])[1]!.state).toBe('active');
    expect(generationsOf([first, second], [storedFact({ ...late, time: '2026-11-22T02:11:00.000Z' })])[1]!.state).toBe('unaccepted');
  });

  test('a restore announces a cluster until a history has started with its ID', () => {
    const record = storedFact({ kind: 'restore', clusterId: 'b', time: '2026-11-22T01:30:00.000Z' });
    const observed = (backups: readonly Backup[]): unknown => pendingAnnouncementOf({ backups, facts: [record] }, 'b');
    expect(observed([first])).toBe(record);
    expect(observed([first, second])).toBeUndefined();
    expect(pendingAnnouncementOf({ backups: [first], facts: [record] }, 'c')).toBeUndefined();
    expect(pendingAnnouncementOf({ backups: [first], facts: [storedFact({ kind: 'accept', clusterId: 'b' })] }, 'b')).toBeUndefined();
    // A second restore uses the same token.
    const again = { ...record, time: '2026-11-22T04:00:00.000Z' };
    expect(pendingAnnouncementOf({ backups: [first, second], facts: [record, again] }, 'b')).toBe(again);
  });

  test.each([
    ['a restore', 'active', { kind: 'restore', restore: sampleRestore({ clusterId: 'b' }) }],
    ['a restore without a record', 'active', { kind: 'restore' }],
    ['an acceptance in advance', 'ended', { kind: 'restore', reason: 'rebuilt' }],
    ['an acceptance', 'ended', { kind: 'accept', lineage: GENERATION_TWO }],
  ] as const)('after %s of the next one, a generation is %s', (_, state, fields) => {
    const fact = storedFact({ clusterId: 'b', time: '2026-11-22T01:30:00.000Z', ...fields });
    expect(generationsOf([first, second], [fact]).map((each) => each.state)).toEqual([state, 'active']);
  });

  test('one that is accepted only with a later one has ended, even after a restore', () => {
    const restore = storedFact({ kind: 'restore', clusterId: 'b', time: '2026-11-22T02:30:00.000Z' });
    expect(generationsOf([first, second, third], [restore]).map(({ state }) => state)).toEqual(['active', 'ended', 'active']);
  });

  test('a release accepts nothing', () => {
    const generations = generationsOf([first, second], [storedFact({ kind: 'release', lineage: GENERATION_ONE })]);
    expect(generations).toMatchObject([
      { state: 'ended', isReleased: true },
      { state: 'unaccepted', isReleased: false },
    ]);
    expect(generationsOf([first, second], [storedFact({ kind: 'release', lineage: GENERATION_TWO })])[1]!.state).toBe('unaccepted');
  });
});
