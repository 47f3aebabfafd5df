/** What the steps of all platforms share: their form and their shell commands. */
import type { Command } from '../../step.ts';
import { memberText } from '../../util/names.ts';
import { command, operands } from '../../util/quote.ts';
import { runBy } from '../../util/script.ts';
import type { MemberSettings, PlanStep } from './types.ts';

export const THIS_HOST = 'this host';
export const EACH_MEMBER_HOST = "each member's host";

type Optional = 'member' | 'notes' | 'commands' | 'answer';

export function step(fields: Omit<PlanStep, Optional> & Partial<Pick<PlanStep, Optional>>): PlanStep {
  return { member: undefined, commands: [], answer: undefined, notes: [], ...fields };
}

export function whereOf({ name, host, here }: Pick<MemberSettings, 'name' | 'host' | 'here'>): string {
  return here === true ? `this host (${memberText(name)})` : `${name} (${host})`;
}

/** A backup before a restore is a precaution, so it must not hold up the restore. */
export const OPTIONAL_BACKUP_NOTE = 'if the backup is refused or fails, follow its hint, or continue without it: no later step needs it';

// Builds the commands of a plan, which operators paste into a POSIX shell.

export { command } from '../../util/quote.ts';

/** Builds a command that runs a script on another host. The arguments in the script must already be quoted. */
export function ssh(host: string, script: Command): Command {
  return runBy(sshTo(host), [script]);
}

/** A member chooses its own name and URLs, and ssh has options that run commands. */
export function sshTo(host: string): string {
  return command('ssh', ...operands(host));
}
