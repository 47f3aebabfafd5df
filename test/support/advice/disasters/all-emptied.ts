import { dirname, join } from 'node:path';
import { startAsNewCluster } from '../../etcd/member-replacement.ts';
import type { Disaster } from '../disaster.ts';

/** The new cluster looks healthy. Only the backup from before has the data. */
export const allEmptied: Disaster = {
  name: 'all members have lost their volumes, and started empty',
  harms: 2,
  alone: true,
  startsEmpty: true,
  duties: ['restore'],
  async make(world) {
    const { cluster, client, harmed } = world;
    world.configure({ restore: { platform: 'plain', dataDir: join(dirname(cluster.members[0]!.dataDir), '{member}') } });
    await client.stop();
    await world.shell(`etcd-warden backup --config ${world.configFile}`);
    for (const member of cluster.members) harmed.add(member);
    await startAsNewCluster(cluster.members, cluster);
  },
};
