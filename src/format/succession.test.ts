import { describe, expect, test } from 'vitest';
import { sampleSuccession } from '../../test/support/backups/successions.ts';
import {
  decodeSuccessions,
  encodeSuccessions,
  isKnownTo,
  mergeSuccessions,
  successionsAround,
  supersededBy,
  validateSuccession,
  winnerOf,
  withChoice,
} from './succession.ts';

const ab = sampleSuccession();
const bc = sampleSuccession({ id: '20261123T110000000Z-bbbbbb', predecessor: 'b', successor: 'c' });
const ac = sampleSuccession({ id: '20261123T110000000Z-cccccc', successor: 'c' });

describe('a succession record', () => {
  test('survives the key in etcd, where other values and newer schemas count as nothing', () => {
    expect(decodeSuccessions(Buffer.from(encodeSuccessions([ab, bc])))).toEqual([ab, bc]);
    expect(decodeSuccessions(Buffer.from(JSON.stringify([{ schema: 2 }, ab])))).toEqual([ab]);
    for (const value of ['', 'x', '{}', '[1]']) expect(decodeSuccessions(Buffer.from(value))).toEqual([]);
  });

  test('must name two different clusters', () => {
    expect(() => validateSuccession({ ...ab, successor: 'a' })).toThrow(/successor is "a"/);
  });

  test('supersedes its predecessor, through every later recovery', () => {
    expect(['a', 'b', 'c', 'f'].map((id) => supersededBy([ab, bc], id))).toEqual(['c', 'c', undefined, undefined]);
  });

  test('supersedes its successor once it is withdrawn, and a later recovery supersedes both', () => {
    const undone = mergeSuccessions([withChoice(ab, 'b', new Date(0)), { ...ab, withdrawn: true }, ab]);
    expect(['a', 'b'].map((id) => supersededBy(undone, id))).toEqual([undefined, 'a']);
    expect(['a', 'b', 'c'].map((id) => supersededBy([...undone, ac], id))).toEqual(['c', 'c', undefined]);
  });

  test('supersedes nothing while it is contested', () => {
    const records = mergeSuccessions([ab, { ...ab, contested: true }]);
    expect(['a', 'b'].map((id) => supersededBy(records, id))).toEqual([undefined, undefined]);
  });

  test('follows the last choice, even if that was made by a clock that is behind', () => {
    const first = withChoice({ ...ab, contested: true }, 'b', new Date('2030-01-01'));
    const second = withChoice(first, 'a', new Date('2020-01-01'));
    expect(mergeSuccessions([first, second]).map(winnerOf)).toEqual(['a']);
    expect(mergeSuccessions([second, first]).map(winnerOf)).toEqual(['a']);
    expect([isKnownTo([first], second), isKnownTo([second], first), isKnownTo([bc], ab)]).toEqual([false, true, false]);
  });

  test('does not count in a clone that inherited it', () => {
    expect(successionsAround([ab, bc], 'f')).toEqual([]);
    expect(successionsAround([ab, bc], 'c')).toEqual([ab, bc]);
  });
});
