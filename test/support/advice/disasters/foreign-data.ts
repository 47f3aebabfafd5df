import type { Cluster } from '../../etcd/cluster.ts';
import { startAsNewCluster } from '../../etcd/member-replacement.ts';
import { type Disaster, victim } from '../disaster.ts';

/**
 * Without a backup, only the higher revision shows which cluster is the real one. The client also writes to the new
 * cluster, and needs at least two minutes to make up this lead.
 */
const LEAD_REVISIONS = 400;

export const foreignData: Disaster = {
  name: 'a member was started as a new cluster',
  harms: 1,
  duties: ['move-data'],
  async make(world, random) {
    const { cluster } = world;
    const isWritable = (await cluster.alarms()).length === 0;
    if (isWritable) await addRevisions(cluster);
    await startAsNewCluster([victim(world, random)], cluster);
  },
};

async function addRevisions(cluster: Cluster): Promise<void> {
  for (let count = 0; count < LEAD_REVISIONS; count++) await cluster.fill({ keys: 1, valueBytes: 1, prefix: '/history/' });
}
