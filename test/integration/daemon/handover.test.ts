// @programs etcd-3.6
/** Two daemons share a store, and each reaches it through a link of its own, as through a mount. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const WAIT = { timeoutMs: 180_000 };

async function startHost(cluster: Cluster, shared: string) {
  const directory = temporaryDirectory('handover-host');
  const mount = join(directory, 'mount');
  mkdirSync(join(shared, 'store'), { recursive: true });
  symlinkSync(shared, mount);
  const daemon = await startDaemon({
    clusters: { main: { endpoints: cluster.endpoints, backup: { schedule: '*/10 * * * * *', retryDelay: '1s' }, changes: { keep: '1h' } } },
    stores: { disk: { type: 'local', path: join(mount, 'store') } },
  });
  await until(async () => (await daemon.get('/readyz')).status === 200, daemon.output, WAIT);
  return {
    ...daemon,
    loseStore(): void {
      rmSync(mount);
      writeFileSync(mount, 'a file instead of the directory');
    },
    untilLogged: (pattern: RegExp) => until(() => pattern.test(daemon.output()), daemon.output, WAIT),
    async untilRecordsNewWrite(): Promise<void> {
      const { header } = JSON.parse(await cluster.etcdctl(['put', '/new', 'write', '-w', 'json'])) as { header: { revision: number } };
      await until(async () => ((await daemon.metric('etcd_warden_changes_revision')) ?? 0) >= header.revision, daemon.output, WAIT);
    },
  };
}

test('a standby continues the backups and the change log if only the active host has lost the store', { timeout: 600_000 }, async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const shared = temporaryDirectory('handover');
  await using active = await startHost(cluster, shared);
  await using standby = await startHost(cluster, shared);

  active.loseStore();
  await standby.untilLogged(/backup complete/);
  await standby.untilRecordsNewWrite();
  expect(await active.metric('etcd_warden_leader')).toBe(0);
});

test('the active daemon keeps recording if all hosts have lost the store', { timeout: 600_000 }, async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const shared = temporaryDirectory('handover');
  await using active = await startHost(cluster, shared);
  await using standby = await startHost(cluster, shared);
  await active.untilRecordsNewWrite();

  standby.loseStore();
  active.loseStore();
  await active.untilLogged(/yields to a standby.*elected: /s);
  await active.untilRecordsNewWrite();
  expect(standby.output()).not.toContain('elected: ');
});
