import { expect, test } from 'vitest';
import { accountOf, lossLines, unreadable } from './account.ts';
import { compareDigests, evidenceOf, openGenerationsOf } from './evidence.ts';
import type { History, OtherHistory } from './types.ts';

const KEPT: History = { kind: 'disk', name: '/data', revision: '10' };
const OTHER: OtherHistory = { kind: 'member', name: 'n2', revision: '10', evidence: { kind: 'same' } };
const UNCOMPARED = { evidence: { kind: 'none', reason: 'it is compacted' } } as const;

test.each<[string, string, Partial<OtherHistory>, Partial<History>?]>([
  ['is equal', 'none', {}],
  ['is behind', 'none', { revision: '9' }],
  ['is ahead', 'lost', { revision: '11' }],
  ['is ahead by one beyond 2^53', 'lost', { revision: '9007199254740993' }, { revision: '9007199254740992' }],
  ['is behind, but was not compared', 'unknown', { ...UNCOMPARED, revision: '9' }],
  ['is ahead, and was not compared', 'lost', { ...UNCOMPARED, revision: '11' }],
  ['is behind, with other writes', 'lost', { revision: '5', evidence: { kind: 'differs', reason: '' } }],
  ['never had a write', 'none', { ...UNCOMPARED, revision: '1' }],
  ['has all its writes in the raft log', 'unknown', { ...UNCOMPARED, revision: '1', unapplied: 3 }],
  ['cannot be read', 'unknown', { revision: undefined }],
  ['is equal, but accepts writes', 'unknown', { isWritable: true }],
  ['is equal, but has a damaged raft log', 'unknown', { flaw: 'its log is damaged' }],
  ['has entries that may go further', 'unknown', { revision: '9', unapplied: 2 }],
  ['has entries that the kept raft log has too', 'none', { unapplied: 2, raftIndex: '20' }, { raftIndex: '20' }],
  ['has applied the kept raft log', 'none', { revision: '12', raftIndex: '20' }, { unapplied: 3, raftIndex: '20' }],
  ['has applied more than the kept raft log', 'unknown', { revision: '12', raftIndex: '21' }, { unapplied: 3, raftIndex: '20' }],
  ['was written to after a fork', 'lost', { revision: '6', evidence: { kind: 'forked', after: '5' } }],
  ['was not written to after a fork', 'none', { revision: '50', evidence: { kind: 'forked', after: '50' } }],
  ['is known to be contained', 'none', { revision: '50', evidence: { kind: 'contained' } }],
  ['meets data of unknown revision', 'unknown', {}, { revision: undefined }],
])('a history that %s gives the verdict %s', (_, verdict, other, kept) => {
  expect(accountOf({ ...KEPT, ...kept }, [{ ...OTHER, ...other }]).verdict).toBe(verdict);
});

test('certain losses come first, with their revisions and where they remain', () => {
  const others = [unreadable('member', 'n3', 'it does not respond'), { ...OTHER, revision: '14' }];
  expect(lossLines(accountOf(KEPT, others))).toEqual([
    'the writes of revisions 11 to 14 in n2. They remain in the data of that member',
    'unknown whether n3 has other writes, because it does not respond',
  ]);
  expect(lossLines(accountOf(KEPT, [OTHER]))).toEqual(['no write']);
});

test('only the end of the shorter history shows that two have not parted', () => {
  const digests = (text: string) => new Map(text.split(' ').map((digest, index) => [BigInt(index + 2), digest.split('+')]));
  expect(evidenceOf(compareDigests(digests('a b'), digests('a b c'), 3n)).kind).toBe('same');
  expect(evidenceOf(compareDigests(digests('a b'), digests('x b'), 3n)).kind).toBe('differs');
  expect(evidenceOf(compareDigests(digests('a b+c'), digests('a b+x'), 3n)).kind).toBe('differs');
  expect(evidenceOf(compareDigests(digests('a b+c'), digests('a b'), 3n)).kind).toBe('same');
  expect(evidenceOf(compareDigests(digests('a b'), digests('a'), 3n)).kind).toBe('none');
});

test('the last accepted generation counts until a later one is accepted', () => {
  const generations = [true, true, false, false].map((accepted, index) => ({ accepted, index }));
  expect(openGenerationsOf(generations).map(({ index }) => index)).toEqual([1, 2, 3]);
});
