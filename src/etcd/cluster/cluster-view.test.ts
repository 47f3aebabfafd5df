import { describe, expect, test } from 'vitest';
import type { ClusterView, Member, MemberStatus } from '../types.ts';
import { detectDivergence } from './divergence-probe.ts';
import { lastingDivergence, namesIn } from './cluster-view.ts';

type Reading = readonly [revision: number, applied: number, changes?: Partial<MemberStatus>];

function statusOf(index: number, [revision, applied, changes]: Reading): MemberStatus {
  const ids = { endpoint: String(index), name: `m${index + 1}`, memberId: BigInt(index + 1), clusterId: 7n };
  const raft = { leader: 1n, raftTerm: 2n, raftIndex: BigInt(applied), raftAppliedIndex: BigInt(applied) };
  return { ...ids, ...raft, role: 'follower', revision: BigInt(revision), ...changes } as MemberStatus;
}

function viewOf(...readings: readonly (Reading | undefined)[]): ClusterView {
  const members = readings.map((reading, index) => ({ id: BigInt(index + 1), status: reading && statusOf(index, reading) }) as Member);
  return { members, voters: members.length, listed: 'quorum' } as Partial<ClusterView> as ClusterView;
}

/** @param later the readings from the third call to each member on */
function detect(first: readonly Reading[], later = first): ReturnType<typeof detectDivergence> {
  const calls = first.map(() => 0);
  return detectDivergence(viewOf(...first), (endpoint) => {
    const index = Number(endpoint);
    return Promise.resolve(statusOf(index, (calls[index]!++ < 2 ? first : later)[index]!));
  });
}

const AHEAD: Reading = [1057, 2000];
const BEHIND: Reading = [567, 2000];

describe.concurrent('detectDivergence', () => {
  test('groups the members into sides, the majority first', async () => {
    const sides = await detect([AHEAD, BEHIND, BEHIND]);
    expect(sides?.map((side) => [namesIn(side), side.isMajority])).toEqual([
      [['m2', 'm3'], true],
      [['m1'], false],
    ]);
  });

  test('finds a gap on a busy cluster if the unapplied entries cannot explain it', async () => {
    expect(await detect([AHEAD, [1046, 1990]])).toHaveLength(2);
    expect(await detect([AHEAD, [1047, 1990]])).toBeUndefined();
  });

  test('waits for a member that misses the first samples', async () => {
    const readings = [AHEAD, AHEAD, BEHIND];
    let missed = 0;
    const sides = await detectDivergence(viewOf(...readings), (endpoint) => {
      const index = Number(endpoint);
      return Promise.resolve(index === 1 && missed++ < 2 ? undefined : statusOf(index, readings[index]!));
    });
    expect(sides?.map((side) => namesIn(side))).toEqual([['m1', 'm2'], ['m3']]);
  });

  test('does not believe a single sample', async () => {
    expect(await detect([AHEAD, BEHIND], [AHEAD, AHEAD])).toBeUndefined();
  });

  test.each<[string, Partial<MemberStatus>]>([
    ['has no leader', { leader: 0n }],
    ['follows another leader', { leader: 9n }],
    ['is installing a snapshot', { raftIndex: 9000n }],
    ['is behind a load balancer', { balanced: true }],
  ])('ignores a member that %s', async (_, changes) => {
    expect(await detect([AHEAD, AHEAD, [567, 2000, changes]])).toBeUndefined();
  });
});

test('a divergence lasts while a side is unseen, and ends when it has left or has caught up', async () => {
  const earlier = await detect([AHEAD, AHEAD, BEHIND]);
  expect(lastingDivergence(earlier, viewOf(AHEAD, AHEAD, undefined))).toHaveLength(2);
  expect(lastingDivergence(earlier, viewOf(AHEAD, AHEAD))).toBeUndefined();
  expect(lastingDivergence(earlier, viewOf(AHEAD, AHEAD, AHEAD))).toBeUndefined();
});
