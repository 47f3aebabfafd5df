// @programs etcd
/** A pod is replaced without a change to its chart. That rests on two behaviours of etcd, which each version must show. */
import { readdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, test } from 'vitest';
import { VolumeReady, volumeService } from '../../../src/recover/statefulset/hold.ts';
import { minorsUnderTest } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';

test.concurrent.each(minorsUnderTest())(
  'etcd %s does not start on a held volume, and joins with a prepared WAL although its flags describe a new cluster',
  async (minor) => {
    await using cluster = await startCluster({ minor, members: 3, changing: true });
    const { name, dataDir, peer, endpoint } = (await cluster.followers())[0]!;
    const member = cluster.members.find((each) => each.name === name)!;
    const others = { endpoints: cluster.endpoints.filter((each) => each !== endpoint) };
    const { signal } = new AbortController();
    const service = volumeService(
      { name, dataDir, walDir: undefined, claim: 'data', peerUrls: [peer], clientUrl: endpoint, quota: undefined, etcdVersion: minor },
      cluster.access(others),
      { signal, progress: () => undefined, restartPod: () => member.kill('SIGKILL') },
      () => new Date(),
    );
    await cluster.etcdctl(['put', 'key', 'value']);
    const old = await member.status();
    await cluster.etcdctl(['member', 'remove', old.memberId.toString(16)], others);
    await service.stop(signal);
    await member.restart({ wait: false }).catch(() => undefined);
    await until(() => !member.running(), 'etcd runs on the held volume');
    // Bitnami's scripts would empty the directory after a fatal error.
    expect(member.output()).not.toContain('"level":"fatal"');
    expect(await service.isStarted(signal)).toBe(false);
    expect(readdirSync(dirname(dataDir)).join()).toMatch(/\.replaced-\d{8}T/);

    await cluster.etcdctl(['member', 'add', name, '--peer-urls', peer], others);
    await expect(service.start(signal)).rejects.toThrow(VolumeReady);
    await member.restart();
    const joined = await member.status();
    expect(joined.clusterId).toBe(old.clusterId);
    expect(joined.memberId).not.toBe(old.memberId);
    expect(await cluster.etcdctl(['get', 'key', '--print-value-only'], { endpoints: [endpoint] })).toBe('value\n');
  },
);
