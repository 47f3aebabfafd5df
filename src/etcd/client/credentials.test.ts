import { describe, expect, test } from 'vitest';
import { parseEndpoint } from '../transport/endpoint.ts';
import { followsRaftLog, sharesRaftLog } from './credentials.ts';
import { TlsMaterial } from '../transport/tls.ts';

/** Checks an etcd whose applied index is given by `applied` against a cluster whose log grows with each commit. */
async function check(applied: (committed: bigint) => bigint, limitMs = 10_000): Promise<boolean> {
  let committed = 100n;
  const signal = AbortSignal.timeout(limitMs);
  return followsRaftLog(
    {
      commit: () => Promise.resolve((committed += 1n)),
      applied: () => Promise.resolve(applied(committed)),
    },
    signal,
  ).catch((error: unknown) => {
    if (!signal.aborted) throw error;
    return false;
  });
}

describe('an etcd at a discovered address', () => {
  test('belongs to the cluster if it applies each newly committed entry', async () => {
    expect(await check((committed) => committed)).toBe(true);
  });

  test('may lag slightly', async () => {
    let behind = 3n;
    expect(await check((committed) => (behind > 0n ? committed - behind-- : committed))).toBe(true);
  });

  test('does not belong to the cluster if it is an idle copy, even at the latest entry', async () => {
    expect(await check(() => 101n, 300)).toBe(false);
    expect(await check(() => 50n, 300)).toBe(false);
  });

  test('cannot be verified while the cluster commits nothing', async () => {
    const [own, found] = ['http://127.0.0.1:1', 'http://127.0.0.1:2'].map((url) => parseEndpoint(url, false));
    const ask = (): Promise<never> => Promise.reject(new Error('etcdserver: no leader'));
    expect(await sharesRaftLog({ call: ask, tls: new TlsMaterial({}) }, found!, [own!])).toBeUndefined();
  });

  test('does not belong to the cluster if it is ahead of the cluster', async () => {
    expect(await check((committed) => committed + 1n)).toBe(false);
  });
});
