import { usageError } from '../../../errors.ts';
import { DRY_RUN } from '../../flags.ts';
import { defineCommand } from '../../command.ts';
import { MAINTENANCE_EXIT_CODES } from './compact.ts';

export const definition = defineCommand({
  description:
    'Returns free space in the database files to the file system. Defragmentation pauses a member: it serves no requests in that time. The command therefore defragments one member at a time, the leader last, and continues only when the previous member is healthy again. It shows its plan and asks for confirmation first.\nWithout --all or --member, it defragments only members that exceed a configured threshold.\nIf the NOSPACE alarm is active ("database space exceeded"), `defrag --all` performs the full NOSPACE recovery: it compacts, defragments and disarms the alarm, so that etcd accepts writes again. If a daemon is running, add --no-coordinate. docs/reference/maintenance.md explains the steps and the rules.',
  exitCodes: { ...MAINTENANCE_EXIT_CODES, 130: 'interrupted; a member may still be paused' },
  examples: [
    ['etcd-warden defrag --dry-run', 'show the predicted pause of each member'],
    ['etcd-warden defrag --member m2 --member m3 --endpoints 127.0.0.1:2379', 'defragment two specific members'],
    ['etcd-warden defrag --all --yes', 'defragment every voter; under NOSPACE, perform the full recovery'],
    ['etcd-warden defrag --all --yes --degraded', 'recover from NOSPACE while a member is down'],
  ],
  mainFlags: ['all', 'member', 'degraded', 'dry-run', 'yes', 'endpoints', 'cluster'],
  options: [
    ['--member <name...>', 'defragment this member (name, ID or endpoint); can be repeated'],
    ['--all', 'defragment every voter'],
    ['--degraded', 'under NOSPACE, continue even if a member is down; each pause then makes the whole cluster unavailable'],
    DRY_RUN,
    [
      '--yes',
      'do not ask for confirmation, and accept pauses that make the cluster unavailable, exceed --max-freeze or fall outside the window',
    ],
  ],
  shows: ['metrics-url', 'quota', 'max-freeze', 'settle', 'restart-quiet', 'emergency-keep', 'emergency-keep-revisions', 'quota-share'],
  hasSideEffects: true,
  changesEtcd: () => true,
  async run(invocation) {
    const { options } = invocation;
    const members = (options.member ?? []).flatMap((names) => names.split(',')).filter(Boolean);
    const [all, degraded] = [options.all === true, options.degraded === true];
    if (all && members.length > 0) throw usageError('specify either --all or --member, not both');
    const { runManualMaintenance } = await import('../../maintenance/manual-maintenance.ts');
    return runManualMaintenance(invocation, {
      kind: 'defrag',
      members: members.length === 0 ? 'all' : members,
      // --degraded selects every member that is up, because a single full member keeps NOSPACE active.
      worthwhile: members.length === 0 && !all && !degraded,
      degraded,
      yes: true,
    });
  },
});
