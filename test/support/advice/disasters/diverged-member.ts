import { changeNeedle } from '../../etcd/member-replacement.ts';
import { type Disaster, victim } from '../disaster.ts';

export const divergedMember: Disaster = {
  name: "a member's data differs from that of the other members",
  harms: 1,
  duties: ['move-data'],
  async make(world, random) {
    await changeNeedle(victim(world, random));
    // Take backups as the daemon would. Each backup is compared with the members.
    for (let count = 0; count < 3; count += 1) await world.shell(`etcd-warden backup --config ${world.configFile}`);
  },
};
