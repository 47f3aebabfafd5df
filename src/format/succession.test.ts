import { describe, expect, test } from 'vitest';
import { sampleSuccession } from '../../test/support/backups/successions.ts';
import { decodeSuccessions, encodeSuccessions, isKnownTo, mergeSuccessions, validateSuccession, withChoice } from './succession.ts';

const ab = sampleSuccession();
const bc = sampleSuccession({ id: '20261123T110000000Z-bbbbbb', predecessor: 'b', successor: 'c' });

describe('a succession record', () => {
  test('survives the key in etcd, where other values and newer schemas count as nothing', () => {
    expect(decodeSuccessions(Buffer.from(encodeSuccessions([ab, bc])))).toEqual([ab, bc]);
    expect(decodeSuccessions(Buffer.from(JSON.stringify([{ schema: 2 }, ab])))).toEqual([ab]);
    for (const value of ['', 'x', '{}', '[1]']) expect(decodeSuccessions(Buffer.from(value))).toEqual([]);
  });

  test('must name two different clusters', () => {
    expect(() => validateSuccession({ ...ab, successor: 'a' })).toThrow(/successor is "a"/);
  });

  test('follows the last choice, even if that was made by a clock that is behind', () => {
    const first = withChoice({ ...ab, contested: true }, 'b', new Date('2030-01-01'));
    const second = withChoice(first, 'a', new Date('2020-01-01'));
    expect(mergeSuccessions([first, second]).map(({ choice }) => choice?.clusterId)).toEqual(['a']);
    expect(mergeSuccessions([second, first]).map(({ choice }) => choice?.clusterId)).toEqual(['a']);
    expect([isKnownTo([first], second), isKnownTo([second], first), isKnownTo([bc], ab)]).toEqual([false, true, false]);
  });
});
