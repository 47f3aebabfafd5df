import type { Disaster } from '../disaster.ts';

export const flappingLeader: Disaster = {
  name: 'the leader changes repeatedly',
  harms: 0,
  async make({ cluster }) {
    for (let turn = 0; turn < 5; turn += 1) {
      const leader = await cluster.leader();
      const [next] = (await cluster.followers()).filter((member) => member.running());
      const { memberId } = await next!.status();
      await cluster.etcdctl(['move-leader', memberId.toString(16)], { endpoints: [leader.direct] });
    }
  },
};
