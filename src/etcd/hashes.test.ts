import { describe, expect, test } from 'vitest';
import { seen } from '../../test/support/membership.ts';
import { type HashedMember, judgeHashes } from './hashes.ts';

describe('member hashes', () => {
  const answer = (member: string, hash: number, compactRevision = 5n): HashedMember => ({
    id: BigInt(member.slice(1)),
    member,
    hash,
    compactRevision,
    tookMs: 1,
    error: undefined,
  });
  const silent = (code: 'timeout' | 'revision-compacted' | 'changed-meanwhile'): HashedMember => ({
    id: 3n,
    member: 'm3',
    error: { code, message: 'no response' },
  });

  test('are reported as agreeing or differing', () => {
    expect(judgeHashes(9n, [answer('m1', 7), answer('m2', 7)], [])).toEqual({
      verdict: 'agree',
      message: 'all 2 voters have the same data at revision 9',
      again: false,
    });
    expect(judgeHashes(9n, [answer('m1', 7), answer('m2', 255)], [seen(1n)])).toEqual({
      verdict: 'differ',
      message: 'members have different data at revision 9: m1 7, m2 ff',
      again: false,
    });
  });

  test('are compared again after a compaction between two responses', () => {
    expect(judgeHashes(9n, [answer('m1', 7), answer('m2', 8, 6n)], [])).toMatchObject({ verdict: 'unclear', again: true });
    expect(judgeHashes(9n, [answer('m1', 7), silent('revision-compacted')], [])).toMatchObject({ verdict: 'unclear', again: true });
    expect(judgeHashes(9n, [answer('m1', 7), silent('timeout')], [])).toMatchObject({
      verdict: 'unclear',
      again: false,
      message: 'not every member returned a hash for revision 9: m3: no response',
    });
    expect(judgeHashes(9n, [answer('m1', 7), answer('m2', 8), silent('timeout')], [])).toMatchObject({ verdict: 'differ' });
  });

  test('are compared again if two differ and a write arrived before the third member responded', () => {
    const two = [answer('m1', 7), answer('m2', 8)];
    expect(judgeHashes(9n, [...two, silent('changed-meanwhile')], [])).toMatchObject({ verdict: 'differ', again: true });
    expect(judgeHashes(9n, [...two, silent('timeout')], [])).toMatchObject({ verdict: 'differ', again: false });
  });

  test('prove nothing in releases with a hashing bug (etcd #18274)', () => {
    const voters = [seen(1n, { version: '3.5.15' }), seen(2n)];
    expect(judgeHashes(9n, [answer('m1', 7), answer('m2', 8)], voters)).toMatchObject({
      verdict: 'unclear',
      message: expect.stringContaining('#18274'),
    });
  });
});
