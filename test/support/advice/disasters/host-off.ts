import { powerOff } from '../../etcd/dead-host.ts';
import { type Disaster, victim } from '../disaster.ts';

export const hostOff: Disaster = {
  name: 'the host of a member drops all packets',
  harms: 1,
  async make(world, random) {
    const member = victim(world, random);
    world.poweredOff.set(member, await powerOff(member));
  },
};
