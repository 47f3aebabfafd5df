import { defineCommand } from '../../command.ts';
import { COVERS_ALL_CLUSTERS } from '../../flags.ts';
import { STATUS_FLAGS } from '../../status/flags.ts';

export const definition = defineCommand({
  description: `Shows the members with their database sizes, quotas and alarms, the next maintenance step, and the newest backups and drills. For clusters that are only watched, it shows the backups (docs/reference/watch.md).\nProblems come first, each with its cause and the safest next step. A problem causes exit code 1, and a warning does not.\n${COVERS_ALL_CLUSTERS}`,
  exitCodes: {
    0: 'the cluster is healthy and has a recent verified backup',
    1: 'a member is down, quorum is lost, an alarm is active, or the cluster is not protected: its backups are missing, too old, invalid or not accepted',
  },
  examples: [
    ['etcd-warden status', 'with a configuration file'],
    ['etcd-warden status --endpoints 127.0.0.1:2379 --from /var/backups/etcd', 'without a configuration file'],
    ['etcd-warden status --endpoints 127.0.0.1:2379 --cluster-only', 'show only the cluster'],
  ],
  mainFlags: ['verbose', 'endpoints', 'from', 'cluster-only', 'cluster', 'json'],
  options: STATUS_FLAGS,
  allClusters: (_, { watched }) => (watched === true ? undefined : { load: 'light', output: 'overview' }),
  run: async (invocation) => (await import('../../status/status.ts')).status(invocation),
});
