// @programs etcd
/** Clusters whose members are healthy, but advertise an address that is of no use from this host. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import { watchMember } from '../../../src/etcd/client/watch.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { openCoordination } from '../../../src/etcd/coordination/coordination.ts';
import { parseKeyValue } from '../../../src/mvcc/key-value.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { type EtcdGateway, startEtcdProxy } from '../../support/etcd/etcd-gateway.ts';
import { freePorts, until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { type CliResult, runInProcess } from '../../support/run-in-process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const WRONG_ADVICE = /no quorum|start (etcd|member|m\d)|restart (etcd|member)|member replace|restore --latest|move its data/i;

describe.each(minorsUnderTest())('etcd %s', (minor) => {
  let directory: string;
  let cluster: Cluster;
  let proxy: EtcdGateway;
  beforeAll(async () => {
    directory = temporaryDirectory('reach');
    // Nothing listens at this port, as with localhost behind a tunnel.
    const [closed] = await freePorts(1);
    cluster = await startCluster({ minor, members: 3, flags: [`--advertise-client-urls=http://127.0.0.1:${closed}`] });
    proxy = await startEtcdProxy(minor, cluster.endpoints);
    await cluster.fill({ keys: 20, valueBytes: 100 });
  });
  afterAll(async () => {
    await proxy?.[Symbol.asyncDispose]();
    await cluster?.stop();
    removeDirectory(directory);
  });

  const warden = (endpoint: string, ...args: string[]): Promise<CliResult> => runInProcess([...args, '--endpoints', endpoint]);
  const outputOf = ({ stdout, stderr }: CliResult): string => `${stdout}\n${stderr}`;

  /** Collects keys until the watch reports progress after the last one. */
  async function watchKeys(endpoint: string, from: bigint): Promise<string[]> {
    const keys: string[] = [];
    await watchMember(cluster.access({ endpoints: [endpoint] }), {
      endpoint,
      from,
      signal: AbortSignal.timeout(30_000),
      progressIntervalMs: 700,
      onResponse({ events, created }) {
        keys.push(...events.map(({ record }) => parseKeyValue(record).key.toString()));
        return !created && events.length === 0 ? 'stop' : undefined;
      },
    });
    return keys;
  }

  describe.each(['one member', 'a grpc-proxy'])('through %s', (way) => {
    const endpoint = (): string => (way === 'one member' ? cluster.endpoints[0]! : proxy.endpoint);

    test('status names the cause and the option, and reports no fault', async () => {
      const result = await warden(endpoint(), 'status', '--cluster-only');
      expect(result.stdout).toContain('has quorum');
      expect(result.stdout).toMatch(/m\d is connected to its peers, but cannot be queried from this host[^]*--endpoints/);
      expect(outputOf(result)).not.toMatch(WRONG_ADVICE);
      expect(result.code).toBe(0);
    });

    test.each([
      ['defrag', '--all', '--yes'],
      ['member', 'remove', 'm2', '--yes'],
      ['member', 'replace', 'm2', '--yes'],
    ])('%s %s is refused for the real cause', async (...args) => {
      const result = await warden(endpoint(), ...args);
      expect(result.code).not.toBe(0);
      expect(outputOf(result)).toMatch(/cannot\s+be\s+queried\s+from\s+this\s+host[^]*--endpoints/);
      expect(outputOf(result)).not.toMatch(WRONG_ADVICE);
    });
  });

  test('a backup through a grpc-proxy holds the lock, and says why it is not proved', async () => {
    const { outcome, warnings } = await product({ directory, cluster: { endpoints: [proxy.endpoint] } }).backup();
    expect(outcome).toBe('complete');
    expect(warnings.map(({ code }) => code)).not.toContain('no-lock');
    expect(warnings).toContainEqual({ code: 'unproved', message: expect.stringContaining('HashKV could block writes on any member') });
  });

  test('a metrics URL that does not work is noted only if the probe needed it', async () => {
    const url = `${cluster.endpoints[0]!}/missing`;
    const notesThrough = async (endpoints: readonly string[]) =>
      (await probeCluster(cluster.access({ endpoints, metrics: { url } }))).notes;
    expect(await notesThrough(cluster.endpoints.slice(0, 1))).toEqual([
      `maintenance.metricsUrl (${url}) does not work for the members that respond: ${url} responded with 404 Not Found`,
    ]);
    expect(await notesThrough(cluster.endpoints)).toEqual([]);
  });

  test('a grpc-proxy next to the members changes nothing', async () => {
    const view = await probeCluster(cluster.access({ endpoints: [proxy.endpoint, ...cluster.endpoints] }), { reads: true });
    expect(view.members.map(({ endpoint }) => endpoint ?? '').toSorted()).toEqual(cluster.endpoints.toSorted());
  });

  test('a lock is renewed through a grpc-proxy, and excludes a process that connects directly', async () => {
    const options = { keyPrefix: '/reach', lockTtlSeconds: 3 };
    const [first, second] = [
      openCoordination(cluster.access({ endpoints: [proxy.endpoint] }), options),
      openCoordination(cluster.access(), options),
    ];
    try {
      expect(await first.lock('a')).toMatchObject({ outcome: 'held' });
      expect(await second.lock('b', undefined, { outlive: true })).toMatchObject({ outcome: 'held-by-other' });
    } finally {
      await Promise.all([first.close(), second.close()]);
    }
  });

  test('a watch through a grpc-proxy delivers all keys, and shows progress when the cluster is idle', async () => {
    const from = (await cluster.revision()) + 1n;
    for (const key of ['!', 'ÿ']) await cluster.etcdctl(['put', key, 'value']);
    expect(await watchKeys(proxy.endpoint, from)).toEqual(['!', 'ÿ']);
  });

  test('a grpc-proxy with a namespace is detected, and is not watched', async () => {
    await using namespaced = await startEtcdProxy(minor, cluster.endpoints, ['--namespace=team/']);
    const { endpoint } = namespaced;
    expect((await probeCluster(cluster.access({ endpoints: [endpoint] }))).proxy).toEqual({ endpoint, namespaced: true });
    await expect(watchKeys(endpoint, 1n)).rejects.toMatchObject({ code: 'refused', message: expect.stringContaining('--namespace') });
    expect(await withMember(cluster.access(), proxy.endpoint, (client) => client.isNamespaced())).toBe(false);
  });

  test('the metrics of its peers show which of the unreachable members is down', async () => {
    await cluster.members[2]!.kill();
    await cluster.leader();
    const findings = async (): Promise<unknown[]> =>
      (await warden(cluster.endpoints[0]!, 'status', '--cluster-only', '--json')).json<{ findings: unknown[] }>().findings;
    await until(async () => (await findings()).length > 0, 'no finding');
    expect(await findings()).toMatchObject([{ code: 'no-spare-member', subject: 'm3' }]);
  });
});
