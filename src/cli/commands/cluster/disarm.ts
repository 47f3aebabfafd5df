import { DRY_RUN, YES } from '../../flags.ts';
import { defineCommand } from '../../command.ts';
import { MAINTENANCE_EXIT_CODES } from './compact.ts';

export const definition = defineCommand({
  description:
    'Disarms the NOSPACE alarm, so that etcd accepts writes again. Every member must be below 80 % of its quota, or below --quota-share if that is higher. Otherwise etcd would soon raise the alarm again. The command then writes and deletes a key to confirm that writes work. It never disarms CORRUPT.\nThe command shows its plan and asks for confirmation before it changes anything. If there is too little free space, use `defrag --all`.',
  exitCodes: MAINTENANCE_EXIT_CODES,
  examples: [
    ['etcd-warden disarm --endpoints 127.0.0.1:2379', 'after `defrag`'],
    ['etcd-warden disarm --dry-run', 'show what prevents disarming'],
  ],
  mainFlags: ['dry-run', 'yes', 'endpoints', 'cluster'],
  options: [DRY_RUN, YES],
  shows: ['metrics-url', 'quota', 'quota-share'],
  hasSideEffects: true,
  changesEtcd: () => true,
  async run(invocation) {
    const { runManualMaintenance } = await import('../../maintenance/manual-maintenance.ts');
    return runManualMaintenance(invocation, { kind: 'disarm', yes: true });
  },
});
