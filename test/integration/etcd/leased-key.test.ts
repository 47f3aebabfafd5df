import { queryObjects } from 'node:v8';
import { expect, test } from 'vitest';
import { startFakeMember } from '../../support/etcd/fake-member.ts';
import { FailoverClient } from '../../../src/etcd/kv/failover-client.ts';
import { LeasedKey } from '../../../src/etcd/coordination/leased-key.ts';
import { encode, integer } from '../../support/etcd/protobuf.ts';

const HOLDER = { holder: 'us', purpose: 'test', since: '' };

test('renewing a key does not leak abort signals', async () => {
  await using member = await startFakeMember();
  const client = new FailoverClient({
    name: 'prod',
    endpoints: [member.endpoint],
    requestTimeoutMs: 60_000,
    dialTimeoutMs: 60_000,
    streamIdleTimeoutMs: 60_000,
    discover: false,
  });
  try {
    const key = new LeasedKey(client, '/k', HOLDER, { ttlSeconds: 60 });
    const { signal } = new AbortController();
    expect(await key.acquire(signal)).toEqual({ outcome: 'held' });
    const granted = member.calls.find(({ method }) => method === 'etcdserverpb.Lease/LeaseGrant')!.request;
    const kept = encode([1, '/k'], [3, 2], [5, JSON.stringify(HOLDER)], [6, integer(granted, 2)]);
    member.handlers.set('etcdserverpb.KV/Range', () => encode([1, member.header()], [2, kept]));
    await key.renew(signal);
    const before = queryObjects(AbortSignal, { format: 'count' });
    for (let renewal = 0; renewal < 20; renewal++) {
      expect(await key.renew(signal)).toBe('renewed');
      expect(await key.fetchOtherHolder(signal)).toBeUndefined();
    }
    // Node retains an AbortSignal.timeout inside AbortSignal.any until it fires, and a nested one forever.
    expect(queryObjects(AbortSignal, { format: 'count' }) - before).toBeLessThan(10);
  } finally {
    client.close();
  }
});
