import { BREAKS } from '../../etcd/member-replacement.ts';
import { type Disaster, victim } from '../disaster.ts';

export const foreignData: Disaster = {
  name: 'a member was started as a new cluster',
  harms: 1,
  duties: ['move-data'],
  make: (world, random) => BREAKS['it was started as a new cluster']!(victim(world, random), world.cluster, world.directory),
};
