import { describe, expect, test } from 'vitest';
import { WardenError } from '../../errors.ts';
import { selectCluster, distinctMembers, type Identity, majorityClusterOf, combineEndpointErrors } from './cluster-selection.ts';

const at = (endpoint: string, clusterId: bigint, memberId: bigint): Identity => ({ endpoint, clusterId, memberId });

describe('cluster selection', () => {
  test('selects the cluster of more than half of the members', () => {
    expect(majorityClusterOf([])).toBeUndefined();
    expect(majorityClusterOf([at('a', 1n, 1n)])).toBe(1n);
    expect(majorityClusterOf([at('a', 2n, 9n), at('b', 1n, 1n), at('c', 1n, 2n)])).toBe(1n);
    expect(majorityClusterOf([at('a', 2n, 9n), at('b', 1n, 1n)])).toBeUndefined();
    expect(majorityClusterOf([at('a', 3n, 8n), at('b', 2n, 9n), at('c', 1n, 1n), at('d', 1n, 2n)])).toBeUndefined();
  });

  test('a member with two addresses has one vote, and members with the same ID in different clusters have one each', () => {
    const twice = [at('a', 2n, 9n), at('localhost', 2n, 9n), at('b', 1n, 1n)];
    expect(distinctMembers(twice)).toHaveLength(2);
    expect(majorityClusterOf(twice)).toBeUndefined();
    // A member ID is derived from the peer URLs and the cluster token, so a member that is restarted as a new cluster may keep its ID.
    expect(distinctMembers([at('a', 2n, 1n), at('b', 1n, 1n)])).toHaveLength(2);
  });

  test('without a majority, the only cluster with quorum is selected; otherwise the error lists all endpoints', async () => {
    const two = [at('http://a:1', 0xaan, 1n), at('http://b:1', 0xbbn, 2n)];
    const choose = (identities: readonly Identity[], ...working: bigint[]) =>
      selectCluster('prod', identities, ({ clusterId }) => Promise.resolve(working.includes(clusterId)));
    expect(await choose([at('a', 1n, 1n)])).toBe(1n);
    expect(await choose(two, 0xbbn)).toBe(0xbbn);
    for (const working of [[], [0xaan, 0xbbn]])
      await expect(choose(two, ...working)).rejects.toMatchObject({
        code: 'cluster-ids-disagree',
        hint: expect.stringContaining('may have started without its data'),
        message: expect.stringMatching(/prod .*http:\/\/a:1 belongs to aa, http:\/\/b:1 belongs to bb/) as string,
      });
  });
});

test('if no endpoint responds, the error has the most informative code and each message once', () => {
  const refused = new WardenError('unreachable', 'connection refused');
  const denied = new WardenError('permission-denied', 'not root', { hint: 'grant it' });
  const odd = new WardenError('etcd-failed', 'odd');
  expect(combineEndpointErrors('prod', [odd, refused, denied, denied])).toMatchObject({
    code: 'permission-denied',
    message: 'cannot query any member of prod: odd; connection refused; not root',
    hint: 'grant it',
  });
  expect(combineEndpointErrors('prod', [refused])).toMatchObject({
    code: 'unreachable',
    hint: expect.stringContaining('--endpoints') as string,
  });
  expect(combineEndpointErrors('prod', [new WardenError('timeout', 'late')])).toMatchObject({ code: 'timeout', hint: undefined });
  expect(combineEndpointErrors('prod', [new Error('anything')])).toMatchObject({
    code: 'unreachable',
    message: 'no endpoint of prod responds',
  });
});
