import { freePorts } from '../../network/ports.ts';
import type { Disaster } from '../disaster.ts';

export const wrongEndpoint: Disaster = {
  name: 'nothing listens on the first configured endpoint',
  harms: 0,
  duties: ['correct-endpoints'],
  async make(world) {
    const [port] = await freePorts(1);
    world.configure({ endpoints: [`http://127.0.0.1:${port}`, ...world.cluster.endpoints.slice(1)] });
  },
};
