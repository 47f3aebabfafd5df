/** Builds the commands of a plan, which operators paste into a POSIX shell. */
import type { Command } from '../../step.ts';
import { quote } from '../../util/quote.ts';
import { runBy } from '../../util/script.ts';

export { command } from '../../util/quote.ts';

/** Builds a command that runs a script on another host. The arguments in the script must already be quoted. */
export function ssh(host: string, script: Command): Command {
  return runBy(`ssh ${quote(host)}`, [script]);
}
