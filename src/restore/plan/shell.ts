/** Builds the commands of a plan, which operators paste into a POSIX shell. */
import type { Command } from '../../step.ts';
import { command, operands } from '../../util/quote.ts';
import { runBy } from '../../util/script.ts';

export { command } from '../../util/quote.ts';

/** Builds a command that runs a script on another host. The arguments in the script must already be quoted. */
export function ssh(host: string, script: Command): Command {
  return runBy(sshTo(host), [script]);
}

/** A member chooses its own name and URLs, and ssh has options that run commands. */
export function sshTo(host: string): string {
  return command('ssh', ...operands(host));
}
