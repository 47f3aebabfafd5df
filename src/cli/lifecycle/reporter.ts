/** Reports the progress and the outcome of a command: on the terminal, as JSON, or in the daemon's log. */
import { hasTask, requirementsOf, traitsOf } from '../../config/command-traits.ts';
import { DEFAULT_FILE } from '../../config/load/default-file.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import type { Suggestions } from '../../suggest/current-flags.ts';
import { asError, ERRORS } from '../../errors.ts';
import { type Logger, notableLogger, observeCreatedStores, silentLogger } from '../../telemetry/logger.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { type CommandFailure, describeFailure, printFailure } from '../output/failure.ts';
import { jsonText } from '../output/json.ts';
import { type ProgressLine, progressLine } from '../output/progress.ts';
import { terminalPrompt } from '../output/prompt.ts';
import { type NoteLabel, noteOf, type Output } from '../output/terminal.ts';
import { render, type Text } from '../output/text.ts';
import type { CommandConfig } from './configure.ts';
import type { CommandRequest } from './request.ts';

export class Reporter {
  readonly logger: Logger;
  readonly suggestions: Suggestions;
  readonly progress: ProgressLine;
  /** The log that the operator has requested, or the silent one. */
  readonly #log: Logger;
  readonly #request: CommandRequest;
  readonly #config: CommandConfig;
  /** One line for each store that the command has created. Its path may be a mistake. */
  readonly #created = new Set<string>();
  readonly #warned = new Set<string>();
  /** The line that names the cluster that the command changes, until it is printed. */
  #target: string | undefined;
  /** The notes that wait for the result. Undefined if notes are printed at once. */
  #heldNotes: string[] | undefined;
  /** The reporters of single clusters that hold notes back. */
  readonly #holding = new Set<Reporter>();

  static async open(request: CommandRequest, config: CommandConfig): Promise<Reporter> {
    const logger = await loadLogger(request, config.loaded);
    const suggestions = await loadSuggestions({ ...request, options: config.options }, config.loaded);
    return new Reporter(request, config, logger, suggestions);
  }

  private constructor(request: CommandRequest, config: CommandConfig, logger: Logger, suggestions: Suggestions, showsProgress = true) {
    this.#request = request;
    this.#config = config;
    this.#log = logger;
    const holdsNotes = !request.json && request.definition.leadsWithResult?.(request.args, request.options) === true;
    this.#heldNotes = holdsNotes ? [] : undefined;
    const hasLog = logger !== silentLogger;
    // These explain a wait, such as a stalled upload, so they do not wait for the result.
    const warnAtOnce = (message: string): void => this.progress.note(noteOf(request.output, suggestions.addFlags(message), 'warning'));
    const commandLogger = hasLog ? logger : notableLogger(warnAtOnce);
    const onCreated = (path: string): void => void this.#created.add(`created the store directory ${path}`);
    this.logger = request.isDaemon ? logger : observeCreatedStores(commandLogger, onCreated);
    this.suggestions = suggestions;
    // A log already reports the progress, and its lines would break the live line.
    const quiet = request.options['quiet'] === true || hasLog || !showsProgress;
    this.progress = progressLine(request.output, { quiet });
  }

  async forCluster(config: CommandConfig, { err, showsProgress }: Pick<Output, 'err'> & { showsProgress: boolean }): Promise<Reporter> {
    const request = { ...this.#request, output: { ...this.#request.output, err } };
    const suggestions = await loadSuggestions({ ...request, options: config.options }, config.loaded);
    const reporter = new Reporter(request, config, this.#log, suggestions, showsProgress);
    if (reporter.#heldNotes !== undefined) this.#holding.add(reporter);
    return reporter;
  }

  /** Prints a warning once. */
  warn(warning: string | undefined): void {
    if (warning === undefined || this.#warned.has(warning)) return;
    this.#warned.add(warning);
    if (this.#request.isDaemon) this.logger.warn({}, warning);
    else this.#note(warning, 'warning');
  }

  /** Prints the notes that have waited for the result, and later ones at once. */
  releaseNotes(): void {
    for (const note of this.#heldNotes ?? []) this.progress.note(note);
    this.#heldNotes = undefined;
    for (const reporter of this.#holding) reporter.releaseNotes();
    this.#holding.clear();
  }

  /** The target precedes the prompt, or else the result. On standard error, cron would mail it for each run. */
  setTarget(target: string): void {
    this.#target = `target: ${target}`;
  }

  reportConfigNotes(): void {
    const { isDaemon, argWarnings = [] } = this.#request;
    const { loaded, flagWarnings, local } = this.#config;
    for (const warning of [...argWarnings, ...loaded.warnings, ...flagWarnings]) this.warn(warning);
    const inherited = inheritedNoteOf(loaded);
    if (isDaemon && inherited !== undefined) this.logger.info({}, inherited);
    if (local.found === undefined) return;
    if (isDaemon) this.logger.info({}, local.found.note);
    else this.#note(local.found.note);
  }

  /** Shows immediately what the command waits for. Unresponsive members and stores can take many seconds. */
  reportWaiting(): void {
    const { definition, skipsConfig } = this.#request;
    if (skipsConfig) return;
    const required = requirementsOf(definition.name) ?? [];
    const targets: string[] = [];
    if (required.includes('etcd')) targets.push('the members');
    if (required.includes('stores')) targets.push('the stores');
    if (targets.length > 0) this.progress.update({ step: 'ask', message: `querying ${targets.join(' and ')}` });
  }

  reportSignal(name: string): void {
    this.releaseNotes();
    if (this.#request.isDaemon || name === 'SIGHUP') return;
    const repeat = name === 'SIGINT' ? 'press Ctrl-C' : 'send it';
    this.progress.note(`${name}: stopping; ${repeat} again to exit immediately`);
  }

  /** @returns the exit code */
  reportResult({ exitCode = 0, json: document, text, closing }: CommandResult): number {
    const { output, json } = this.#request;
    this.progress.end();
    if (json && document !== undefined) output.out(jsonText(document));
    if (json || text === undefined) this.#noteCreatedStores();
    else output.out(this.render([this.#target, text, [...this.#created]]));
    this.releaseNotes();
    if (!json && closing !== undefined) output.out(this.render(closing));
    if (exitCode !== 0) this.#explainSources();
    return exitCode;
  }

  /** @returns the exit code */
  reportFailure(error: unknown): number {
    const { options, json, isDaemon } = this.#request;
    this.progress.end();
    const failure = describeFailure(error);
    if (!json) this.#noteCreatedStores();
    if (isDaemon && !json) {
      const message = options['once'] === true ? 'the run cannot continue' : 'the daemon cannot continue';
      this.logger.error({ error: asError(error) }, message);
    } else {
      this.printFailure(failure);
    }
    this.releaseNotes();
    if (failure.exitCode !== ERRORS.usage.exit) this.#noteTarget();
    if (failure.exitCode !== 0) this.#explainSources();
    return failure.exitCode;
  }

  /** Ends the progress line, for a caller that prints the result itself. */
  endWork(): void {
    this.progress.end();
    this.#noteCreatedStores();
  }

  /** Formats a text for standard output, and completes its suggested commands. */
  render(text: Text): string {
    const { width, paint } = this.#request.output;
    return render(text, width, this.suggestions.addFlags, paint).trimEnd();
  }

  printFailure(failure: CommandFailure): void {
    const { output, json } = this.#request;
    printFailure({ ...failure, text: this.suggestions.addFlags(failure.text) }, output, json);
  }

  /** Returns an output that keeps the command's own text apart from the progress line. */
  commandOutput(): Output {
    const { output } = this.#request;
    return {
      ...output,
      write: (piece) => {
        this.progress.pause();
        return output.write(piece);
      },
      err: (text) => this.progress.note(this.suggestions.addFlags(text)),
      note: (message, label) => this.#noteWithFlags(message, label),
    };
  }

  /** Returns a prompt that hides the progress line while it waits. */
  commandPrompt(signal: AbortSignal): Invocation['prompt'] {
    const prompt = this.#request.prompt ?? terminalPrompt(signal);
    if (prompt === undefined) return undefined;
    return (question) => {
      const resume = this.progress.pause();
      this.releaseNotes();
      this.#noteTarget();
      return prompt(question).finally(resume);
    };
  }

  #note(message: string, label?: NoteLabel): void {
    const note = noteOf(this.#request.output, message, label);
    if (this.#heldNotes === undefined) this.progress.note(note);
    else this.#heldNotes.push(note);
  }

  #noteWithFlags(message: string, label: NoteLabel): void {
    this.#note(this.suggestions.addFlags(message), label);
  }

  #noteTarget(): void {
    if (this.#target !== undefined) this.#request.output.err(this.#target);
    this.#target = undefined;
  }

  #noteCreatedStores(): void {
    if (this.#request.options['quiet'] === true) return;
    for (const line of this.#created) this.#note(line);
  }

  /** After a failure, names the etcd of this host that was not used, and inherited limits of compaction. */
  #explainSources(): void {
    const { definition, isDaemon } = this.#request;
    const { local, loaded } = this.#config;
    if (isDaemon) return;
    const limits = hasTask(traitsOf(definition.name), 'maintain') ? inheritedNoteOf(loaded, 'history') : undefined;
    for (const line of [local.obstacle, limits].flatMap((text) => text?.split('\n') ?? [])) this.#note(line);
  }
}

function inheritedNoteOf({ config, entries }: LoadedConfig, protects?: 'history'): string | undefined {
  const added = entries.filter(({ option, isAdded }) => isAdded === true && option.protects === (protects ?? option.protects));
  if (config.file !== undefined || added.length === 0) return undefined;
  return `inherited from ${DEFAULT_FILE}, which --no-config ignores: ${added.map(({ option }) => option.path).join(', ')}`;
}

/** Commands other than `run` log only if `--log-level` is given, because their output is sufficient. */
async function loadLogger({ isDaemon }: CommandRequest, { config, origins }: LoadedConfig): Promise<Logger> {
  const origin = origins['log.level']?.kind;
  const isRequested = origin === 'flag' || origin === 'environment';
  if (!isDaemon && !isRequested) return silentLogger;
  const { createLogger } = await import('../../telemetry/pino.ts');
  return createLogger({ level: config.log.level, format: config.log.format, purpose: isDaemon ? 'daemon' : 'command' });
}

async function loadSuggestions({ definition, options }: CommandRequest, { config, selected }: LoadedConfig): Promise<Suggestions> {
  const { suggestionsOf } = await import('../../suggest/current-flags.ts');
  // Keep only `--config` for `init`: its other flags end up in the configuration file.
  const carried = definition.loadsOwnConfig === true ? { config: options['config'] } : options;
  return suggestionsOf({ options: carried, config, cluster: selected.cluster, directory: process.cwd() });
}
