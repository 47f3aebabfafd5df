import { status as Code } from '@grpc/grpc-js';
import { afterEach, expect, test } from 'vitest';
import { compareHashes, type HashComparison } from '../../../src/etcd/hashkv/hash-comparison.ts';
import { type FakeMember, GrpcFailure, startFakeMember } from '../../support/etcd/fake-member.ts';
import { memberOf, clusterViewOf } from '../../support/etcd/membership.ts';
import { MemberClient } from '../../../src/etcd/client/member-client.ts';
import { encode, integer } from '../../support/etcd/protobuf.ts';

/** Tests members whose hashes, revisions and compact revisions change between two responses. */
const HASH_KV = 'etcdserverpb.Maintenance/HashKV';
const open: FakeMember[] = [];
afterEach(() => Promise.all(open.splice(0).map((member) => member.close())));

interface HashResponse {
  readonly hash?: number;
  readonly compactRevision?: bigint;
  readonly fails?: GrpcFailure;
}

/** @param script the responses of each member in order; the last response is repeated */
async function compare(script: readonly (readonly HashResponse[])[], version = '3.6.16'): Promise<HashComparison & { asked: bigint[][] }> {
  const asked: bigint[][] = script.map(() => []);
  for (const [index, responses] of script.entries()) {
    const member = await startFakeMember({ memberId: BigInt(index + 1), revision: 100n, status: { leader: 1n, version } });
    member.handlers.set(HASH_KV, (request) => {
      const { hash = 7, compactRevision = 40n, fails } = responses[Math.min(asked[index]!.length, responses.length - 1)]!;
      asked[index]!.push(integer(request, 1));
      if (fails !== undefined) throw fails;
      return encode([1, member.header()], [2, hash], [3, compactRevision]);
    });
    open.push(member);
  }
  const endpoints = open.map(({ endpoint }) => endpoint);
  const access = { name: 'main', endpoints, requestTimeoutMs: 10_000, dialTimeoutMs: 10_000, streamIdleTimeoutMs: 10_000, discover: false };
  const statuses = await Promise.all(
    endpoints.map(async (endpoint) => {
      const client = new MemberClient(access, endpoint);
      return client.status().finally(() => client.close());
    }),
  );
  const view = clusterViewOf(statuses.map((status, index) => memberOf({ ...status, name: `m${index + 1}` })));
  const result = await compareHashes(view, { access, context: { signal: new AbortController().signal, progress: () => {} } });
  return { ...result, asked };
}

test('a difference counts only if the next round confirms it', async () => {
  expect(await compare([[{}], [{ hash: 8 }]])).toMatchObject({ verdict: 'differ', message: expect.stringContaining('m2 8, m1 7') });
  await Promise.all(open.splice(0).map((member) => member.close()));
  expect(await compare([[{}], [{ hash: 8 }, {}]])).toMatchObject({ verdict: 'agree' });
});

test('without new writes, the second round requests the latest revision, whose hash no member has cached', async () => {
  expect(await compare([[{ compactRevision: 30n }, {}], [{}]])).toMatchObject({
    verdict: 'agree',
    asked: [
      [100n, 0n],
      [100n, 0n],
    ],
  });
});

test('members that are compacted between the responses of every round are not reported as different', async () => {
  const moving = (first: bigint): HashResponse[] => [0n, 1n, 2n, 3n].map((step) => ({ compactRevision: first + step }));
  expect(await compare([moving(40n), moving(41n)])).toMatchObject({ verdict: 'unclear' });
});

test('a member that returns a permanent error is queried only once', async () => {
  const denied = new GrpcFailure(Code.PERMISSION_DENIED, 'etcdserver: permission denied');
  const { verdict, members, asked } = await compare([[{ fails: denied }], [{}]]);
  expect({ verdict, code: members.find(({ member }) => member === 'm1')?.error?.code }).toEqual({
    verdict: 'unclear',
    code: 'permission-denied',
  });
  expect(asked.map(({ length }) => length)).toEqual([1, 1]);
});

test('hashes from releases with a hash bug do not prove a difference', async () => {
  expect(await compare([[{}], [{ hash: 8 }]], '3.5.7')).toMatchObject({ verdict: 'unclear', message: expect.stringContaining('#15919') });
});

test('a single member has nothing to be compared with', async () => {
  expect(await compare([[{}]])).toMatchObject({ verdict: 'unclear', message: 'there is only one member, so there is nothing to compare' });
});
