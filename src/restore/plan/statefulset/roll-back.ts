/**
 * Builds the commands that put the old data of each volume back. Only its restore Job knows where that data is, so a
 * second Job runs the line from the log of the first.
 */
import type { Command } from '../../../step.ts';
import { enclosed, loop, pipe } from '../../../util/script.ts';
import { createCommands, nameOfJob, waitCommand } from './job-commands.ts';
import { type JobPlan, restoreJobName, ROLLBACK_VARIABLE, rollbackJob } from './jobs.ts';

export interface RollbackCommands {
  readonly create: readonly Command[];
  readonly wait: Command;
}

/** @param kubectl builds a kubectl command for the namespace */
export function rollbackCommands(plan: JobPlan, kubectl: (...args: readonly string[]) => string): RollbackCommands {
  const { members, pattern } = plan.pods;
  const jobs = new Map(members.map((member) => [member.pod.ordinal, rollbackJob(plan, member)]));
  const names = [...jobs.values()].map(nameOfJob);
  const addLine = (ordinal: string): Command => {
    // A Job that was retried has several pods, and `logs job/NAME` would read only one.
    const log = `${kubectl('logs', '--tail=-1', '-c', 'etcd-warden')} -l job-name=${restoreJobName(plan, ordinal)}`;
    return enclosed(`kubectl set env --local -f - -o yaml ${ROLLBACK_VARIABLE}="$(`, pipe(log, "grep -m 1 '^ *sh -ec '"), ')"');
  };
  const showLogs = loop(`for job in ${names.join(' ')}`, [`${kubectl('logs', '--prefix', '-c', 'etcd-warden')} $job`]);
  return {
    create: createCommands(jobs, pattern && rollbackJob(plan, pattern), addLine),
    wait: waitCommand(names, kubectl, [showLogs]),
  };
}
