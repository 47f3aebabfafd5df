import { startAsNewCluster } from '../../etcd/member-replacement.ts';
import type { Disaster } from '../disaster.ts';
import { majorityGone } from './majority-gone.ts';

/** The new cluster has a quorum and most of the endpoints. */
export const majorityEmptied: Disaster = {
  name: 'two of three members were started as a new, empty cluster',
  harms: 2,
  alone: true,
  startsEmpty: true,
  duties: ['move-data', 'restore'],
  async make(world, random) {
    await majorityGone.make(world, random);
    await startAsNewCluster([...world.lost], world.cluster);
  },
};
