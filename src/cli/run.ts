/** Runs a command line: loads the configuration, runs the command and prints its result. */
import { CommanderError, Option } from 'commander';
import type { LoadedConfig } from '../config/load/load.ts';
import { closest } from '../util/suggestions.ts';
import { asError, WardenError, usageError } from '../errors.ts';
import { silentLogger, type Logger } from '../telemetry/logger.ts';
import { adviceForCommand, adviceForFlag } from './foreign-syntax.ts';
import type { LocalEtcd } from './local-etcd.ts';
import { terminalPrompt } from './output/prompt.ts';
import { describeFailure, printFailure } from './output/failure.ts';
import { jsonText } from './output/json.ts';
import { progressLine } from './output/progress.ts';
import { keepRunningOnClosedPipe, type Output, printNote, terminalOutput } from './output/terminal.ts';
import { type Edit, render } from './output/text.ts';
import { buildProgram, type NamedCommand } from './program.ts';
import type { CommandResult, Invocation } from './command.ts';
import { COMMANDS } from './commands.ts';
import type { AdaptedArgs } from './args.ts';

export interface CliEnvironment {
  readonly env: NodeJS.ProcessEnv;
  readonly output: Output;
  /** Whether a command may connect to the etcd that it finds on this host. */
  readonly detectsEtcd?: boolean;
  /** Replaces the interactive confirmation prompt. */
  readonly prompt?: Invocation['prompt'];
}

/** @returns the exit code (docs/errors.md) */
export async function runCli(
  argv: readonly string[],
  environment: CliEnvironment = { env: process.env, output: terminalOutput(), detectsEtcd: true },
): Promise<number> {
  const { output } = environment;
  let json = argv.includes('--json');
  let code = 0;
  let adapted: AdaptedArgs = { args: argv, switched: {} };
  try {
    const run = async (definition: NamedCommand, args: readonly string[], options: Options): Promise<void> => {
      code = await runCommand(definition, args, { ...options, ...withoutOwnFlags(definition, adapted.switched) }, environment);
    };
    const program = await buildProgram(output, run, argv);
    // Skipped for `--help`, because this import takes as long as everything else together.
    if (firstCommandIn(argv) !== undefined) adapted = (await import('./args.ts')).adaptArgs(argv, program);
    json = adapted.args.includes('--json');
    await program.parseAsync(adapted.args, { from: 'user' });
    return code;
  } catch (error) {
    // Commander also throws after it has printed a help text or the version.
    if (error instanceof CommanderError && error.exitCode === 0) return 0;
    const failure = describeFailure(error instanceof CommanderError ? commandLineError(error, argv, adapted.args) : error);
    // Without arguments, commander has already printed the help.
    if (json || argv.length > 0) printFailure(failure, output, json);
    return failure.exitCode;
  }
}

type Options = Readonly<Record<string, unknown>>;

/** Later arguments can also be command names, as in `member list`. */
function firstCommandIn(args: readonly string[]): string | undefined {
  return args.find((arg) => COMMANDS.some(({ name }) => name === arg));
}

/**
 * Turns commander's message into a usage error. Flag values are removed, because they could be secrets.
 * @param parsedArgs the arguments that commander parsed, with the command moved before its flags and their values
 */
function commandLineError(error: CommanderError, argv: readonly string[], parsedArgs: readonly string[]): WardenError {
  const command = error.code === 'commander.unknownCommand' ? undefined : firstCommandIn(parsedArgs);
  const message = error.message.replace(/^error: /, '').replace(/^unknown option '(--?[^=']*)=[^]*?'(?=$|\n)/, "unknown option '$1'");
  return usageError(
    argv.length === 0 ? 'no command was given' : withSuggestion(message.replaceAll('\n', ' ')),
    adviceFor(error, argv) ?? ['etcd-warden', command, '--help'].filter(Boolean).join(' '),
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

/** Returns advice for commands and flags of other tools. */
function adviceFor({ code, message }: CommanderError, argv: readonly string[]): string | undefined {
  if (code === 'commander.unknownCommand') return adviceForCommand(argv);
  if (code === 'commander.unknownOption') {
    const flag = /'(--[^'=]*|-[^-])/.exec(message)?.[1] ?? '';
    return (argv[0]?.startsWith('-') === true ? adviceForCommand(argv) : undefined) ?? adviceForFlag(flag);
  }
  if (code === 'commander.optionMissingArgument' && message.includes("'--cluster "))
    return '--cluster takes the name of a configured cluster; `status` always queries every member, and `defrag --all` defragments all members';
  return undefined;
}

/** A command's own flag, such as `defrag --member`, can have the same name as a configuration option. */
function withoutOwnFlags({ options: own = [] }: NamedCommand, options: Options): Options {
  const names = new Set(own.flatMap((flag) => (typeof flag === 'string' ? [] : new Option(flag[0]).attributeName())));
  return Object.fromEntries(Object.entries(options).filter(([name]) => !names.has(name)));
}

const WAITS_FOR = [
  ['etcd', 'the members'],
  ['stores', 'the stores'],
] as const;

async function runCommand(
  definition: NamedCommand,
  args: readonly string[],
  options: Options,
  environment: CliEnvironment,
): Promise<number> {
  const { output, env } = environment;
  const json = options['json'] === true;
  const isDaemon = definition.name === 'run';
  const [{ loadConfig }, { realFiles }, { DEFAULT_FILE }] = await Promise.all([
    import('../config/load/load.ts'),
    import('../config/load/file-access.ts'),
    import('../config/load/default-file.ts'),
  ]);
  let loaded: LoadedConfig;
  let local: LocalEtcd = {};
  const skipsConfig = definition.loadsOwnConfig === true || definition.ignoresConfig?.(args, options) === true;
  try {
    const input = {
      ...(skipsConfig ? { files: { ...realFiles, stat: () => undefined } } : {}),
      flags: skipsConfig ? {} : withoutOwnFlags(definition, options),
      env: skipsConfig ? {} : env,
      copy: definition.name === 'copy',
      followsSchedule: isDaemon && options['once'] !== true,
      maintenanceFlags: definition.maintenanceFlags === true,
      ...(definition.uses === undefined ? {} : { uses: definition.uses }),
    };
    loaded = loadConfig(input);
    const connects = definition.connects?.(args, options) ?? definition.uses?.includes('etcd') === true;
    if (connects && environment.detectsEtcd === true && !skipsConfig && !loaded.hasConnection && loaded.config.detectEtcd)
      local = await (await import('./local-etcd.ts')).findLocalEtcd(loaded);
    if (local.found !== undefined) loaded = loadConfig({ ...input, local: local.found.connection });
  } catch (error) {
    // The log format set in the file is unknown, because the file failed to load.
    const format = options['logFormat'] ?? env['ETCD_WARDEN_LOG_FORMAT'];
    if (!isDaemon || json || format !== 'json') throw error;
    const { createLogger } = await import('../telemetry/pino.ts');
    const { problems } = error as { problems?: unknown };
    createLogger({ level: 'error', format }).error({ error: asError(error), problems }, 'invalid configuration');
    return describeFailure(error).exitCode;
  }
  if (definition.watchedPrefixes !== true) refusePrefix(definition, loaded);
  const logger = await loadLogger(isDaemon, loaded);
  const { file } = loaded.config;
  // The daemon prints only log lines, because other output would break JSON log parsers.
  for (const warning of loaded.warnings) {
    if (isDaemon) logger.warn({}, warning);
    else printNote(output, warning, 'warning');
  }
  if (local.found !== undefined) {
    if (isDaemon) logger.info({}, local.found.note);
    else printNote(output, local.found.note);
  }
  const explainDefault = (exitCode: number): number => {
    if (exitCode !== 0 && local.obstacle !== undefined && !isDaemon) for (const line of local.obstacle.split('\n')) printNote(output, line);
    return exitCode;
  };
  if (definition.changes === true) keepRunningOnClosedPipe();
  // The log already reports the progress, and its lines would break the live line.
  const progress = progressLine(output, { quiet: options['quiet'] === true || logger !== silentLogger });
  const stop = stopOnSignals((name) => {
    if (!isDaemon) progress.note(`${name}: stopping; ${name === 'SIGINT' ? 'press Ctrl-C' : 'send it'} again to exit immediately`);
  });
  const prompt = environment.prompt ?? terminalPrompt(stop.signal);
  const { flagsOf, withFlags } = await import('./suggested-commands.ts');
  // The other flags of `init` end up in the configuration file.
  const carried = definition.loadsOwnConfig === true ? { config: options['config'] } : options;
  const flagsFor = flagsOf({ options: carried, config: loaded.config, cluster: loaded.selected.cluster, directory: process.cwd() });
  const completeCommands = (text: string): string => withFlags(text, flagsFor);
  // Unresponsive members and stores can take many seconds, so show immediately what the command is waiting for.
  const waitsFor = WAITS_FOR.filter(([use]) => definition.uses?.includes(use) === true && !skipsConfig).map(([, what]) => what);
  if (waitsFor.length > 0) progress.update({ step: 'ask', message: `querying ${waitsFor.join(' and ')}` });
  try {
    const result = await definition.run({
      arguments: args,
      // Another shell may lack the environment variable that selected the file, so suggested commands name the file.
      options: file === undefined || file === DEFAULT_FILE ? options : { config: file, ...options },
      loaded,
      loadWithStores() {
        try {
          return loadConfig({ flags: withoutOwnFlags(definition, options), env, uses: ['etcd', 'stores'], local: loaded.local });
        } catch (error) {
          printNote(output, `cannot look for a recovery in the stores: ${asError(error).message}`, 'warning');
          return undefined;
        }
      },
      output: {
        ...output,
        write: (piece) => (progress.pause(), output.write(piece)),
        err: (text) => progress.note(completeCommands(text)),
      },
      json,
      commands: COMMANDS,
      inPod: (env['KUBERNETES_SERVICE_HOST'] ?? '') !== '',
      prompt:
        prompt &&
        ((question) => {
          const resume = progress.pause();
          return prompt(question).finally(resume);
        }),
      context: {
        config: loaded.config,
        logger,
        signal: stop.signal,
        progress: (event) => progress.update(event),
        now: () => new Date(),
        ...(isDaemon ? {} : { flagsFor }),
      },
    });
    progress.end();
    return explainDefault(print(result, output, json, completeCommands));
  } catch (error) {
    progress.end();
    // If the command reports the interruption itself, its message is more specific than the signal's.
    const reported = error instanceof WardenError && error.code === 'interrupted';
    const reason: unknown = stop.signal.aborted && !reported ? stop.signal.reason : error;
    const failure = describeFailure(reason);
    if (isDaemon && !json)
      logger.error({ error: asError(reason) }, options['once'] === true ? 'the run cannot continue' : 'the daemon cannot continue');
    else printFailure({ ...failure, text: completeCommands(failure.text) }, output, json);
    return explainDefault(failure.exitCode);
  } finally {
    stop.remove();
  }
}

/** The commands that these commands print would name the cluster without its prefix, and so might hit another one. */
function refusePrefix({ name }: NamedCommand, { config: { storePrefix }, selected: { cluster } }: LoadedConfig): void {
  if (storePrefix === undefined) return;
  throw usageError(
    `${name} does not accept a prefix in --cluster`,
    `append the prefix to the address of the store: --from STORE/${storePrefix} --cluster ${cluster}`,
  );
}

/** Commands other than `run` log only if `--log-level` is given, because their output is sufficient. */
async function loadLogger(isDaemon: boolean, { config, origins }: LoadedConfig): Promise<Logger> {
  if (!isDaemon && !['flag', 'environment'].includes(origins['log.level']?.kind ?? '')) return silentLogger;
  const { createLogger } = await import('../telemetry/pino.ts');
  return createLogger({ level: config.log.level, format: config.log.format, purpose: isDaemon ? 'daemon' : 'command' });
}

function print({ exitCode = 0, json: document, text }: CommandResult, output: Output, json: boolean, edit?: Edit): number {
  if (json && document !== undefined) output.out(jsonText(document));
  if (!json && text !== undefined) output.out(render(text, output.width, edit, output.paint).trimEnd());
  return exitCode;
}

/**
 * The first SIGINT or SIGTERM starts a graceful shutdown. The second exits immediately.
 * @param announce called for the first signal
 */
export function stopOnSignals(
  announce: (name: string) => void,
  exit: (code: number) => void = (code) => process.exit(code),
): { signal: AbortSignal; remove: () => void } {
  const controller = new AbortController();
  const stop = (name: NodeJS.Signals): void => {
    if (controller.signal.aborted) {
      exit(130);
      return;
    }
    announce(name);
    const hint = 'no incomplete backup is left behind; the next run removes temporary files';
    controller.abort(new WardenError('interrupted', `stopped by ${name}`, { hint }));
  };
  process.on('SIGINT', stop);
  process.on('SIGTERM', stop);
  return { signal: controller.signal, remove: () => void process.off('SIGINT', stop).off('SIGTERM', stop) };
}
