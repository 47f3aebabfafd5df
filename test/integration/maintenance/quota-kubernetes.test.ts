// @programs etcd-3.6 kube-apiserver
import { expect, test } from 'vitest';
import { variants } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { startApiserver } from '../../support/kubernetes/kube-apiserver.ts';
import { until } from '../../support/processes.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { setTimeout as delay } from 'node:timers/promises';

const QUOTA = 32 << 20;
const VALUE_BYTES = 100_000;
const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
const isSelected = variants([false], [true]).includes(true);

test.runIf(isSelected)(
  'a burst that outruns the compaction of the API server loses no write and no watch event, and the API server compacts on',
  async () => {
    await using cluster = await startCluster({ minor: '3.6', quotaBackendBytes: QUOTA });
    await using api = await startApiserver({ etcd: cluster.endpoints, flags: ['--etcd-compaction-interval=70s'] });
    await using daemon = await startDaemon({ clusters: { main: { endpoints: cluster.endpoints, backup: { enabled: false } } } });
    await api.post(CONFIG_MAPS, JSON.stringify({ metadata: { name: 'hot' } }));
    await using watch = await api.watch(`${CONFIG_MAPS}?watch=true`);

    // The quota fills in about 100 seconds, and the API server frees nothing for 140.
    const writes = 450;
    for (let write = 0; write < writes; write++) {
      const patch = JSON.stringify({ data: { value: String(write).padEnd(VALUE_BYTES, 'x') } });
      const [{ status }] = await Promise.all([api.patch(`${CONFIG_MAPS}/hot`, patch), delay(330)]);
      expect(status, daemon.output()).toBe(200);
    }
    expect(daemon.output()).toMatch(/history-cut.*--etcd-compaction-interval/);
    await until(() => watch.events.filter(({ type }) => type === 'MODIFIED').length === writes, 'the watch has missed events');
    const isCompacted = async () => (await cluster.members[0]!.status()).dbSizeInUse < QUOTA / 3;
    await until(isCompacted, 'the API server no longer compacts', { timeoutMs: 200_000, everyMs: 1_000 });
  },
  480_000,
);
