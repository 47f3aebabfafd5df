// @programs etcd-3.4
/** When a full cluster is compacted manually to the latest revision and accepts no writes, its members report a stale size in use. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { LASTING_LEADER, startCluster } from '../../support/cluster.ts';
import {
  exhaustByHistory,
  expectCareful,
  expectHealthy,
  expectOutcome,
  maintained,
  ROUTINE,
  watchDefrags,
} from '../../support/maintained.ts';
import { removeFolder, temporaryFolder } from '../../support/watchdog.ts';

const QUOTA = 16 * 1024 * 1024;

describe('etcd 3.4', () => {
  let folder: string;
  beforeEach(() => {
    folder = temporaryFolder('stale');
  });
  afterEach(() => removeFolder(folder));

  test('a full cluster that was compacted manually is recovered, although its members still report all space as in use', async () => {
    await using cluster = await startCluster({
      minor: '3.4',
      members: 3,
      quotaBackendBytes: QUOTA,
      proxies: true,
      flags: LASTING_LEADER,
    });
    await exhaustByHistory(cluster);
    const revision = await cluster.revision();
    await cluster.etcdctl(['compact', String(revision), '--physical']);
    // The reported size in use depends on the commits in the meantime. On 3.4 it is usually the entire database.

    const watching = watchDefrags(cluster);
    const result = await maintained({ folder, cluster }).maintain(ROUTINE);
    expectOutcome(result, 'done');
    expect(result.actions.map(({ action }) => action)).toEqual(['defrag', 'defrag', 'move-leader', 'defrag', 'disarm']);
    expectCareful(watching);
    expect(await cluster.alarms()).toEqual([]);
    await expectHealthy(cluster);
  });
});
