// @programs etcd-3.4
/** When a full cluster is compacted manually to the latest revision and accepts no writes, its members report a stale size in use. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { STABLE_LEADER, startCluster } from '../../support/etcd/cluster.ts';
import {
  exhaustByHistory,
  expectSafeDefrags,
  expectHealthy,
  expectOutcome,
  maintained,
  ROUTINE,
  watchDefrags,
} from '../../support/maintenance/maintenance.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const QUOTA = 16 * 1024 * 1024;

describe('etcd 3.4', () => {
  let directory: string;
  beforeEach(() => {
    directory = temporaryDirectory('stale');
  });
  afterEach(() => removeDirectory(directory));

  test('a full cluster that was compacted manually is recovered, although its members still report all space as in use', async () => {
    await using cluster = await startCluster({
      minor: '3.4',
      members: 3,
      quotaBackendBytes: QUOTA,
      proxies: true,
      flags: STABLE_LEADER,
    });
    await exhaustByHistory(cluster);
    const revision = await cluster.revision();
    await cluster.etcdctl(['compact', String(revision), '--physical']);
    // The reported size in use depends on the commits in the meantime. On 3.4 it is usually the entire database.

    const watching = watchDefrags(cluster);
    const result = await maintained({ directory, cluster }).maintain(ROUTINE);
    expectOutcome(result, 'done');
    expect(result.actions.map(({ action }) => action)).toEqual(['defrag', 'defrag', 'move-leader', 'defrag', 'disarm']);
    expectSafeDefrags(watching);
    expect(await cluster.alarms()).toEqual([]);
    await expectHealthy(cluster);
  });
});
