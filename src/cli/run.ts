/** Runs a command line: loads the configuration, runs the command and prints its result. */
import { CommanderError, Option } from 'commander';
import type { LoadedConfig } from '../config/load.ts';
import { closest } from '../config/suggest.ts';
import { asError, WardenError, usageError } from '../errors.ts';
import { silentLogger, type Logger } from '../telemetry/logger.ts';
import { adviceForCommand, adviceForFlag } from './foreign.ts';
import { askAtTerminal } from './output/ask.ts';
import { describeFailure, printFailure } from './output/failure.ts';
import { jsonText } from './output/json.ts';
import { progressLine } from './output/progress.ts';
import { keepWorkingWithoutReader, type Output, printNote, terminalOutput } from './output/terminal.ts';
import { type Edit, render } from './output/text.ts';
import { buildProgram, type NamedVerb } from './program.ts';
import type { Answer, Invocation } from './verb.ts';
import { VERBS } from './verbs.ts';
import type { Adapted } from './words.ts';

export interface CliEnvironment {
  readonly env: NodeJS.ProcessEnv;
  readonly output: Output;
  /** Replaces the interactive confirmation prompt. */
  readonly ask?: Invocation['ask'];
}

/** @returns the exit code (docs/errors.md) */
export async function runCli(
  words: readonly string[],
  environment: CliEnvironment = { env: process.env, output: terminalOutput() },
): Promise<number> {
  const { output } = environment;
  let json = words.includes('--json');
  let code = 0;
  let adapted: Adapted = { words, switched: {} };
  try {
    const run = async (verb: NamedVerb, args: readonly string[], options: Options): Promise<void> => {
      code = await runVerb(verb, args, { ...options, ...withoutOwnFlags(verb, adapted.switched) }, environment);
    };
    const program = await buildProgram(output, run, words);
    // Skipped for `--help`, because this import takes as long as everything else together.
    if (firstCommandIn(words) !== undefined) adapted = (await import('./words.ts')).adaptWords(words, program);
    json = adapted.words.includes('--json');
    await program.parseAsync(adapted.words, { from: 'user' });
    return code;
  } catch (error) {
    // Commander also throws after it has printed a help text or the version.
    if (error instanceof CommanderError && error.exitCode === 0) return 0;
    const failure = describeFailure(error instanceof CommanderError ? wrongWords(error, words, adapted.words) : error);
    // Without arguments, commander has already printed the help.
    if (json || words.length > 0) printFailure(failure, output, json);
    return failure.exitCode;
  }
}

type Options = Readonly<Record<string, unknown>>;

/** Later arguments can also be command names, as in `member list`. */
function firstCommandIn(args: readonly string[]): string | undefined {
  return args.find((arg) => VERBS.some(({ name }) => name === arg));
}

/**
 * Turns commander's message into a usage error. Flag values are removed, because they could be secrets.
 * @param parsedArgs the arguments that commander parsed, with the command moved before its flags and their values
 */
function wrongWords(error: CommanderError, words: readonly string[], parsedArgs: readonly string[]): WardenError {
  const command = error.code === 'commander.unknownCommand' ? undefined : firstCommandIn(parsedArgs);
  const sentence = error.message.replace(/^error: /, '').replace(/^unknown option '(--?[^=']*)=[^]*?'(?=$|\n)/, "unknown option '$1'");
  return usageError(
    words.length === 0 ? 'no command was given' : withSuggestion(sentence.replaceAll('\n', ' ')),
    adviceFor(error, words) ?? ['etcd-warden', command, '--help'].filter(Boolean).join(' '),
  );
}

/** Commander only suggests commands with nearly the same spelling, and is case-sensitive. */
function withSuggestion(sentence: string): string {
  const known = /^unknown command '([^']*)'$/.exec(sentence);
  if (known !== null)
    return `${sentence}${didYouMean(
      known[1]!,
      VERBS.map(({ name }) => name),
    )}`;
  const choice = /^command-argument value '([^']*)' is invalid for argument '([^']*)'\. (Allowed choices are (.*)\.)$/.exec(sentence);
  if (choice === null) return sentence;
  const [, word = '', argument = '', allowed = '', choices = ''] = choice;
  return `unknown ${argument} '${word}'${didYouMean(word, choices.split(', '))}. ${allowed}`;
}

function didYouMean(word: string, known: readonly string[]): string {
  const near = closest(word, known);
  return near === undefined ? '' : ` (Did you mean ${near}?)`;
}

/** Returns advice for commands and flags of other tools. */
function adviceFor({ code, message }: CommanderError, words: readonly string[]): string | undefined {
  if (code === 'commander.unknownCommand') return adviceForCommand(words);
  if (code === 'commander.unknownOption') {
    const flag = /'(--[^'=]*|-[^-])/.exec(message)?.[1] ?? '';
    return (words[0]?.startsWith('-') === true ? adviceForCommand(words) : undefined) ?? adviceForFlag(flag);
  }
  if (code === 'commander.optionMissingArgument' && message.includes("'--cluster "))
    return '--cluster takes the name of a configured cluster; `status` always queries every member, and `defrag --all` defragments all members';
  return undefined;
}

/** A command's own flag, such as `defrag --member`, can have the same name as a configuration option. */
function withoutOwnFlags({ options: own = [] }: NamedVerb, options: Options): Options {
  const names = new Set(own.map(([flags]) => new Option(flags).attributeName()));
  return Object.fromEntries(Object.entries(options).filter(([name]) => !names.has(name)));
}

const WAITS_FOR = [
  ['etcd', 'the members'],
  ['stores', 'the stores'],
] as const;

async function runVerb(verb: NamedVerb, args: readonly string[], options: Options, environment: CliEnvironment): Promise<number> {
  const { output, env } = environment;
  const json = options['json'] === true;
  const withoutConfig = verb.withoutConfig?.[args[0] ?? ''];
  if (withoutConfig !== undefined) return print(await withoutConfig(), output, json);
  const daemon = verb.name === 'run';
  const [{ loadConfig }, { realFiles }, { DEFAULT_FILE }] = await Promise.all([
    import('../config/load.ts'),
    import('../config/files.ts'),
    import('../config/choose-file.ts'),
  ]);
  let loaded: LoadedConfig;
  const alone = verb.needsNoConfigWith?.some((flag) => options[flag] !== undefined) === true;
  try {
    loaded = loadConfig({
      ...(alone ? { files: { ...realFiles, stat: () => undefined } } : {}),
      flags: alone ? {} : withoutOwnFlags(verb, options),
      env: alone ? {} : env,
      copy: verb.name === 'copy',
      maintenanceFlags: verb.maintenanceFlags === true,
      ...(verb.uses === undefined ? {} : { uses: verb.uses }),
    });
  } catch (error) {
    // The log format set in the file is unknown, because the file failed to load.
    const format = options['logFormat'] ?? env['ETCD_WARDEN_LOG_FORMAT'];
    if (!daemon || json || format !== 'json') throw error;
    const { createLogger } = await import('../telemetry/pino.ts');
    const { problems } = error as { problems?: unknown };
    createLogger({ level: 'error', format }).error({ error: asError(error), problems }, 'invalid configuration');
    return describeFailure(error).exitCode;
  }
  const logger = await loggerFor(daemon, loaded);
  const { file } = loaded.config;
  // The daemon prints only log lines, because other output would break JSON log parsers.
  for (const warning of loaded.warnings) {
    if (daemon) logger.warn({}, warning);
    else printNote(output, warning, 'warning');
  }
  if (verb.changes === true) keepWorkingWithoutReader();
  // The log already reports the progress, and its lines would break the live line.
  const progress = progressLine(output, { quiet: options['quiet'] === true || logger !== silentLogger });
  const stop = stopOnSignals((name) => {
    if (!daemon) progress.note(`${name}: stopping; ${name === 'SIGINT' ? 'press Ctrl-C' : 'send it'} again to exit immediately`);
  });
  const ask = environment.ask ?? askAtTerminal(stop.signal);
  const { flagsOf, withFlags } = await import('./suggested.ts');
  const flagsFor = flagsOf({ options, config: loaded.config, cluster: loaded.selected.cluster, folder: process.cwd() });
  const whole = (text: string): string => withFlags(text, flagsFor);
  // Unresponsive members and stores can take many seconds, so show immediately what the command is waiting for.
  const waitsFor = WAITS_FOR.filter(([use]) => verb.uses?.includes(use) === true && !alone).map(([, what]) => what);
  if (waitsFor.length > 0) progress.update({ step: 'ask', message: `querying ${waitsFor.join(' and ')}` });
  try {
    const answer = await verb.run({
      arguments: args,
      // Another shell may lack the environment variable that selected the file, so suggested commands name the file.
      options: file === undefined || file === DEFAULT_FILE ? options : { config: file, ...options },
      loaded,
      output: { ...output, write: (piece) => (progress.pause(), output.write(piece)), err: (text) => progress.note(whole(text)) },
      json,
      ask:
        ask &&
        ((question) => {
          const resume = progress.pause();
          return ask(question).finally(resume);
        }),
      context: {
        config: loaded.config,
        logger,
        signal: stop.signal,
        progress: (event) => progress.update(event),
        now: () => new Date(),
        ...(daemon ? {} : { flagsFor }),
      },
    });
    progress.end();
    return print(answer, output, json, whole);
  } catch (error) {
    progress.end();
    // If the command reports the interruption itself, its message is more specific than the signal's.
    const reported = error instanceof WardenError && error.code === 'interrupted';
    const reason: unknown = stop.signal.aborted && !reported ? stop.signal.reason : error;
    const failure = describeFailure(reason);
    if (daemon && !json) logger.error({ error: asError(reason) }, 'the daemon cannot continue');
    else printFailure({ ...failure, text: whole(failure.text) }, output, json);
    return failure.exitCode;
  } finally {
    stop.remove();
  }
}

/** Commands other than `run` log only if `--log-level` is given, because their output is sufficient. */
async function loggerFor(daemon: boolean, { config, origins }: LoadedConfig): Promise<Logger> {
  if (!daemon && !['flag', 'environment'].includes(origins['log.level']?.kind ?? '')) return silentLogger;
  const { createLogger } = await import('../telemetry/pino.ts');
  return createLogger({ level: config.log.level, format: config.log.format, purpose: daemon ? 'daemon' : 'command' });
}

function print({ exitCode = 0, json: document, text }: Answer, output: Output, json: boolean, edit?: Edit): number {
  if (json && document !== undefined) output.out(jsonText(document));
  if (!json && text !== undefined) output.out(render(text, output.width, edit).trimEnd());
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
