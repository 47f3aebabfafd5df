/** Interactive confirmation prompts. */
import { createInterface } from 'node:readline/promises';
import type { ReadStream, WriteStream } from 'node:tty';
import { refused, WardenError } from '../../errors.ts';
import type { Invocation } from '../command.ts';
import { printable } from './text.ts';
import type { YES } from '../flags.ts';

/**
 * Asks for confirmation before a change, unless `--yes` was given. `--json` implies a script, so there is no prompt.
 * @param what the change, for the error message
 * @param preview the option that shows the plan
 * @throws WardenError `refused` without confirmation
 */
export async function confirm(
  { options, prompt, json }: Invocation<[typeof YES]>,
  what: string,
  question = `${what}?`,
  preview = '--dry-run',
): Promise<void> {
  if (options.yes === true) return;
  if (prompt === undefined || json) throw refused(`confirmation required: ${what}`, `check the plan with ${preview}, then add --yes`);
  if (!(await prompt(printable(question)))) throw new WardenError('refused', 'not confirmed; nothing was changed');
}

interface Terminal {
  readonly stdin: ReadStream;
  readonly stderr: WriteStream;
}

/** Returns undefined without a terminal. Only `y` and `yes` confirm. */
export function terminalPrompt(signal: AbortSignal, terminal: Terminal = process): Invocation['prompt'] {
  if (!terminal.stdin.isTTY || !terminal.stderr.isTTY) return undefined;
  return async (question) => /^\s*y(es)?\s*$/iu.test((await readLine(`${question} [y/N] `, signal, terminal)) ?? '');
}

/** Returns undefined without a terminal. An empty response accepts the suggestion. */
export function terminalQuestion(signal: AbortSignal): ((question: string, suggestion: string) => Promise<string>) | undefined {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return undefined;
  return async (question, suggestion) => {
    const response = await readLine(`${question.split('\n').map(printable).join('\n')} [${suggestion}] `, signal, process);
    if (response === undefined) throw new WardenError('refused', 'no response; nothing was changed');
    return response.trim() || suggestion;
  };
}

/** Returns undefined without a terminal. There is no default: the end of the input counts as an empty response. */
export function terminalInput(signal: AbortSignal): ((question: string) => Promise<string>) | undefined {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return undefined;
  return async (question) => (await readLine(`${printable(question)} `, signal, process)) ?? '';
}

/** @returns undefined at the end of the input */
async function readLine(prompt: string, signal: AbortSignal, { stdin, stderr }: Terminal): Promise<string | undefined> {
  const lines = createInterface({ input: stdin, output: stderr });
  const closed = Promise.withResolvers<undefined>();
  lines.once('close', () => closed.resolve(undefined));
  // In raw mode the terminal sends Ctrl-C as a character, not as a signal.
  lines.once('SIGINT', () => process.kill(process.pid, 'SIGINT'));
  try {
    return await Promise.race([lines.question(prompt, { signal }), closed.promise]);
  } finally {
    lines.close();
  }
}
