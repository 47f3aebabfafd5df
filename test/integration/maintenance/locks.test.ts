// @programs etcd-3.6
/** Maintenance while the lock key exists: stuck without a lease, or held by a live process. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { churnUntil } from '../../support/etcd/churn.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { expireLease, LOCK, occupyLock } from '../../support/etcd/leases.ts';
import { ALL, clearMaintenanceRecord, maintained, ROUTINE } from '../../support/maintenance/maintenance.ts';
import { until } from '../../support/processes.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

const QUOTA = 32 << 20;

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', quotaBackendBytes: QUOTA });
});
afterAll(() => cluster?.stop());
beforeEach(() => clearMaintenanceRecord(cluster));

const openSubject = () => maintained({ directory: temporaryDirectory('locks'), cluster, maintenance: { allowSingleMember: true } });

test('NOSPACE recovery waits behind a live lock, and runs when that is released', async () => {
  await occupyLock(cluster, 'a backup');
  await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
  const subject = openSubject();
  const round = subject.maintain(ROUTINE);
  await until(() => subject.progress.some(({ step }) => step === 'lock'), 'the round did not wait');
  expect(await cluster.alarms()).toHaveLength(1);
  await expireLease(cluster, LOCK);
  expect((await round).actions.at(-1)).toMatchObject({ action: 'disarm' });
});

test('a stuck lock stops a defragmentation, but neither a compaction nor NOSPACE recovery, and it stays', async () => {
  await churnUntil(cluster.members[0]!, 0.85 * QUOTA);
  await cluster.etcdctl(['put', LOCK, 'ask Ada']);
  const subject = openSubject();
  const refusal = { rule: 'lock-elsewhere', message: expect.stringContaining(`etcdctl del ${LOCK}`) as string };
  expect(await subject.maintain(ALL)).toMatchObject({ outcome: 'refused', actions: [], plan: { refusals: [refusal] } });
  const compacted = await subject.maintain({ kind: 'compact', keep: { revisions: 1 }, yes: true });
  expect(compacted).toMatchObject({ outcome: 'done', actions: [{ action: 'compact' }] });

  await cluster.raiseAlarm('NOSPACE', cluster.members[0]!);
  const { actions } = await subject.maintain(ROUTINE);
  expect(actions.map(({ action }) => action).slice(-2)).toEqual(['defrag', 'disarm']);
  expect(await cluster.alarms()).toEqual([]);
  expect(await cluster.etcdctl(['get', LOCK, '--print-value-only'])).toContain('ask Ada');
});
