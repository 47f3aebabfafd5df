/** Lets the operator choose the zone of the times on the command line: at a prompt, or from two printed commands. */
import { type Readings, readingsOf } from '../../catalog/find.ts';
import { WardenError } from '../../errors.ts';
import { isBackupArgument } from '../backup-arguments.ts';
import { COMMANDS } from '../commands.ts';
import type { Flags, Invocation } from '../command.ts';
import { repeatCommand } from '../rerun.ts';

/** @throws WardenError `time-zone-missing` if nobody can be prompted */
export async function chooseTimeZone(invocation: Invocation<Flags>, { code, message }: WardenError): Promise<Invocation<Flags>> {
  const { prompt, json, options } = invocation;
  const [utc, local] = [inZone(invocation, 'utc'), inZone(invocation, 'local')];
  const mayPrompt = prompt !== undefined && !json && Reflect.get(options, 'yes') !== true;
  if (mayPrompt) return (await prompt(`${message}. Use local time?`)) ? local : utc;
  throw new WardenError(code, message, { hint: `for local time, run \`${repeatCommand(local)}\`. For UTC, run \`${repeatCommand(utc)}\`` });
}

function inZone(invocation: Invocation<Flags>, zone: keyof Readings): Invocation<Flags> {
  const { definition, context } = invocation;
  const withZone = (text: string): string => readingsOf(text, context.now())?.[zone] ?? text;
  const args = invocation.arguments.map((arg, index) => (isBackupArgument(COMMANDS, definition?.name, index) ? withZone(arg) : arg));
  const options = { ...invocation.options };
  for (const flag of ['at', 'since', 'until']) {
    const value = Reflect.get(options, flag) as string | string[] | undefined;
    if (value !== undefined) Reflect.set(options, flag, typeof value === 'string' ? withZone(value) : value.map(withZone));
  }
  return { ...invocation, arguments: args, options };
}
