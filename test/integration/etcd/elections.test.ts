/** Tests requests during an election. The members are fakes, because real elections are too short to hit reliably. */
import { status as Code } from '@grpc/grpc-js';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { openMaintenanceClient } from '../../../src/etcd/kv/maintenance-client.ts';
import { type FakeMember, GrpcFailure, startFakeMember } from '../../support/etcd/fake-member.ts';
import { encode } from '../../support/etcd/protobuf.ts';

const ALARM = 'etcdserverpb.Maintenance/Alarm';
const RANGE = 'etcdserverpb.KV/Range';
const MEMBER_LIST = 'etcdserverpb.Cluster/MemberList';
const AUTHENTICATE = 'etcdserverpb.Auth/Authenticate';
const COMPACT = 'etcdserverpb.KV/Compact';

let member: FakeMember;
beforeEach(async () => {
  member = await startFakeMember();
  return () => member.close();
});

function access(requestTimeoutMs: number): ClusterAccess {
  const times = { requestTimeoutMs, dialTimeoutMs: 10_000, streamIdleTimeoutMs: 10_000 };
  return { name: 'fake', endpoints: [member.endpoint], ...times, discover: false };
}

/** Rejects the next `times` calls, then responds as usual. */
function rejectCalls(method: string, times: number, details = 'raft proposal dropped', code = Code.UNKNOWN, by = member): void {
  const usual = by.count(method) + times;
  by.handlers.set(method, () => {
    if (by.count(method) === usual) by.handlers.delete(method);
    throw new GrpcFailure(code, details);
  });
}

describe('during an election', () => {
  let client: MemberClient;
  beforeEach(() => {
    client = new MemberClient(access(10_000), member.endpoint);
  });
  afterEach(() => client.close());

  test('requests for alarms, the member list and a linearizable read are retried until they succeed', async () => {
    rejectCalls(ALARM, 2);
    rejectCalls(MEMBER_LIST, 1, 'etcdserver: leader changed', Code.UNAVAILABLE);
    rejectCalls(RANGE, 1, 'etcdserver: no leader', Code.UNAVAILABLE);
    expect(await client.alarms()).toEqual([]);
    expect((await client.memberList({ linearizable: true })).members).toHaveLength(1);
    expect(await client.linearizableRead()).toBeGreaterThan(0);
    expect([ALARM, MEMBER_LIST, RANGE].map((method) => member.count(method))).toEqual([3, 2, 2]);
  });

  test('authentication is retried, because it also goes through raft', async () => {
    member.token = 'token.7';
    const authenticated = new MemberClient({ ...access(10_000), user: 'root', password: () => 'secret' }, member.endpoint);
    rejectCalls(AUTHENTICATE, 2);
    expect(await authenticated.alarms()).toEqual([]);
    expect(member.count(AUTHENTICATE)).toBe(3);
    authenticated.close();
  });

  test('requests that change state are not retried', async () => {
    rejectCalls(COMPACT, 1);
    await expect(client.compact(5n, { timeoutMs: 10_000 })).rejects.toMatchObject({ code: 'no-quorum' });
    rejectCalls(ALARM, 1);
    await expect(client.disarmNoSpace(7n)).rejects.toMatchObject({ code: 'no-quorum' });
    expect([COMPACT, ALARM].map((method) => member.count(method))).toEqual([1, 1]);
  });
});

test('a request that any member can serve is tried on each in turn until it succeeds, even if one is dead', async () => {
  await using other = await startFakeMember({ memberId: 2n, status: { leader: member.memberId } });
  const members = [member, other];
  const maintenanceClient = openMaintenanceClient({
    ...access(10_000),
    endpoints: [member.endpoint, 'http://127.0.0.1:1', other.endpoint],
  });
  for (const one of members) rejectCalls(RANGE, 2, 'raft proposal dropped', Code.UNKNOWN, one);
  expect(await maintenanceClient.readKey('/key')).toBeUndefined();
  expect(members.map((one) => one.count(RANGE)).toSorted((a, b) => a - b)).toEqual([2, 3]);
  maintenanceClient.close();
});

test('an election that never completes is reported within a single deadline', async () => {
  const client = new MemberClient(access(2_000), member.endpoint);
  rejectCalls(ALARM, 1_000);
  await expect(client.alarms()).rejects.toMatchObject({
    code: 'no-quorum',
    message: expect.stringContaining('raft proposal dropped') as string,
  });
  expect(member.count(ALARM)).toBeGreaterThan(1);
  expect(member.count(ALARM)).toBeLessThanOrEqual(20);
  client.close();
});

test('Defragment is not sent until the member has applied the authentication', async () => {
  const client = new MemberClient({ ...access(10_000), user: 'root', password: () => 'secret' }, member.endpoint);
  // The member applies an authentication with the next linearizable read.
  const lags = (): boolean => {
    const methods = member.calls.map(({ method }) => method);
    return methods.lastIndexOf(AUTHENTICATE) > methods.lastIndexOf(RANGE);
  };
  member.handlers.set('etcdserverpb.Maintenance/Defragment', () => {
    if (lags()) throw new GrpcFailure(Code.UNAUTHENTICATED, 'etcdserver: invalid auth token');
    return encode([1, member.header()]);
  });
  try {
    await client.defragment();
    expect(member.count('etcdserverpb.Maintenance/Defragment')).toBe(1);
  } finally {
    client.close();
  }
});
