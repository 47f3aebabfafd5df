import { BREAKS } from '../../etcd/member-replacement.ts';
import { type Disaster, victim } from '../disaster.ts';

export const damagedDatabase: Disaster = {
  name: "a member's database is damaged",
  harms: 1,
  duties: ['move-data'],
  make: (world, random) => BREAKS['its database is damaged']!(victim(world, random), world.cluster, world.directory),
};
