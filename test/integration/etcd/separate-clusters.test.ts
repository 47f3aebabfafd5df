// @programs etcd etcd-3.6
/**
 * Tests separate clusters that report the same cluster ID, and often the same member ID. This happens when hosts are
 * each started with defaults, restored individually, or split off with --force-new-cluster.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { notesOf } from '../../../src/etcd/cluster/cluster-view.ts';
import { probeCluster } from '../../../src/etcd/cluster/probe.ts';
import { KeysClient } from '../../../src/etcd/kv/keys-client.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { checkRestored } from '../../../src/restore/check/check.ts';
import { newCluster, parseInitialCluster } from '../../../src/restore/build/identity.ts';
import { minorsUnderTest, program, type EtcdMinor } from '../../../tools/programs.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { sampleRestore } from '../../support/backups/manifests.ts';
import { freePorts } from '../../support/network/ports.ts';
import { run, type Running, startProcess, until } from '../../support/processes.ts';
import { startTcpProxy } from '../../support/network/tcp-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

interface StandaloneMembers extends AsyncDisposable {
  readonly endpoints: readonly string[];
}

/**
 * Starts standalone members, each with etcd's default name, peer URL and token.
 * @param prepare creates the data directory; without it, the members start empty
 */
async function startStandalone(
  minor: EtcdMinor,
  count: number,
  prepare?: (dataDir: string) => Promise<unknown>,
): Promise<StandaloneMembers> {
  const directory = temporaryDirectory('alone');
  const ports = await freePorts(2 * count);
  const running: Running[] = [];
  for (let index = 0; index < count; index++) await prepare?.(join(directory, String(index)));
  const endpoints = Array.from({ length: count }, (_, index) => {
    const [client, peer] = [ports[2 * index]!, ports[2 * index + 1]!];
    const endpoint = `http://127.0.0.1:${client}`;
    const flags = [
      `--data-dir=${join(directory, String(index))}`,
      `--listen-client-urls=${endpoint}`,
      `--advertise-client-urls=${endpoint}`,
    ];
    running.push(startProcess(program('etcd', minor), [...flags, `--listen-peer-urls=http://127.0.0.1:${peer}`]));
    return endpoint;
  });
  await until(
    async () => {
      const views = await Promise.all(endpoints.map((endpoint) => probeCluster(accessTo([endpoint])).catch(() => undefined)));
      return views.every((view) => view?.quorum === true);
    },
    () => running.map((one) => one.output()).join('\n'),
  );
  return {
    endpoints,
    async [Symbol.asyncDispose]() {
      for (const one of running) one.kill('SIGKILL');
      await Promise.all(running.map((one) => one.exited.catch(() => undefined)));
      removeDirectory(directory);
    },
  };
}

function accessTo(endpoints: readonly string[]): ClusterAccess {
  return { name: 'test', endpoints, requestTimeoutMs: 5_000, dialTimeoutMs: 2_000, streamIdleTimeoutMs: 10_000, discover: true };
}

/** Matches an error that names all endpoints, with any text between them. */
function refusal(endpoints: readonly string[]): object {
  return { code: 'separate-clusters', message: expect.stringMatching(new RegExp(endpoints.join('.*'))) as string };
}

test.each(minorsUnderTest())(
  'three instances of etcd %s that were each started with defaults are refused, and all are named',
  async (minor) => {
    await using standalone = await startStandalone(minor, 3);
    const { endpoints } = standalone;
    const { signal } = new AbortController();
    await expect(probeCluster(accessTo(endpoints))).rejects.toMatchObject(refusal(endpoints));
    const keys = new KeysClient(accessTo(endpoints));
    await expect(keys.read([Buffer.from('a')], signal)).rejects.toMatchObject(refusal(endpoints));
    keys.close();

    const status = await runInProcess(['status', '--endpoints', endpoints.join(',')]);
    for (const endpoint of endpoints) expect(status.stdout).toContain(endpoint);
    expect(status).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/separate clusters.*\n +next: specify members of only one cluster/) as string,
    });
    // The detection wrote no key.
    for (const endpoint of endpoints) {
      const { members } = await probeCluster(accessTo([endpoint]));
      expect(members).toMatchObject([{ reachable: true, status: { revision: 1n } }]);
    }
  },
);

test('hosts that were restored individually from one backup fail the restore check, and a backup of them is refused', async () => {
  await using source = await startCluster({ minor: '3.6' });
  await source.fill({ keys: 50, valueBytes: 100 });
  const directory = temporaryDirectory('separate');
  try {
    const path = join(directory, 'snapshot.db');
    await source.etcdctl(['snapshot', 'save', path]);
    const restore = (dataDir: string): Promise<string> =>
      run(program('etcdutl', '3.6'), ['snapshot', 'restore', path, `--data-dir=${dataDir}`]);
    await using standalone = await startStandalone('3.6', 3, restore);
    const { endpoints } = standalone;
    const { clusterId, members } = newCluster(parseInitialCluster('default=http://localhost:2380'), 'etcd-cluster');
    const record = sampleRestore({
      clusterId: clusterId.toString(16),
      members: members.map(({ id, name, peerUrls }) => ({ id: id.toString(16), name, peerUrls })),
      revision: '51',
    });
    const { signal } = new AbortController();
    const checked = checkRestored({ compareRecord: record, access: accessTo(endpoints), signal, progress: () => {} });
    await expect(checked).rejects.toMatchObject({
      ...refusal(endpoints),
      hint: expect.stringContaining('recover --from-data-dir') as string,
    });

    const backup = await runInProcess(['backup', '--to', join(directory, 'store'), '--endpoints', endpoints.join(',')]);
    expect(backup).toMatchObject({ code: 14, stderr: expect.stringContaining('separate clusters') as string });
    expect(await runInProcess(['backup', '--to', join(directory, 'store'), '--endpoints', endpoints[0]!])).toMatchObject({ code: 0 });
  } finally {
    removeDirectory(directory);
  }
});

test.each(minorsUnderTest())('several addresses of one member of etcd %s count as one member while clients write', async (minor) => {
  await using cluster = await startCluster({ minor, members: 3 });
  await using proxy = await startTcpProxy(cluster.endpoints[0]!);
  const [first] = cluster.endpoints;
  const endpoints = [first!, first!.replace('127.0.0.1', 'localhost'), proxy.endpoint];
  const writer = cluster.writer();
  for (let time = 0; time < 10; time++) {
    const view = await probeCluster(cluster.access({ endpoints }));
    expect(view.members).toHaveLength(3);
    expect(view.notes).toEqual([]);
  }
  await writer.stop();
});

test.each(['3.4', '3.7'] as const)('members of etcd %s count as one cluster during leadership transfers', async (minor) => {
  await using cluster = await startCluster({ minor, members: 3 });
  const moved = new AbortController();
  const moves = (async () => {
    for (let turn = 0; turn < 6; turn++) {
      const [leader, [next]] = [await cluster.leader(), await cluster.followers()];
      const { memberId } = await next!.status();
      await cluster.etcdctl(['move-leader', memberId.toString(16)], { endpoints: [leader.direct] }).catch(() => undefined);
    }
    moved.abort();
  })();
  while (!moved.signal.aborted) expect((await probeCluster(cluster.access())).members).toHaveLength(3);
  await moves;
});

test.each(minorsUnderTest())(
  'a member of etcd %s that was split off with --force-new-cluster is refused alongside the others',
  async (minor) => {
    await using cluster = await startCluster({ minor, members: 3 });
    const [splitOff, other] = await cluster.followers();
    await splitOff!.stop();
    const [peer] = (await freePorts(1)) as [number];
    // Start it at its old address, which is still in the member list of the others.
    const { endpoint } = splitOff!;
    const flags = [`--name=${splitOff!.name}`, `--data-dir=${splitOff!.dataDir}`, '--force-new-cluster'];
    const standalone = startProcess(program('etcd', minor), [
      ...flags,
      `--listen-client-urls=${endpoint}`,
      `--advertise-client-urls=${endpoint}`,
      `--listen-peer-urls=http://127.0.0.1:${peer}`,
    ]);
    try {
      await until(
        async () => (await probeCluster(accessTo([endpoint])).catch(() => undefined))?.quorum === true,
        () => standalone.output(),
      );
      const endpoints = [other!.endpoint, endpoint];
      await expect(probeCluster(accessTo(endpoints))).rejects.toMatchObject(refusal(endpoints));
      // If its address is not configured, the other members form the original cluster and it is a stray.
      const view = await probeCluster(accessTo([other!.endpoint]));
      expect(view.members.filter(({ reachable }) => reachable)).toHaveLength(2);
      expect(notesOf(view)).toContainEqual(
        expect.stringMatching(new RegExp(`^ignoring ${endpoint}, .*: a separate cluster with the same cluster ID responds there$`)),
      );
      expect(view.strays).toMatchObject([{ endpoint, advertisedBy: splitOff!.name, removed: false }]);
      expect(view.members.find(({ name }) => name === splitOff!.name)).toMatchObject({ reachable: false });
    } finally {
      standalone.kill('SIGKILL');
      await standalone.exited.catch(() => undefined);
    }
  },
);
