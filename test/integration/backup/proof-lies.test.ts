import { viewOfStatuses } from '../../support/membership.ts';
import { status as Code } from '@grpc/grpc-js';
import { afterEach, describe, expect, test } from 'vitest';
import type { ProofConfig } from '../../../src/config/types.ts';
import type { ClusterAccess, MemberStatus } from '../../../src/etcd/types.ts';
import { MemberClient } from '../../../src/etcd/member.ts';
import { askByPlan, type Asked, type AskOptions } from '../../../src/verify/proof/ask.ts';
import { planProof, type ProofPlan } from '../../../src/verify/proof/policy.ts';
import { freshStatuses } from '../../../src/verify/proof/plan-now.ts';
import { judge, type LocalHash, type Verdict } from '../../../src/verify/proof/verdict.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { GrpcFailure, startFakeMember, type FakeMember } from '../../support/fake-member.ts';
import { encode, integer } from '../../support/wire.ts';

/** Tests proofs against fake members that return wrong hashes, lag, hang or reject requests, which real members do not do on demand. */
const HASH_KV = 'etcdserverpb.Maintenance/HashKV';
const RIGHT = 4_000_000_000;
const WRONG = 1_234;
const REVISION = 100n;

const members: FakeMember[] = [];
afterEach(() => Promise.all(members.splice(0).map((member) => member.close())));

interface Manner {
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
async function cluster(...manners: readonly Manner[]): Promise<Subject> {
  for (const [index, manner] of manners.entries()) {
    const member = await startFakeMember({
      name: `m${index + 1}`,
      memberId: BigInt(index + 1),
      revision: manner.revision ?? REVISION,
      status: { version: manner.version ?? '3.6.16', leader: 99n, dbSizeInUse: 1_000 },
    });
    let answers = 0;
    member.answers.set(HASH_KV, (request) => {
      if (manner.fails !== undefined) throw manner.fails;
      if (manner.hangs === true) return new Promise<Buffer>(() => {});
      if (integer(request, 1) > member.revision)
        throw new GrpcFailure(Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision is a future revision');
      const hash = manner.hashes?.[Math.min(answers++, manner.hashes.length - 1)] ?? RIGHT;
      if (manner.memberId !== undefined) member.memberId = manner.memberId;
      return encode([1, member.header()], [2, hash], [3, manner.compactRevision ?? -1n], [4, manner.hashRevision ?? integer(request, 1)]);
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
  const statuses = await Promise.all(members.map((member) => statusOf(access, member)));
  const options: AskOptions = {
    access,
    timeoutMs: 10_000,
    context: { signal: new AbortController().signal, logger: silentLogger, progress: () => {} },
  };
  return { access, statuses, options };
}

interface Subject {
  readonly access: ClusterAccess;
  readonly statuses: readonly MemberStatus[];
  readonly options: AskOptions;
}

async function statusOf(access: ClusterAccess, member: FakeMember): Promise<MemberStatus> {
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
    doubted: [],
    source,
    config,
    nowMs: 0,
    inWindow: false,
  });
  if (plan.kind !== 'ask') throw new Error(plan.reason);
  return plan;
}

interface Question {
  readonly who?: ProofConfig['members'];
  readonly local?: Partial<LocalHash>;
  readonly compactRevision?: bigint;
  readonly voters?: number;
  /** The member that streamed the snapshot. */
  readonly source?: string;
}

async function prove(subject: Subject, question: Question = {}): Promise<{ verdict: Verdict; asked: Asked; plan: Plan }> {
  const plan = planFor(subject, question.who ?? 'follower', question.source);
  const asked = await askByPlan(plan, REVISION, subject.options);
  const local = { hash: async () => RIGHT, again: async () => RIGHT, ...question.local };
  const verdict = await judge(
    {
      revision: REVISION,
      compactRevision: question.compactRevision ?? 0n,
      voters: question.voters ?? members.length,
      allVoters: question.voters ?? members.length,
      source: question.source,
      local,
    },
    plan,
    asked,
    subject.options,
  );
  return { verdict, asked, plan };
}

const asks = (): number[] => members.map((member) => member.count(HASH_KV));

describe('one member responds', () => {
  test('with the hash of the file: the backup is proved, and no other member is queried', async () => {
    const { verdict } = await prove(await cluster({}, {}));
    expect(verdict).toEqual({
      proof: {
        revision: '100',
        compactRevision: '-1',
        hash: RIGHT,
        members: ['m1'],
        tookMs: expect.any(Number) as number,
        bytes: 1_000,
      },
      warnings: [],
    });
    expect(asks()).toEqual([1, 0]);
  });

  test('with a hash that matches only the second computation over the file: two keys shared a digest, and there is no warning', async () => {
    const { verdict } = await prove(await cluster({}, {}), { local: { hash: async () => WRONG } });
    expect(verdict).toMatchObject({ proof: { members: ['m1'] }, warnings: [] });
    expect(asks()).toEqual([1, 0]);
  });

  test.each([
    ['a cached hash from an earlier compaction', { compactRevision: 4n }, 'returned a hash for compact revision 4'],
    ['a hash of a different revision', { hashRevision: 90n }, 'returned a hash for revision 90'],
    ['a hash after a compaction beyond the revision of the file', { compactRevision: 101n }, 'is compacted up to 101'],
  ])('with a hash that cannot be compared: %s', async (_what, manner, reason) => {
    const { verdict } = await prove(await cluster(manner), { compactRevision: 12n });
    expect(verdict).toMatchObject({ unproved: { code: 'revision-compacted', reason: expect.stringContaining(reason) as string } });
  });
});

describe('a member that returns no hash', () => {
  test('an unreachable follower is skipped', async () => {
    const subject = await cluster({}, {});
    await members[0]!.close();
    const { verdict, asked } = await prove(subject);
    expect(verdict).toMatchObject({ proof: { members: ['m2'] }, warnings: [{ code: 'proof-member-failed' }] });
    expect(asked.failures).toMatchObject([{ code: 'unreachable' }]);
  });

  test('a member that times out is still blocked, so no other member is queried', async () => {
    const subject = await cluster({ hangs: true }, {});
    const { verdict } = await prove({ ...subject, options: { ...subject.options, timeoutMs: 300 } });
    expect(verdict).toEqual({ unproved: { code: 'timeout', reason: expect.stringContaining('within 300 ms') as string }, warnings: [] });
    expect(asks()).toEqual([1, 0]);
  });

  test.each([
    [Code.OUT_OF_RANGE, 'etcdserver: mvcc: required revision has been compacted', 'revision-compacted'],
    [Code.UNKNOWN, 'auth: permission denied', 'permission-denied'],
    [Code.PERMISSION_DENIED, 'etcdserver: permission denied', 'permission-denied'],
  ])('a request that all members would reject is sent only once: %s %s', async (code, details, expected) => {
    const { verdict } = await prove(await cluster({ fails: new GrpcFailure(code, details) }, {}));
    expect(verdict).toMatchObject({ unproved: { code: expected }, warnings: [] });
    expect(asks()).toEqual([1, 0]);
  });

  test('the proof waits for a lagging follower', async () => {
    const subject = await cluster({ revision: 90n }, {});
    setTimeout(() => (members[0]!.revision = REVISION), 300);
    const { verdict } = await prove(subject);
    expect(verdict).toMatchObject({ proof: { members: ['m1'] } });
    expect(asks()[0]).toBeGreaterThan(1);
  });

  test('an endpoint that leads to a different member proves nothing for the expected member', async () => {
    const { verdict } = await prove(await cluster({ memberId: 77n }, {}));
    expect(verdict).toMatchObject({
      proof: { members: ['m2'] },
      warnings: [{ message: expect.stringContaining('leads to a different member') as string }],
    });
  });

  test('a member that has disappeared or changed since the first probe is not queried', async () => {
    const { access, statuses } = await cluster({}, {}, {});
    const view = viewOfStatuses(statuses);
    await members[0]!.close();
    members[1]!.memberId = 55n;
    expect((await freshStatuses(access, view, new AbortController().signal)).map(({ name }) => name)).toEqual(['m3']);
  });
});

describe('a member with different data than the file', () => {
  const LIAR = { hashes: [WRONG] };

  test('the other members are queried, and the file is suspect if all of them differ', async () => {
    const { verdict } = await prove(await cluster(LIAR, LIAR, LIAR));
    expect(verdict).toMatchObject({
      unproved: { code: 'differs' },
      suspect: expect.stringContaining('at revision 100 the file differs from m1, m2, m3') as string,
    });
    expect(asks()).toEqual([1, 1, 1]);
  });

  test('the file is also suspect when the only member differs from its own snapshot', async () => {
    expect((await prove(await cluster(LIAR))).verdict).toMatchObject({
      unproved: { code: 'differs' },
      suspect: expect.any(String) as string,
    });
  });

  test('the result is inconclusive when no other member can be queried', async () => {
    expect((await prove(await cluster(LIAR), { voters: 3 })).verdict).toEqual({
      unproved: { code: 'inconclusive', reason: expect.stringContaining('no other member could be queried') as string },
      warnings: [],
    });
  });

  test('releases with known hash bugs do not make a backup suspect', async () => {
    const { verdict } = await prove(await cluster({ ...LIAR, version: '3.5.9' }));
    expect(verdict).toMatchObject({ unproved: { code: 'inconclusive', reason: expect.stringContaining('#15919') as string } });
    expect(verdict).not.toHaveProperty('suspect');
  });

  test('when another member agrees, the file is proved and the disagreement is confirmed', async () => {
    const { verdict } = await prove(await cluster(LIAR, {}, {}));
    expect(verdict).toMatchObject({
      proof: { members: ['m2', 'm3'] },
      disagreement: {
        members: ['m1'],
        reason: 'm1 has different data than m2 at revision 100',
        wrong: [{ id: '1', name: 'm1' }],
      },
    });
    expect(asks()).toEqual([3, 3, 1]);
  });

  test('a file with the data of a majority of the voters is valid, and a warning names the other members', async () => {
    const { verdict } = await prove(await cluster(LIAR, {}, {}), { source: 'm3' });
    expect(verdict).not.toHaveProperty('suspect');
    expect(verdict).toMatchObject({
      isOfMost: true,
      warnings: [{ code: 'members-disagree', message: 'm1 had other data; this backup has the data of most members (m3, m2)' }],
    });
    // The member that streamed the snapshot counts toward the majority without being queried.
    expect(asks()).toEqual([3, 3, 0]);
  });

  test('a file from the only member that differs is suspect, and that member is named', async () => {
    const { verdict } = await prove(await cluster({}, LIAR, LIAR), { source: 'm1' });
    expect(verdict).toMatchObject({
      suspect: expect.stringMatching(
        /^members disagree, and a majority has different data than this backup: m2, m3 have different data than m1/,
      ) as string,
      disagreement: { members: ['m2', 'm3'], wrong: [{ id: '1', name: 'm1' }] },
    });
  });

  test('when two voters have different data, neither is reported as wrong', async () => {
    const { verdict } = await prove(await cluster(LIAR, {}), { source: 'm2' });
    expect(verdict).toMatchObject({
      suspect: expect.stringContaining('no data has a majority') as string,
      disagreement: { members: ['m1'] },
    });
    expect(verdict.disagreement).not.toHaveProperty('wrong');
  });

  test.each([
    ['the difference was transient', { hashes: [WRONG, RIGHT] }, 'have the same data at revision 100'],
    ['the release has a known hash bug', { hashes: [WRONG], version: '3.4.33' }, '#18274'],
    ['the members are compacted between the responses', { hashes: [WRONG], compactRevision: 7n }, 'before and after a compaction'],
  ])('no disagreement is reported when %s', async (_what, manner, reason) => {
    const { verdict } = await prove(await cluster(manner, {}));
    expect(verdict).toMatchObject({
      proof: { members: ['m2'] },
      warnings: [{ code: 'members-differ-unclear', message: expect.stringContaining(reason) as string }],
    });
    expect(verdict).not.toHaveProperty('suspect');
    expect(verdict).not.toHaveProperty('disagreement');
  });
});
