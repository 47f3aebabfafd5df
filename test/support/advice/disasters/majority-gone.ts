import { rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { until } from '../../processes.ts';
import { type Disaster, victim } from '../disaster.ts';

/** The surviving member is running and has every acknowledged write. The only backup is older. */
export const majorityGone: Disaster = {
  name: 'the hosts of two of three members are permanently lost',
  harms: 2,
  alone: true,
  duties: ['restore'],
  async make(world, random) {
    const { cluster, client, harmed, lost } = world;
    world.configure({ restore: { platform: 'plain', dataDir: join(dirname(cluster.members[0]!.dataDir), '{member}') } });
    await world.shell(`etcd-warden backup --config ${world.configFile}`);
    const written = client.acknowledged.size;
    await until(() => client.acknowledged.size > written, 'no write was acknowledged after the backup');
    await client.stop();
    const gone = [victim(world, random), victim(world, random)];
    const last = cluster.members.find((member) => !harmed.has(member))!;
    const { revision } = await (await cluster.leader()).status();
    await until(async () => (await last.status()).revision >= revision, 'the surviving member did not catch up');
    for (const member of gone) {
      await member.kill('SIGKILL');
      rmSync(member.dataDir, { recursive: true });
      lost.add(member);
    }
  },
};
