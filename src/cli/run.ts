/** Parses a command line, and runs its command. */
import { Command, CommanderError } from 'commander';
import { asError, usageError, type WardenError } from '../errors.ts';
import { trimEnvironment } from '../util/line-breaks.ts';
import { closest } from '../util/suggestions.ts';
import { version } from '../version.ts';
import type { AdaptedArgs } from './args.ts';
import type { NamedCommand } from './command.ts';
import { COMMAND_GROUPS, COMMANDS } from './commands.ts';
import { adviceForCommand, adviceForExtraArgument, adviceForFlag } from './foreign-syntax.ts';
import { briefCommandHelp, briefProgramHelp, commandHelp, programHelp } from './help/text.ts';
import { type CliEnvironment, type Options, requestOf, withoutOwnFlags } from './lifecycle/request.ts';
import { runCommand } from './lifecycle/run-command.ts';
import { describeFailure, printFailure } from './output/failure.ts';
import { type Output, terminalOutput } from './output/terminal.ts';
import { render } from './output/text.ts';

/** The commands that write a metrics file. */
const UNATTENDED_COMMANDS: ReadonlySet<string> = new Set(['backup', 'run']);

/** @returns the exit code (docs/reference/errors.md) */
export async function runCli(
  argv: readonly string[],
  environment: CliEnvironment = { env: process.env, output: terminalOutput(), detectsEtcd: true },
): Promise<number> {
  const { output, env } = environment;
  trimEnvironment(env);
  let json = argv.includes('--json');
  let code = 0;
  let program: Command | undefined;
  let adapted: AdaptedArgs = { args: argv, switched: {} };
  const onEarlyFailure = async (error: unknown): Promise<void> => {
    if (!UNATTENDED_COMMANDS.has(firstCommandIn(adapted.args) ?? '')) return;
    const { recordEarlyFailure, reportFlagsOf } = await import('./early-failure.ts');
    await recordEarlyFailure(asError(error), reportFlagsOf(argv, env), output);
  };
  try {
    const run = async (definition: NamedCommand, args: readonly string[], options: Options): Promise<void> => {
      const allOptions = { ...options, ...withoutOwnFlags(definition, adapted.switched) };
      code = await runCommand({ ...requestOf(definition, args, allOptions, environment), argWarnings: adapted.warnings }, onEarlyFailure);
    };
    program = await buildProgram(output, run, argv);
    // Skipped for `--help`, because this import takes as long as everything else together.
    if (firstCommandIn(argv) !== undefined) adapted = (await import('./args.ts')).adaptArgs(argv, program);
    json = adapted.args.includes('--json');
    await program.parseAsync(adapted.args, { from: 'user' });
    return code;
  } catch (error) {
    // Commander also throws after it has printed a help text or the version.
    if (error instanceof CommanderError && error.exitCode === 0) return 0;
    const named = program?.commands.find((command) => command.name() === firstCommandIn(adapted.args));
    const cause = error instanceof CommanderError ? commandLineError(error, argv, named) : error;
    const failure = describeFailure(cause);
    // Without arguments, commander has already printed the help.
    if (json || argv.length > 0) printFailure(failure, output, json);
    await onEarlyFailure(cause);
    return failure.exitCode;
  }
}

/** Later arguments can also be command names, as in `member list`. */
function firstCommandIn(args: readonly string[]): string | undefined {
  return args.find((arg) => COMMANDS.some(({ name }) => name === arg));
}

/**
 * Turns commander's message into a usage error. Flag values are removed, because they could be secrets.
 * @param named the command that the arguments name
 */
function commandLineError(error: CommanderError, argv: readonly string[], named: Command | undefined): WardenError {
  const command = error.code === 'commander.unknownCommand' ? undefined : named;
  const message = error.message.replace(/^error: /, '').replace(/^unknown option '(--?[^=']*)=[^]*?'(?=$|\n)/, "unknown option '$1'");
  return usageError(
    argv.length === 0 ? 'no command was given' : withSuggestion(message.replaceAll('\n', ' ')),
    adviceFor(error, argv, command) ?? ['etcd-warden', command?.name(), '--help'].filter(Boolean).join(' '),
  );
}

/** Commander only suggests commands with nearly the same spelling, and is case-sensitive. */
function withSuggestion(message: string): string {
  const known = /^unknown command '([^']*)'$/.exec(message);
  if (known !== null)
    return `${message}${didYouMean(
      known[1]!,
      COMMANDS.map(({ name }) => name),
    )}`;
  const choice = /^command-argument value '([^']*)' is invalid for argument '([^']*)'\. (Allowed choices are (.*)\.)$/.exec(message);
  if (choice === null) return message;
  const [, value = '', argument = '', allowed = '', choices = ''] = choice;
  return `unknown ${argument} '${value}'${didYouMean(value, choices.split(', '))}. ${allowed}`;
}

function didYouMean(value: string, known: readonly string[]): string {
  const near = closest(value, known);
  return near === undefined ? '' : ` (Did you mean ${near}?)`;
}

function adviceFor({ code, message }: CommanderError, argv: readonly string[], command: Command | undefined): string | undefined {
  if (code === 'commander.unknownCommand') return adviceForCommand(argv);
  if (code === 'commander.unknownOption') {
    const flag = /'(--[^'=]*|-[^-])/.exec(message)?.[1] ?? '';
    return (argv[0]?.startsWith('-') === true ? adviceForCommand(argv) : undefined) ?? adviceForFlag(flag, command?.name());
  }
  if (code === 'commander.excessArguments' && command !== undefined) return adviceForExtraArgument(command.name(), command.args);
  if (code === 'commander.optionMissingArgument' && message.includes("'--cluster "))
    return '--cluster takes the name of a configured cluster; `status` always queries every member, and `defrag --all` defragments all members';
  return undefined;
}

export type Dispatch = (definition: NamedCommand, args: readonly string[], options: Readonly<Record<string, unknown>>) => Promise<void>;

/** Longer lines are hard to read. */
const HELP_WIDTH = 100;

/** @param argv only the commands named in these arguments get their help and flags, because loading all commands is slow */
export async function buildProgram(output: Output, dispatch: Dispatch, argv: readonly string[]): Promise<Command> {
  const width = Math.min(output.width, HELP_WIDTH);
  const isBrief = argv.length === 0 || (argv.includes('-h') && !argv.includes('--help'));
  const [helpOfProgram, helpOfCommand] = isBrief ? [briefProgramHelp, briefCommandHelp] : [programHelp, commandHelp];
  const program = new Command('etcd-warden')
    .version(version, '-V, --version')
    .exitOverride()
    .configureHelp({ formatHelp: () => render(helpOfProgram(COMMAND_GROUPS), width) })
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
    command.configureHelp({ formatHelp: () => render(helpOfCommand(usage, named, flags), width) });
    command.action(() => dispatch(named, command.args, command.opts()));
  }
  return program;
}
