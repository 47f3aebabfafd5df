import { setTimeout as delay } from 'node:timers/promises';
import type { Disaster } from '../disaster.ts';

/** This is not a disaster in itself: an operator's commands and the daemon must not interfere with each other. */
export const daemonRuns: Disaster = {
  name: 'a daemon is also running',
  harms: 0,
  async make(world) {
    world.startDaemon();
    await delay(3_000);
  },
};
