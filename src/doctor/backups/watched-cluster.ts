import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { command } from '../../util/quote.ts';
import type { Finding } from '../types.ts';

/**
 * Replaces the advice of a finding, because this host cannot back up a cluster that it only watches.
 * @param file the configuration file that defines the stores
 */
export function forWatchedCluster(finding: Finding, cluster: string, file: string | undefined): Finding {
  if (finding.code !== 'too-old' && finding.code !== 'no-backup') return finding;
  const flags = file === undefined || file === DEFAULT_FILE ? [] : ['--config', file];
  return {
    ...finding,
    remedy: 'Check the daemon, cron job or CronJob that backs up this cluster. If the cluster was decommissioned, dismiss it.',
    steps: [
      { title: 'find out why its backups stopped', where: 'the host that takes the backups', commands: [] },
      {
        title: 'if the cluster was decommissioned, dismiss it',
        decision: true,
        commands: [command('etcd-warden', 'dismiss', cluster, ...flags)],
      },
    ],
  };
}
