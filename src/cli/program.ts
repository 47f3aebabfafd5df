/** Builds the command-line parser: commands, flags and help. */
import { Command } from 'commander';
import { version } from '../version.ts';
import type { Output } from './output/terminal.ts';
import { render } from './output/text.ts';
import type { NamedCommand } from './command.ts';
import { COMMAND_GROUPS, COMMANDS } from './commands.ts';
import { commandHelp, programHelp } from './help/text.ts';

export type Dispatch = (definition: NamedCommand, args: readonly string[], options: Readonly<Record<string, unknown>>) => Promise<void>;

/** Longer lines are hard to read. */
const HELP_WIDTH = 100;

/** @param argv only the commands named in these arguments get their help and flags, because loading all commands is slow */
export async function buildProgram(output: Output, dispatch: Dispatch, argv: readonly string[]): Promise<Command> {
  const width = Math.min(output.width, HELP_WIDTH);
  const program = new Command('etcd-warden')
    .version(version, '-V, --version')
    .exitOverride()
    .configureHelp({ formatHelp: () => render(programHelp(COMMAND_GROUPS), width) })
    // runCli prints the errors.
    .configureOutput({
      writeOut: (text) => output.out(text.trimEnd()),
      writeErr: (text) => output.err(text),
      outputError: () => undefined,
    });
  for (const { name, arguments: args, hidden, load } of COMMANDS) {
    const usage = `${name} ${args ?? ''}`.trim();
    const command = program.command(usage, { hidden: hidden === true });
    if (!argv.includes(name)) continue;
    const [{ definition }, { commandFlags }] = await Promise.all([load(), import('./help/flags.ts')]);
    if (definition.choices !== undefined) command.registeredArguments[0]!.choices(definition.choices);
    const named = { ...definition, name };
    const flags = commandFlags(named);
    for (const { option, repeatable, heading } of flags) {
      if (repeatable) option.argParser((value: string, previous: readonly string[] | undefined) => [...(previous ?? []), value]);
      command.addOption(option.hideHelp(heading === undefined));
    }
    command.configureHelp({ formatHelp: () => render(commandHelp(usage, definition, flags), width) });
    command.action(() => dispatch(named, command.args, command.opts()));
  }
  return program;
}
