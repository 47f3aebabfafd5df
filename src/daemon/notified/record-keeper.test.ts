import { expect, test } from 'vitest';
import { clusterConfig, fakeClock } from '../../../test/support/daemon-fakes.ts';
import { useFakeHost } from '../../../test/support/fake-host.ts';
import { fakeRecords } from '../../../test/support/simulated-daemon.ts';
import { silentLogger } from '../../telemetry/logger.ts';
import { RecordKeeper } from './record-keeper.ts';

const host = useFakeHost();

test.each([false, true])('a container with a new host name continues the earlier record (etcd was down: %s)', async (isDown) => {
  const etcd = fakeRecords();
  const context = { ...etcd.ports, clock: fakeClock(0), logger: silentLogger, stateDir: host.root, wake: () => undefined };
  const notice = { receiver: 'webhook', code: 'cluster-unreachable', severity: 'critical', sinceMs: 1, sentMs: 2 } as const;
  etcd.isDown = isDown;
  const first = new RecordKeeper(clusterConfig(), { ...context, sender: 'old' });
  first.change({ action: 'open', record: first.ownRecord, notice });
  await first.close(10_000);

  etcd.isDown = false;
  const second = new RecordKeeper(clusterConfig(), { ...context, sender: 'new' });
  second.tick();
  await second.close(10_000);
  expect(second.ownRecord).toBe('old/daemon');
  expect(etcd.entries).toMatchObject([{ record: 'old/daemon', notice }]);
});
