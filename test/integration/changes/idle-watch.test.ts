// @programs etcd-3.7
import { afterAll, beforeAll, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { watchMember } from '../../../src/etcd/client/watch.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { freePorts, startProcess, until } from '../../support/processes.ts';

let cluster: Cluster;
beforeAll(async () => void (cluster = await startCluster({ minor: '3.7', members: 1 })));
afterAll(() => cluster.stop());

const watch = (endpoint: string, from: bigint, askEveryMs: number): Promise<void> => {
  let responses = 0;
  return watchMember(cluster.access({ endpoints: [endpoint] }), {
    endpoint,
    from,
    signal: AbortSignal.timeout(60_000),
    progressIntervalMs: askEveryMs,
    onResponse: () => ((responses += 1) > 2 ? 'stop' : undefined),
    members: cluster.endpoints,
  });
};

test('a watch on an idle cluster stays alive if it starts at the newest revision, but not if it starts after it', async () => {
  const endpoint = cluster.endpoints[0]!;
  const { revision } = await withMember(cluster.access(), endpoint, (client) => client.status());
  await watch(endpoint, revision, 3_000);
  await expect(watch(endpoint, revision + 1n, 500)).rejects.toMatchObject({
    code: 'unreachable',
    message: expect.stringContaining('did not respond to a watch progress request within 1000 ms'),
  });
});

test('a watch through etcd grpc-proxy fails, and the hint lists the member endpoints', async () => {
  const [port] = (await freePorts(1)) as [number];
  const proxy = startProcess(program('etcd', '3.7'), [
    'grpc-proxy',
    'start',
    `--endpoints=${cluster.endpoints[0]}`,
    `--listen-addr=127.0.0.1:${port}`,
  ]);
  const isResponding = (): Promise<boolean> =>
    withMember(cluster.access(), `http://127.0.0.1:${port}`, (client) => client.status()).then(
      () => true,
      () => false,
    );
  try {
    await until(isResponding, 'the proxy does not respond');
    await expect(watch(`http://127.0.0.1:${port}`, 1n, 500)).rejects.toMatchObject({
      hint: `if this address is an etcd grpc-proxy, set endpoints to ${cluster.endpoints[0]}`,
    });
  } finally {
    proxy.kill('SIGKILL');
    await proxy.exited.catch(() => undefined);
  }
});
