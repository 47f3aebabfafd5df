/** Interactive confirmation prompts. */
import { createInterface } from 'node:readline/promises';
import type { ReadStream, WriteStream } from 'node:tty';
import { WardenError } from '../../errors.ts';
import type { Invocation } from '../command.ts';
import { printable } from './text.ts';

/**
 * Asks for confirmation before a change, unless `--yes` was given. `--json` implies a script, so there is no prompt.
 * @param what the change, for the error message
 * @param preview the option that shows the plan
 * @throws WardenError `refused` without confirmation
 */
export async function confirm(
  { options, prompt, json }: Invocation,
  what: string,
  question = `${what}?`,
  preview = '--dry-run',
): Promise<void> {
  if (options['yes'] === true) return;
  if (prompt === undefined || json)
    throw new WardenError('refused', `confirmation required: ${what}`, { hint: `check the plan with ${preview}, then add --yes` });
  if (!(await prompt(printable(question)))) throw new WardenError('refused', 'not confirmed; nothing was changed');
}

/** Returns undefined without a terminal. Only `y` and `yes` confirm. */
export function terminalPrompt(
  signal: AbortSignal,
  { stdin, stderr }: { stdin: ReadStream; stderr: WriteStream } = process,
): Invocation['prompt'] {
  if (!stdin.isTTY || !stderr.isTTY) return undefined;
  return async (question) => {
    const lines = createInterface({ input: stdin, output: stderr });
    const closed = Promise.withResolvers<string>();
    lines.once('close', () => closed.resolve(''));
    // In raw mode the terminal sends Ctrl-C as a character, not as a signal.
    lines.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));
    try {
      const response = await Promise.race([lines.question(`${question} [y/N] `, { signal }), closed.promise]);
      return /^\s*y(es)?\s*$/iu.test(response);
    } finally {
      lines.close();
    }
  };
}
