import { DRY_RUN, TERMINATION_MESSAGE } from '../../flags.ts';
import { defineCommand } from '../../command.ts';
import { MAINTENANCE_EXIT_CODES } from './compact.ts';

export const definition = defineCommand({
  description:
    'Runs one round of the maintenance that is due, as the daemon would: it compacts, defragments and recovers from NOSPACE. It is meant for a timer or a Kubernetes CronJob. It asks for no confirmation, overrides no rule, and needs no store.\nThe times of revisions and the cooldowns are kept in etcd, so it needs no local state. Work that only waits for a cooldown or for the maintenance window is not a failure.',
  exitCodes: MAINTENANCE_EXIT_CODES,
  examples: [
    ['etcd-warden maintain --endpoints 127.0.0.1:2379', 'every ten minutes, from a timer'],
    ['etcd-warden maintain --dry-run', 'show what is due'],
  ],
  mainFlags: ['dry-run', 'endpoints', 'keep-history', 'maintenance-window', 'cluster'],
  options: [DRY_RUN, TERMINATION_MESSAGE],
  shows: ['metrics-url', 'quota', 'keep-history', 'allow-single-member', 'maintenance-window', 'time-zone'],
  hasSideEffects: true,
  changesEtcd: () => true,
  outputs: (_, { terminationMessage }) => ({ files: [terminationMessage] }),
  async run(invocation) {
    return (await import('../../maintenance/scheduled-maintenance.ts')).runScheduledMaintenance(invocation);
  },
});
