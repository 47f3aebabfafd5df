import { describe, expect, test } from 'vitest';
import { memberView } from '../../../test/support/etcd/membership.ts';
import { type HashedMember, evaluateHashes } from './hash-comparison.ts';

describe('member hashes', () => {
  const hashed = (member: string, hash: number, compactRevision = 5n): HashedMember => ({
    id: BigInt(member.slice(1)),
    member,
    hash,
    compactRevision,
    tookMs: 1,
    error: undefined,
  });
  const failed = (code: 'timeout' | 'revision-compacted' | 'changed-meanwhile'): HashedMember => ({
    id: 3n,
    member: 'm3',
    error: { code, message: 'no response' },
  });

  test('are reported as agreeing or differing', () => {
    expect(evaluateHashes(9n, [hashed('m1', 7), hashed('m2', 7)], [])).toEqual({
      verdict: 'agree',
      message: 'all 2 voters have the same data at revision 9',
      again: false,
    });
    expect(evaluateHashes(9n, [hashed('m1', 7), hashed('m2', 255)], [memberView(1n)])).toEqual({
      verdict: 'differ',
      message: 'members have different data at revision 9: m1 7, m2 ff',
      again: false,
    });
  });

  test('are compared again after a compaction between two responses', () => {
    expect(evaluateHashes(9n, [hashed('m1', 7), hashed('m2', 8, 6n)], [])).toMatchObject({ verdict: 'unclear', again: true });
    expect(evaluateHashes(9n, [hashed('m1', 7), failed('revision-compacted')], [])).toMatchObject({ verdict: 'unclear', again: true });
    expect(evaluateHashes(9n, [hashed('m1', 7), failed('timeout')], [])).toMatchObject({
      verdict: 'unclear',
      again: false,
      message: 'not every member returned a hash for revision 9: m3: no response',
    });
    expect(evaluateHashes(9n, [hashed('m1', 7), hashed('m2', 8), failed('timeout')], [])).toMatchObject({ verdict: 'differ' });
  });

  test('are compared again if two differ and a write arrived before the third member responded', () => {
    const two = [hashed('m1', 7), hashed('m2', 8)];
    expect(evaluateHashes(9n, [...two, failed('changed-meanwhile')], [])).toMatchObject({ verdict: 'differ', again: true });
    expect(evaluateHashes(9n, [...two, failed('timeout')], [])).toMatchObject({ verdict: 'differ', again: false });
  });

  test('prove nothing in releases with a hashing bug (etcd #18274)', () => {
    const voters = [memberView(1n, { version: '3.5.15' }), memberView(2n)];
    expect(evaluateHashes(9n, [hashed('m1', 7), hashed('m2', 8)], voters)).toMatchObject({
      verdict: 'unclear',
      message: expect.stringContaining('#18274'),
    });
  });
});
