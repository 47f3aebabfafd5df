import { viewOfStatuses } from '../../support/etcd/membership.ts';
import { status as Code } from '@grpc/grpc-js';
import { afterEach, describe, expect, test } from 'vitest';
import type { ProofConfig } from '../../../src/config/types.ts';
import type { ClusterAccess, MemberStatus } from '../../../src/etcd/types.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import {
  evaluateProof,
  type HashRequestOptions,
  type HashResults,
  type LocalHash,
  requestHashesByPlan,
  type Verdict,
} from '../../../src/verify/proof/verdict.ts';
import { planProof, type ProofPlan } from '../../../src/verify/proof/policy.ts';
import { refreshStatuses } from '../../../src/verify/proof/history.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { GrpcFailure, startFakeMember, type FakeMember } from '../../support/etcd/fake-member.ts';
import { encode, integer } from '../../support/etcd/protobuf.ts';

/** Tests proofs against fake members that return wrong hashes, lag, hang or reject requests, which real members do not do on demand. */
const HASH_KV = 'etcdserverpb.Maintenance/HashKV';
const CORRECT_HASH = 4_000_000_000;
const WRONG_HASH = 1_234;
const REVISION = 100n;

const members: FakeMember[] = [];
afterEach(() => Promise.all(members.splice(0).map((member) => member.close())));

interface Behavior {
  /** The hash of each response in turn. The last hash is repeated. */
  readonly hashes?: readonly number[];
  readonly compactRevision?: bigint;
  readonly hashRevision?: bigint;
  readonly revision?: bigint;
  readonly version?: string;
  readonly fails?: GrpcFailure;
  readonly hangs?: boolean;
  readonly memberId?: bigint;
}

/** Starts the followers m1, m2, … in the order in which they are queried. */
async function startFakeCluster(...behaviors: readonly Behavior[]): Promise<Subject> {
  for (const [index, behavior] of behaviors.entries()) {
    const member = await startFakeMember({
      name: `m${index + 1}`,
      memberId: BigInt(index + 1),
      revision: behavior.revision ?? REVISION,
      status: { version: behavior.version ?? '3.6.16', leader: 99n, dbSizeInUse: 1_000 },
    });
    let responseCount = 0;
    member.handlers.set(HASH_KV, (request) => {
      if (behavior.fails !== undefined) throw behavior.fails;
      if (behavior.hangs === true) return new Promise<Buffer>(() => {});
      if (integer(request, 1) > member.revision)
        throw new GrpcFailure(Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision is a future revision');
      const hash = behavior.hashes?.[Math.min(responseCount++, behavior.hashes.length - 1)] ?? CORRECT_HASH;
      if (behavior.memberId !== undefined) member.memberId = behavior.memberId;
      return encode(
        [1, member.header()],
        [2, hash],
        [3, behavior.compactRevision ?? -1n],
        [4, behavior.hashRevision ?? integer(request, 1)],
      );
    });
    members.push(member);
  }
  const access: ClusterAccess = {
    name: 'main',
    endpoints: members.map(({ endpoint }) => endpoint),
    requestTimeoutMs: 10_000,
    dialTimeoutMs: 10_000,
    streamIdleTimeoutMs: 1_000,
    discover: false,
  };
  const statuses = await Promise.all(members.map((member) => fetchStatus(access, member)));
  const options: HashRequestOptions = {
    access,
    timeoutMs: 10_000,
    context: { signal: new AbortController().signal, logger: silentLogger, progress: () => {} },
  };
  return { access, statuses, options };
}

interface Subject {
  readonly access: ClusterAccess;
  readonly statuses: readonly MemberStatus[];
  readonly options: HashRequestOptions;
}

async function fetchStatus(access: ClusterAccess, member: FakeMember): Promise<MemberStatus> {
  const client = new MemberClient(access, member.endpoint);
  try {
    return { ...(await client.status()), name: member.name };
  } finally {
    client.close();
  }
}

type Plan = Extract<ProofPlan, { kind: 'ask' }>;

function planFor({ statuses }: Subject, who: ProofConfig['members'], source?: string): Plan {
  const config = { members: who, allEveryMs: 0, maxStallMs: 1_000 };
  const plan = planProof({
    statuses,
    keyCount: 1,
    history: [],
    sinceMs: undefined,
    disagreeing: [],
    source,
    config,
    nowMs: 0,
    inWindow: false,
  });
  if (plan.kind !== 'ask') throw new Error(plan.reason);
  return plan;
}

interface ProofOptions {
  readonly who?: ProofConfig['members'];
  readonly local?: Partial<LocalHash>;
  readonly compactRevision?: bigint;
  readonly voters?: number;
  /** The member that streamed the snapshot. */
  readonly source?: string;
}

async function prove(subject: Subject, proofOptions: ProofOptions = {}): Promise<{ verdict: Verdict; asked: HashResults; plan: Plan }> {
  const plan = planFor(subject, proofOptions.who ?? 'follower', proofOptions.source);
  const queried = await requestHashesByPlan(plan, REVISION, subject.options);
  const local = { hash: async () => CORRECT_HASH, recompute: async () => CORRECT_HASH, ...proofOptions.local };
  const verdict = await evaluateProof(
    {
      revision: REVISION,
      compactRevision: proofOptions.compactRevision ?? 0n,
      voters: proofOptions.voters ?? members.length,
      allVoters: proofOptions.voters ?? members.length,
      source: proofOptions.source,
      local,
    },
    plan,
    queried,
    subject.options,
  );
  return { verdict, asked: queried, plan };
}

const hashRequestCounts = (): number[] => members.map((member) => member.count(HASH_KV));

describe('one member responds', () => {
  test('with the hash of the file: the backup is proved, and no other member is queried', async () => {
    const { verdict } = await prove(await startFakeCluster({}, {}));
    expect(verdict).toEqual({
      proof: {
        revision: '100',
        compactRevision: '-1',
        hash: CORRECT_HASH,
        members: ['m1'],
        tookMs: expect.any(Number) as number,
        bytes: 1_000,
      },
      warnings: [],
    });
    expect(hashRequestCounts()).toEqual([1, 0]);
  });

  test('with a hash that matches only the second computation over the file: two keys shared a digest, and there is no warning', async () => {
    const { verdict } = await prove(await startFakeCluster({}, {}), { local: { hash: async () => WRONG_HASH } });
    expect(verdict).toMatchObject({ proof: { members: ['m1'] }, warnings: [] });
    expect(hashRequestCounts()).toEqual([1, 0]);
  });

  test.each([
    ['a cached hash from an earlier compaction', { compactRevision: 4n }, 'returned a hash for compact revision 4'],
    ['a hash of a different revision', { hashRevision: 90n }, 'returned a hash for revision 90'],
    ['a hash after a compaction beyond the revision of the file', { compactRevision: 101n }, 'is compacted up to 101'],
  ])('with a hash that cannot be compared: %s', async (_what, behavior, reason) => {
    const { verdict } = await prove(await startFakeCluster(behavior), { compactRevision: 12n });
    expect(verdict).toMatchObject({ unproved: { code: 'revision-compacted', reason: expect.stringContaining(reason) as string } });
  });
});

describe('a member that returns no hash', () => {
  test('an unreachable follower is skipped', async () => {
    const subject = await startFakeCluster({}, {});
    await members[0]!.close();
    const { verdict, asked: queried } = await prove(subject);
    expect(verdict).toMatchObject({ proof: { members: ['m2'] }, warnings: [{ code: 'proof-member-failed' }] });
    expect(queried.failures).toMatchObject([{ code: 'unreachable' }]);
  });

  test('a member that times out is still blocked, so no other member is queried', async () => {
    const subject = await startFakeCluster({ hangs: true }, {});
    const { verdict } = await prove({ ...subject, options: { ...subject.options, timeoutMs: 300 } });
    expect(verdict).toEqual({ unproved: { code: 'timeout', reason: expect.stringContaining('within 300 ms') as string }, warnings: [] });
    expect(hashRequestCounts()).toEqual([1, 0]);
  });

  test.each([
    [Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted', 'revision-compacted'],
    [Code.UNKNOWN, 'auth: permission denied', 'permission-denied'],
    [Code.PERMISSION_DENIED, 'etcdserver: permission denied', 'permission-denied'],
  ])('a request that all members would reject is sent only once: %s %s', async (code, details, expected) => {
    const { verdict } = await prove(await startFakeCluster({ fails: new GrpcFailure(code, details) }, {}));
    expect(verdict).toMatchObject({ unproved: { code: expected }, warnings: [] });
    expect(hashRequestCounts()).toEqual([1, 0]);
  });

  test('the proof waits for a lagging follower', async () => {
    const subject = await startFakeCluster({ revision: 90n }, {});
    setTimeout(() => (members[0]!.revision = REVISION), 300);
    const { verdict } = await prove(subject);
    expect(verdict).toMatchObject({ proof: { members: ['m1'] } });
    expect(hashRequestCounts()[0]).toBeGreaterThan(1);
  });

  test('an endpoint that leads to a different member proves nothing for the expected member', async () => {
    const { verdict } = await prove(await startFakeCluster({ memberId: 77n }, {}));
    expect(verdict).toMatchObject({
      proof: { members: ['m2'] },
      warnings: [{ code: 'proof-member-failed', message: expect.stringContaining('leads to a different member') as string }],
    });
  });

  test('a member that has disappeared or changed since the first probe is not queried', async () => {
    const { access, statuses } = await startFakeCluster({}, {}, {});
    const view = viewOfStatuses(statuses);
    await members[0]!.close();
    members[1]!.memberId = 55n;
    expect((await refreshStatuses(access, view, new AbortController().signal)).map(({ name }) => name)).toEqual(['m3']);
  });
});

describe('a member with different data than the file', () => {
  const WRONG_HASH_MEMBER = { hashes: [WRONG_HASH] };

  test('the other members are queried, and the file is suspect if all of them differ', async () => {
    const { verdict } = await prove(await startFakeCluster(WRONG_HASH_MEMBER, WRONG_HASH_MEMBER, WRONG_HASH_MEMBER));
    expect(verdict).toMatchObject({
      unproved: { code: 'differs' },
      suspect: expect.stringContaining('at revision 100 the file differs from m1, m2, m3') as string,
    });
    expect(hashRequestCounts()).toEqual([1, 1, 1]);
  });

  test('the file is also suspect when the only member differs from its own snapshot', async () => {
    expect((await prove(await startFakeCluster(WRONG_HASH_MEMBER))).verdict).toMatchObject({
      unproved: { code: 'differs' },
      suspect: expect.any(String) as string,
    });
  });

  test('the result is inconclusive when no other member can be queried', async () => {
    expect((await prove(await startFakeCluster(WRONG_HASH_MEMBER), { voters: 3 })).verdict).toEqual({
      unproved: { code: 'inconclusive', reason: expect.stringContaining('no other member could be queried') as string },
      warnings: [],
    });
  });

  test('releases with known hash bugs do not make a backup suspect', async () => {
    const { verdict } = await prove(await startFakeCluster({ ...WRONG_HASH_MEMBER, version: '3.5.9' }));
    expect(verdict).toMatchObject({ unproved: { code: 'inconclusive', reason: expect.stringContaining('#15919') as string } });
    expect(verdict).not.toHaveProperty('suspect');
  });

  test('when another member agrees, the file is proved and the disagreement is confirmed', async () => {
    const { verdict } = await prove(await startFakeCluster(WRONG_HASH_MEMBER, {}, {}));
    expect(verdict).toMatchObject({
      proof: { members: ['m2', 'm3'] },
      disagreement: {
        members: ['m1'],
        reason: 'm1 has different data than m2 at revision 100',
        wrong: [{ id: '1', name: 'm1' }],
      },
    });
    expect(hashRequestCounts()).toEqual([3, 3, 1]);
  });

  test('a file with the data of a majority of the voters is valid, and a warning names the other members', async () => {
    const { verdict } = await prove(await startFakeCluster(WRONG_HASH_MEMBER, {}, {}), { source: 'm3' });
    expect(verdict).not.toHaveProperty('suspect');
    expect(verdict).toMatchObject({
      matchesMajority: true,
      warnings: [{ code: 'members-disagree', message: 'm1 had different data; this backup has the data of the majority (m3, m2)' }],
    });
    // The member that streamed the snapshot counts toward the majority without being queried.
    expect(hashRequestCounts()).toEqual([3, 3, 0]);
  });

  test('a file from the only member that differs is suspect, and that member is named', async () => {
    const { verdict } = await prove(await startFakeCluster({}, WRONG_HASH_MEMBER, WRONG_HASH_MEMBER), { source: 'm1' });
    expect(verdict).toMatchObject({
      suspect: expect.stringMatching(
        /^members disagree, and a majority has different data than this backup: m2, m3 have different data than m1/,
      ) as string,
      disagreement: { members: ['m2', 'm3'], wrong: [{ id: '1', name: 'm1' }] },
    });
  });

  test('when two voters have different data, neither is reported as wrong', async () => {
    const { verdict } = await prove(await startFakeCluster(WRONG_HASH_MEMBER, {}), { source: 'm2' });
    expect(verdict).toMatchObject({
      suspect: expect.stringContaining('no data has a majority') as string,
      disagreement: { members: ['m1'] },
    });
    expect(verdict.disagreement).not.toHaveProperty('wrong');
  });

  test.each([
    ['the difference was transient', { hashes: [WRONG_HASH, CORRECT_HASH] }, 'have the same data at revision 100'],
    ['the release has a known hash bug', { hashes: [WRONG_HASH], version: '3.4.33' }, '#18274'],
    ['the members are compacted between the responses', { hashes: [WRONG_HASH], compactRevision: 7n }, 'before and after a compaction'],
  ])('no disagreement is reported when %s', async (_what, behavior, reason) => {
    const { verdict } = await prove(await startFakeCluster(behavior, {}));
    expect(verdict).toMatchObject({
      proof: { members: ['m2'] },
      warnings: [{ code: 'members-differ-unclear', message: expect.stringContaining(reason) as string }],
    });
    expect(verdict).not.toHaveProperty('suspect');
    expect(verdict).not.toHaveProperty('disagreement');
  });
});
