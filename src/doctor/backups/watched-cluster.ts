import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import { command } from '../../util/quote.ts';
import type { Finding } from '../types.ts';
import type { Step } from '../../step.ts';
import { completeCommand, type FlagsFor, withCommands } from '../../suggest/complete.ts';

/**
 * Replaces the advice of a finding, because this host cannot back up a cluster that it only watches.
 * @param file the configuration file that defines the stores
 */
export function forWatchedCluster(finding: Finding, cluster: string, file: string | undefined): Finding {
  const isMissingBackup = finding.code === 'too-old' || finding.code === 'no-backup';
  const advised = isMissingBackup ? withDismissal(finding, cluster) : finding;
  if (file === undefined || file === DEFAULT_FILE || advised.steps === undefined) return advised;
  // The commands name the cluster already.
  const flagsFor: FlagsFor = (args) => (args.includes('--config') ? [] : ['--config', file]);
  const complete = (step: Step): Step => (step.where === undefined ? withCommands(step, (line) => completeCommand(line, flagsFor)) : step);
  return { ...advised, steps: advised.steps.map(complete) };
}

function withDismissal(finding: Finding, cluster: string): Finding {
  return {
    ...finding,
    remedy: 'Check the daemon, cron job or CronJob that backs up this cluster. If the cluster was decommissioned, dismiss it.',
    steps: [
      { title: 'find out why its backups stopped', where: 'the host that takes the backups', commands: [] },
      {
        title: 'if the cluster was decommissioned, dismiss it',
        decision: true,
        commands: [command('etcd-warden', 'dismiss', cluster)],
      },
    ],
  };
}
