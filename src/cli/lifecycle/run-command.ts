/** Runs one command: loads its configuration, calls it, and reports its outcome. */
import { traitsOf } from '../../config/command-traits.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import { asError, usageError, WardenError } from '../../errors.ts';
import { setRefusalPolicy } from '../../store/refused-connections.ts';
import type { CommandResult, Invocation, NamedCommand } from '../command.ts';
import { COMMANDS } from '../commands.ts';
import type { Flags } from '../options.ts';
import { describeFailure } from '../output/failure.ts';
import { keepRunningOnClosedPipe } from '../output/terminal.ts';
import type { CommandConfig } from './configure.ts';
import { withFileHint } from './file-hint.ts';
import { Reporter } from './reporter.ts';
import type { CommandRequest } from './request.ts';
import { stopOnSignals } from './signals.ts';

/**
 * @param onLoggedFailure gets an error of the configuration that is logged instead of thrown
 * @returns the exit code
 */
export async function runCommand(request: CommandRequest, onLoggedFailure: (error: unknown) => Promise<void>): Promise<number> {
  const { definition } = request;
  // This import is lazy, so that `--help` and `--version` do not wait for it.
  const { loadCommandConfig } = await import('./configure.ts');
  let config: CommandConfig;
  try {
    config = await loadCommandConfig(request);
  } catch (error) {
    if (!expectsJsonLog(request)) throw error;
    await onLoggedFailure(error);
    return logInvalidConfig(error);
  }
  if (traitsOf(definition.name).takesClusterPrefix !== true) refusePrefix(definition, config.loaded);

  const reporter = await Reporter.open(request, config);
  reporter.reportConfigNotes();
  reporter.warn(definition.habitWarning?.(request.args, request.options));
  // A command that makes changes ignores a closed pipe, so that `| head` cannot stop it halfway.
  if (definition.hasSideEffects === true) keepRunningOnClosedPipe();
  const onlyReads = definition.onlyReads?.(request.args, request.options) ?? definition.hasSideEffects !== true;
  setRefusalPolicy(onlyReads ? 'give-up' : 'wait');

  const stop = stopOnSignals((name) => reporter.reportSignal(name));
  if (definition.stopsOnHangup === true) stop.includeHangup();
  try {
    if (definition.changesEtcd?.(request.args, request.options) === true)
      await (await import('./target.ts')).reportTarget(request, config.loaded, reporter, stop.signal);
    reporter.reportWaiting();
    await warnOfNewStores(config.loaded, reporter, stop.signal);
    const { withLinkWarnings } = await import('../../util/link-warnings.ts');
    const invocation = invocationOf(request, config, reporter, stop.signal);
    const result = await withLinkWarnings(
      (message) => reporter.warn(message),
      () => runWithinHeadroom(request, invocation),
    );
    return reporter.reportResult(result);
  } catch (error) {
    return reporter.reportFailure(await withFileHint(causeOf(error, stop.signal), request));
  } finally {
    stop.remove();
    setRefusalPolicy('wait');
  }
}

async function runWithinHeadroom({ definition, args, options }: CommandRequest, invocation: Invocation<Flags>): Promise<CommandResult> {
  const { withRestoreHeadroom, withScratchHeadroom } = await import('../../platform/headroom/rule.ts');
  const { config, selected } = invocation.loaded;
  const run = (): Promise<CommandResult> => definition.run(invocation);
  return definition.mayRestore?.(args, options) === true
    ? withRestoreHeadroom(config, run)
    : withScratchHeadroom(config, selected.cluster, run);
}

async function warnOfNewStores({ config, newStoreWarnings = [] }: LoadedConfig, reporter: Reporter, signal: AbortSignal): Promise<void> {
  for (const { store, message } of newStoreWarnings) {
    const { probeIsEmpty } = await import('../../store/emptiness.ts');
    if (await probeIsEmpty(config, store, signal)) reporter.warn(message);
  }
}

/** Reads only the flag and the environment: the log format of a file that failed to load is unknown. */
function expectsJsonLog({ isDaemon, json, options, env }: CommandRequest): boolean {
  const format = options['logFormat'] ?? env['ETCD_WARDEN_LOG_FORMAT'];
  return isDaemon && !json && typeof format === 'string' && format.toLowerCase() === 'json';
}

/** @returns the exit code */
async function logInvalidConfig(error: unknown): Promise<number> {
  const { createLogger } = await import('../../telemetry/pino.ts');
  const logger = createLogger({ level: 'error', format: 'json' });
  const { problems } = error as { problems?: unknown };
  logger.error({ error: asError(error), problems }, 'invalid configuration');
  return describeFailure(error).exitCode;
}

/** Refuses `--cluster PREFIX/NAME`. Suggested commands would name the cluster without its prefix, and so might hit another one. */
function refusePrefix({ name }: NamedCommand, { config: { storePrefix }, selected: { cluster } }: LoadedConfig): void {
  if (storePrefix === undefined) return;
  throw usageError(
    `${name} does not accept a prefix in --cluster`,
    `append the prefix to the address of the store: --from STORE/${storePrefix} --cluster ${cluster}`,
  );
}

function invocationOf(request: CommandRequest, config: CommandConfig, reporter: Reporter, signal: AbortSignal): Invocation<Flags> {
  return {
    arguments: request.args,
    options: config.options,
    loaded: config.loaded,
    loadWithStores: config.loadWithStores,
    warnOfUncheckedSignatures: (cluster) => reporter.warn(config.findSignatureWarning(cluster)),
    output: reporter.commandOutput(),
    json: request.json,
    commands: COMMANDS,
    definition: request.definition,
    inPod: (request.env['KUBERNETES_SERVICE_HOST'] ?? '') !== '',
    prompt: reporter.commandPrompt(signal),
    context: {
      config: config.loaded.config,
      logger: reporter.logger,
      signal,
      progress: (event) => reporter.progress.update(event),
      now: () => new Date(),
      ...(!request.isDaemon && { flagsFor: reporter.suggestions.flagsFor }),
    },
  };
}

/** After a signal, the signal is the cause. But if the command reports the interruption itself, its message is more specific. */
function causeOf(error: unknown, signal: AbortSignal): unknown {
  const reportsInterruption = error instanceof WardenError && error.code === 'interrupted';
  return signal.aborted && !reportsInterruption ? signal.reason : error;
}
