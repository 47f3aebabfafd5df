/** Follows a printed restore plan, like an operator who has new hosts with the old addresses. */
import { join } from 'node:path';
import { type PrintedPlan, shellWith } from '../restore/follow-plan.ts';
import type { World } from './world.ts';

/** The driver's clients are the only ones, and old directories are kept for a few days. */
const SKIPPED_STEPS = new Set(['stop-clients', 'start-clients', 'restart-logins', 'restart-caches', 'elect-patroni', 'clean-up']);

/** @param line the command that prints the plan */
export async function restoreByPlan({ cluster, directory, flags }: World, line: string): Promise<void> {
  const { paste } = shellWith('3.6', join(directory, 'new-machine'));
  const { steps } = JSON.parse(await paste(`${line} --json`)) as PrintedPlan;
  for (const { name, commands } of steps) {
    if (SKIPPED_STEPS.has(name)) continue;
    if (name === 'stop-etcd') for (const member of cluster.members) if (member.running()) await member.kill('SIGTERM');
    for (const command of commands) {
      const named = name === 'start-etcd' ? /--name[= ](\S+)/.exec(command)?.[1] : undefined;
      const member = cluster.members.find((one) => one.name === named);
      if (member === undefined) await paste(command);
      // The members only become healthy together, so do not wait for each one.
      else await member.restart({ flags: [...(command.match(/--initial-cluster\S*/g) ?? []), '--unsafe-no-fsync', ...flags], wait: false });
    }
  }
}
