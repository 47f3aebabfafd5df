import { type Disaster, victim } from '../disaster.ts';

export const memberHung: Disaster = {
  name: 'a member hangs',
  harms: 1,
  async make(world, random) {
    victim(world, random).pause();
  },
};
