import { describe, expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import type { HashComparison } from './hash-comparison.ts';
import { evaluateMemberData, type DataEvidence } from './data-verdict.ts';

const members = [memberView(1n), memberView(2n), memberView(3n)];
const view = clusterViewOf(members);
const withAlarm = (memberId: bigint): DataEvidence['view'] => clusterViewOf(members, { alarms: [{ type: 'CORRUPT', memberId }] });
const REASON = 'm1 has other data than m3 at revisions 5 and 7';

/** Undefined means that the member returns no hash. */
function hashes(verdict: HashComparison['verdict'], ...values: (number | undefined)[]): HashComparison {
  const hashed = values.map((hash, index) => ({
    id: BigInt(index + 1),
    member: `m${index + 1}`,
    error: hash === undefined ? ({ code: 'timeout', message: 'no response' } as const) : undefined,
    ...(hash === undefined ? {} : { hash, compactRevision: 5n }),
  }));
  return { verdict, revision: 9n, members: hashed, message: `${verdict} at revision 9` };
}

const verdict = (known: DataEvidence) => {
  const { kind, wrong } = evaluateMemberData(known);
  return [kind, ...wrong.map(({ name }) => name)];
};

describe('the member with wrong data', () => {
  test('is the one whose hash differs from the majority of voters', () => {
    expect(verdict({ view, hashes: hashes('differ', 8, 7, 7) })).toEqual(['named', 'm1']);
    expect(verdict({ view, hashes: hashes('differ', 8, 7, 9) })).toEqual(['unknown']);
    expect(verdict({ view, hashes: hashes('differ', 8, 7, undefined) })).toEqual(['unknown']);
  });

  test('is determined by the hashes, even if an alarm names a different member', () => {
    expect(verdict({ view: withAlarm(2n), hashes: hashes('differ', 8, 7, 7) })).toEqual(['named', 'm1']);
    expect(verdict({ view: withAlarm(2n) })).toEqual(['unknown']);
    expect(evaluateMemberData({ view: withAlarm(2n) }).evidence).toEqual(['CORRUPT is active for m2']);
    expect(evaluateMemberData({ view: withAlarm(0n) }).evidence).toEqual(['CORRUPT is active without a member ID']);
  });

  test('is taken from the last compared backup, until the member is replaced or the members agree', () => {
    const recorded = { members: ['m1'], reason: REASON, wrong: [{ id: '1', name: 'm1' }] };
    expect(verdict({ view, recorded })).toEqual(['named', 'm1']);
    expect(evaluateMemberData({ view, recorded }).evidence).toEqual([REASON]);
    expect(verdict({ view, recorded, hashes: hashes('agree', 7, 7, 7) })).toEqual(['equal']);
    const replaced = clusterViewOf([memberView(9n, { name: 'm1' }), ...members.slice(1)]);
    expect(verdict({ view: replaced, recorded })).toEqual(['equal']);
    // A record may have only the name, which the new member has too.
    expect(verdict({ view, recorded: { ...recorded, wrong: [{ name: 'm1' }] } })).toEqual(['unknown']);
    expect(verdict({ view, recorded: { members: ['m1'], reason: REASON } })).toEqual(['unknown']);
  });

  test('is found by the key comparison if two members are damaged at different keys', () => {
    const parts = { wrong: [1n, 2n], evidence: ['m1 has different data than the majority, first at key "/a"'] };
    expect(verdict({ view, hashes: { ...hashes('differ', 8, 9, 7), parts } })).toEqual(['named', 'm1', 'm2']);
    expect(evaluateMemberData({ view, hashes: { ...hashes('differ', 8, 9, 7), parts } }).evidence[0]).toBe(parts.evidence[0]);
  });

  test('is not named from the hashes of releases with a hashing bug, unless an alarm confirms them', () => {
    expect(verdict({ view, hashes: hashes('unclear', 8, 7, 7) })).toEqual(['equal']);
    expect(verdict({ view: withAlarm(0n), hashes: hashes('unclear', 8, 7, 7) })).toEqual(['named', 'm1']);
  });

  test('does not exist without any evidence', () => {
    expect(evaluateMemberData({ view })).toEqual({ kind: 'equal', wrong: [], evidence: [] });
  });
});
