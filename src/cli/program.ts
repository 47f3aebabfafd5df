/** Builds the command-line parser: commands, flags and help. */
import { Command, Option } from 'commander';
import { version } from '../version.ts';
import type { Output } from './output/terminal.ts';
import { fields, render } from './output/text.ts';
import type { CommandDefinition } from './command.ts';
import { COMMANDS } from './commands.ts';
import { SHORT_FLAGS } from './flags.ts';

export interface NamedCommand extends CommandDefinition {
  readonly name: string;
}

export type Dispatch = (definition: NamedCommand, args: readonly string[], options: Readonly<Record<string, unknown>>) => Promise<void>;

/** The general meaning of each exit code. */
export const EXIT_CODES: Readonly<Record<number, string>> = {
  0: 'success',
  1: 'error',
  2: 'invalid command line or configuration',
  3: 'partial success',
  10: 'not found',
  11: 'another process is working on the cluster',
  12: 'an encryption key is missing or wrong',
  13: 'damaged or mismatched data',
  14: 'refused as unsafe',
  15: 'the doctor found a serious problem',
  130: 'interrupted',
};

/** @param argv only the commands named in these arguments get their help and flags, because loading all commands is slow */
export async function buildProgram(output: Output, dispatch: Dispatch, argv: readonly string[]): Promise<Command> {
  const width = Number.isFinite(output.width) ? output.width : 100;
  const program = new Command('etcd-warden')
    .description('Backs up, restores and maintains etcd clusters.')
    .version(version, '-V, --version')
    .exitOverride()
    // By default, commander does not wrap in a narrow terminal.
    .configureHelp({ minWidthToWrap: 10 })
    .configureOutput({
      writeOut: (text) => output.out(text.trimEnd()),
      writeErr: (text) => output.err(text.trimEnd()),
      // runCli prints the errors.
      outputError: () => undefined,
      getOutHelpWidth: () => width,
      getErrHelpWidth: () => width,
    })
    .addHelpText('after', () => {
      const examples = [
        'etcd-warden backup --endpoints 127.0.0.1:2379 --to /var/backups/etcd',
        'etcd-warden list --from /var/backups/etcd',
      ];
      return `\n${exitCodesText(EXIT_CODES, width)}\n\nExamples without a configuration file:\n${examples.map((line) => `  ${line}`).join('\n')}`;
    });
  for (const { name, arguments: args, summary, hidden, load } of COMMANDS) {
    const command = program.command(`${name} ${args ?? ''}`.trim(), { hidden: hidden === true }).summary(summary);
    if (!argv.includes(name)) continue;
    const { definition } = await load();
    await addFlagsAndHelp(command, definition, width);
    command.action(() => dispatch({ ...definition, name }, command.args, command.opts()));
  }
  return program;
}

async function addFlagsAndHelp(command: Command, definition: CommandDefinition, width: number): Promise<void> {
  if (definition.choices !== undefined) command.registeredArguments[0]!.choices(definition.choices);
  const registered = new Set<string>();
  const add = (flags: string, description: string, repeatable: boolean, shown = true): void => {
    const short = SHORT_FLAGS.get(new Option(flags).name());
    const option = new Option(short === undefined ? flags : `${short}, ${flags}`, description);
    // The command's own flag takes precedence, as with `defrag --member`.
    if (registered.has(option.attributeName())) return;
    registered.add(option.attributeName());
    if (repeatable) option.argParser((value: string, previous: readonly string[] | undefined) => [...(previous ?? []), value]);
    command.addOption(shown ? option : option.hideHelp());
  };
  for (const entry of definition.options ?? []) {
    if (typeof entry === 'string') command.optionsGroup(entry);
    else add(entry[0], entry[1], entry[2] !== undefined);
  }
  command.optionsGroup('Options:');
  add('--json', 'print one JSON document (docs/json.md)', false);
  add('--quiet', 'do not print progress', false);
  const { flagOptions } = await import('../config/options/flags.ts');
  for (const scope of ['call', 'daemon', 'cluster', 'store'] as const)
    for (const { name, flags, description, repeatable } of flagOptions(scope))
      add(flags, description, repeatable, (scope === 'call' && name !== 'include-deleted') || definition.shows?.includes(name) === true);
  add('--insecure-transport', 'as in etcdctl: with =false, addresses without a scheme use https', false, false);
  const examples = definition.examples.map(([line, comment]) => `  ${line}\n      ${comment}`).join('\n');
  const exitCodes = definition.exitCodes === undefined ? '' : `${exitCodesText(definition.exitCodes, width)}\n\n`;
  const more = fields([
    ['More flags:', 'etcd-warden config docs'],
    ['General exit codes:', 'etcd-warden --help'],
  ]);
  command.description(definition.description).addHelpText('after', `\n${exitCodes}${render(more, width)}\n\nExamples:\n${examples}`);
}

function exitCodesText(codes: Readonly<Record<number, string>>, width: number): string {
  return `Exit codes:\n${render(fields(Object.entries(codes).map(([code, meaning]) => [`  ${code}`, meaning])), width)}`;
}
