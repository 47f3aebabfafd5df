import { describe, expect, test } from 'vitest';
import type { MemberStatus } from '../../etcd/types.ts';
import { predictHashStallMs } from '../../etcd/hashkv/member-hash.ts';
import { observedSlowdown, planProof, type PastProof, type ProofPlanInput } from './policy.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const NOW = 1_000 * DAY;
const GB = 1e9;

function member(name: string, changes: Partial<MemberStatus> = {}): MemberStatus {
  return {
    endpoint: `http://${name}:2379`,
    clusterId: 1n,
    memberId: BigInt(name.charCodeAt(1)),
    name,
    role: 'follower',
    leader: 1n,
    version: '3.6.16',
    storageVersion: '3.6.0',
    dbSize: GB,
    dbSizeInUse: GB,
    dbSizeQuota: undefined,
    raftIndex: 10n,
    raftAppliedIndex: 10n,
    raftTerm: 2n,
    revision: 100n,
    alarms: [],
    ...changes,
  };
}

const leader = member('m1', { role: 'leader' });
const three = [leader, member('m2'), member('m3')];

/** How long a typical member takes to hash 1 GB with few keys. */
const GB_MS = predictHashStallMs(GB, 0);

function proved(hoursAgo: number, members: readonly string[], took?: { tookMs: number; bytes: number; keyCount?: number }): PastProof {
  return { timeMs: NOW - hoursAgo * HOUR, members, tookMs: took?.tookMs, bytes: took?.bytes, keyCount: took?.keyCount ?? 0 };
}

function plan(changes: Partial<ProofPlanInput> = {}): { order: string[]; due: string[]; predictedMs: number } {
  const made = planProof({
    statuses: three,
    keyCount: 0,
    history: [],
    sinceMs: undefined,
    disagreeing: [],
    config: { members: 'follower', allEveryMs: DAY, maxStallMs: 2_000 },
    nowMs: NOW,
    inWindow: false,
    ...changes,
  });
  if (made.kind === 'refused') throw new Error(made.code);
  return { order: made.order.map(({ label }) => label), due: [...made.due], predictedMs: made.predictedMs };
}

describe('the members to query', () => {
  test('the source of the snapshot comes last, because it would only confirm its own data', () => {
    expect(plan({ source: 'm2' }).order).toEqual(['m3', 'm1', 'm2']);
    expect(plan({ source: 'm1' }).order).toEqual(['m2', 'm3', 'm1']);
  });

  test('a follower comes first, and the leader only if no other member responds', () => {
    expect(plan()).toEqual({ order: ['m2', 'm3', 'm1'], due: [], predictedMs: GB_MS });
  });

  test('the follower that was queried longest ago, or never, comes first', () => {
    const history = [proved(3, ['m2']), proved(2, ['m3'])];
    expect(plan({ history, sinceMs: NOW - 3 * HOUR }).order).toEqual(['m2', 'm3', 'm1']);
    expect(plan({ history: [proved(2, ['m2'])], sinceMs: NOW - 2 * HOUR }).order).toEqual(['m3', 'm2', 'm1']);
  });

  test('every member that was not queried for a day is due, the leader last', () => {
    const history = [proved(30, ['m3']), proved(25, ['m2']), proved(1, ['m3'])];
    expect(plan({ history, sinceMs: NOW - 30 * HOUR })).toMatchObject({ order: ['m2', 'm3', 'm1'], due: ['m2', 'm1'] });
    expect(plan({ history, sinceMs: NOW - 30 * HOUR, config: { members: 'follower', allEveryMs: 0, maxStallMs: 2_000 } }).due).toEqual([]);
  });

  test('on the first backup no member is due, and a day later every member is', () => {
    expect(plan({ sinceMs: undefined }).due).toEqual([]);
    expect(plan({ sinceMs: NOW - DAY + 1 }).due).toEqual([]);
    expect(plan({ sinceMs: NOW - DAY }).due).toEqual(['m2', 'm3', 'm1']);
  });

  test('all members are queried if configured, and members that disagreed are queried until they agree', () => {
    expect(plan({ config: { members: 'all', allEveryMs: 0, maxStallMs: 2_000 } }).due).toEqual(['m2', 'm3', 'm1']);
    expect(plan({ disagreeing: ['m1'] })).toMatchObject({ order: ['m2', 'm3', 'm1'], due: ['m1'] });
  });

  test('a member with a CORRUPT alarm comes after the others', () => {
    const statuses = [leader, member('m2', { alarms: [{ type: 'CORRUPT', memberId: BigInt('m2'.charCodeAt(1)) }] }), member('m3')];
    expect(plan({ statuses }).order).toEqual(['m3', 'm2', 'm1']);
  });

  test('learners are never queried, a single member is, and a member without a name is labeled with its ID', () => {
    expect(plan({ statuses: [leader, member('m2', { role: 'learner' })] }).order).toEqual(['m1']);
    expect(plan({ statuses: [member('m1', { role: 'leader', name: '', memberId: 255n })] }).order).toEqual(['ff']);
    expect(() => plan({ statuses: [member('m2', { role: 'learner' })] })).toThrow('no-voter');
  });
});

describe('the predicted write stall', () => {
  test('depends on the bytes in use, the number of keys, and the speed of earlier responses', () => {
    expect(plan({ keyCount: 1_000_000 }).predictedMs).toBe(Math.round(predictHashStallMs(GB, 1_000_000)));
    expect(plan({ history: [proved(1, ['m3'], { tookMs: 3 * GB_MS, bytes: GB })] }).predictedMs).toBe(3 * GB_MS);
  });

  test('is long for a million small keys, and then no member is queried', () => {
    const statuses = three.map((status) => ({ ...status, dbSizeInUse: 90e6 }));
    const config = { members: 'follower', allEveryMs: DAY, maxStallMs: 500 } as const;
    expect(plan({ statuses, config }).order).toEqual(['m2', 'm3', 'm1']);
    expect(() => plan({ statuses, config, keyCount: 1_000_000 })).toThrow('stall-too-long');
  });

  test('is the longest of all members to query', () => {
    const statuses = [leader, member('m2'), member('m3', { dbSizeInUse: 3 * GB })];
    expect(plan({ statuses }).predictedMs).toBe(GB_MS);
    expect(plan({ statuses, disagreeing: ['m3'] }).predictedMs).toBe(3 * GB_MS);
  });

  test('prevents a proof above the limit, unless the window is open', () => {
    const statuses = three.map((status) => ({ ...status, dbSizeInUse: 20 * GB }));
    expect(() => plan({ statuses })).toThrow('stall-too-long');
    expect(plan({ statuses, inWindow: true })).toMatchObject({ order: ['m2', 'm3', 'm1'], predictedMs: 20 * GB_MS });
    const refused = planProof({
      statuses,
      keyCount: 0,
      history: [],
      sinceMs: undefined,
      disagreeing: [],
      config: { members: 'follower', allEveryMs: DAY, maxStallMs: 2_000 },
      nowMs: NOW,
      inWindow: false,
    });
    expect(refused).toMatchObject({
      kind: 'refused',
      predictedMs: 20 * GB_MS,
      reason: expect.stringContaining('proof.maxStall') as string,
    });
  });

  test('excludes an individual member that would stall too long', () => {
    expect(plan({ statuses: [leader, member('m2', { dbSizeInUse: 20 * GB }), member('m3')] }).order).toEqual(['m3', 'm1']);
  });

  test('prevents a proof only after two slow responses, because the first may come from a cold disk', () => {
    const slow = (hoursAgo: number): PastProof => proved(hoursAgo, ['m3'], { tookMs: 16 * GB_MS, bytes: GB });
    const quick = (hoursAgo: number): PastProof => proved(hoursAgo, ['m3'], { tookMs: GB_MS, bytes: GB });
    expect(plan({ history: [slow(1)] })).toMatchObject({ order: ['m2', 'm3', 'm1'], predictedMs: 16 * GB_MS });
    expect(plan({ history: [slow(2), quick(1)] }).order).toHaveLength(3);
    expect(() => plan({ history: [slow(2), slow(1)] })).toThrow('stall-too-long');
    expect(() => plan({ history: [slow(3), quick(2), slow(1), slow(0)] })).toThrow('stall-too-long');
  });

  test('ignores a single slow response, and samples that are small or old', () => {
    const samples = [1, 1, 30, 1, 1].map((factor, index) => proved(5 - index, ['m2'], { tookMs: GB_MS * factor, bytes: GB }));
    expect(observedSlowdown(samples, NOW)).toBe(1);
    expect(observedSlowdown([proved(1, ['m2'], { tookMs: 10_000, bytes: 1_000 })], NOW)).toBe(1);
    expect(observedSlowdown([proved(8 * 24, ['m2'], { tookMs: 10_000, bytes: GB })], NOW)).toBe(1);
    const twoSamples = [proved(2, ['m2'], { tookMs: GB_MS, bytes: GB }), proved(1, ['m2'], { tookMs: 2 * GB_MS, bytes: GB })];
    expect(observedSlowdown(twoSamples, NOW)).toBe(2);
  });

  test('is learned equally from few large and many small keys', () => {
    const large = proved(2, ['m2'], { tookMs: 3 * predictHashStallMs(GB, 1_000), bytes: GB, keyCount: 1_000 });
    const small = proved(1, ['m2'], { tookMs: 3 * predictHashStallMs(90e6, 1_000_000), bytes: 90e6, keyCount: 1_000_000 });
    expect(observedSlowdown([large], NOW)).toBeCloseTo(3);
    expect(observedSlowdown([small], NOW)).toBeCloseTo(3);
  });
});
