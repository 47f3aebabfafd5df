/** Runs one command: loads its configuration, calls it, and reports its outcome. */
import type { Coverage } from '../../all-clusters/plan.ts';
import { traitsOf } from '../../config/command-traits.ts';
import type { LoadedConfig } from '../../config/load/load.ts';
import { abandonBlockedStores } from '../../disk/disk-timeout.ts';
import { asError, usageError, WardenError } from '../../errors.ts';
import { setRefusalPolicy } from '../../store/refused-connections.ts';
import { exitProcess } from '../../util/runtime/exit.ts';
import type { WholeRun } from '../all-clusters/run-all.ts';
import type { NamedCommand } from '../command.ts';
import { describeFailure } from '../output/failure.ts';
import { keepRunningOnClosedPipe } from '../output/terminal.ts';
import type { CommandConfig } from './configure.ts';
import { withHostCluster } from './host-cluster.ts';
import { causeOf, invoke } from './invoke.ts';
import { nameCoverageOf } from './name-coverage.ts';
import { Reporter } from './reporter.ts';
import { type CommandRequest, withFileHint } from './request.ts';

/**
 * @param onEarlyFailure gets an error that ends the command before its work, if it is reported here instead of thrown
 * @returns the exit code
 */
export async function runCommand(request: CommandRequest, onEarlyFailure: (error: unknown) => Promise<void>): Promise<number> {
  const { definition } = request;
  // This import is lazy, so that `--help` and `--version` do not wait for it.
  const { loadCommandConfig } = await import('./configure.ts');
  let config: CommandConfig;
  try {
    config = await withHostCluster(await loadCommandConfig(request), request);
  } catch (error) {
    if (!expectsJsonLog(request)) throw error;
    await onEarlyFailure(error);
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
  // A crash must not swallow the notes that wait for the result.
  const releaseNotes = (): void => reporter.releaseNotes();
  process.on('exit', releaseNotes);
  try {
    if (definition.changesEtcd?.(request.args, request.options) === true)
      await (await import('./target.ts')).reportTarget(request, config.loaded, reporter, stop.signal);
    const coverage = coverageOf(request, config.loaded);
    if (coverage === undefined) reporter.reportWaiting();
    await warnOfNewStores(config.loaded, reporter, stop.signal);
    const run = { request, config, reporter, signal: stop.signal };
    if (coverage === undefined) return await runOnOneOrAllNames(run);
    const { runOnAllClusters } = await import('../all-clusters/run-all.ts');
    return await runOnAllClusters(run, coverage, onEarlyFailure);
  } catch (error) {
    return reporter.reportFailure(await withFileHint(causeOf(error, stop.signal), request));
  } finally {
    process.off('exit', releaseNotes);
    stop.remove();
    setRefusalPolicy('wait');
  }
}

/** Without a file, only the stores show that there are several clusters. The command lists them before any other work. */
async function runOnOneOrAllNames(run: WholeRun): Promise<number> {
  const { request, config, reporter, signal } = run;
  try {
    return reporter.reportResult(await invoke(request, config, reporter, signal));
  } catch (error) {
    const coverage = nameCoverageOf(request.definition, request.args, request.options);
    if (coverage === undefined || !(error instanceof (await import('../../catalog/load.ts')).SeveralNames)) throw error;
    const { runOnAllNames } = await import('../all-clusters/run-all.ts');
    return runOnAllNames(run, coverage, error.names);
  }
}

/** Returns undefined if the command works on one cluster. */
function coverageOf({ definition, args, options }: CommandRequest, { byCluster, selected }: LoadedConfig): Coverage | undefined {
  const hasSeveralClusters = byCluster !== undefined;
  return hasSeveralClusters && selected.cluster === undefined ? definition.allClusters?.(args, options) : undefined;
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

const BLOCKED_STORE_POLL_MS = 500;

/**
 * The first SIGINT or SIGTERM starts a graceful shutdown. The second exits immediately.
 * @param announce called for the first signal
 */
export function stopOnSignals(
  announce: (name: string) => void,
  exit: (code: number) => void = exitProcess,
): { signal: AbortSignal; includeHangup: () => void; remove: () => void } {
  const controller = new AbortController();
  let storePoll: NodeJS.Timeout | undefined;
  const stop = (name: NodeJS.Signals): void => {
    if (controller.signal.aborted) {
      // Both the shell and the kernel report a lost terminal.
      if (name !== 'SIGHUP') exit(130);
      return;
    }
    announce(name);
    // Clean-up steps ignore the signal, and would wait minutes for a hung store.
    storePoll = setInterval(abandonBlockedStores, BLOCKED_STORE_POLL_MS).unref();
    const hint = 'no incomplete backup is left behind; the next run removes temporary files';
    controller.abort(new WardenError('interrupted', `stopped by ${name}`, { hint }));
  };
  process.on('SIGINT', stop);
  process.on('SIGTERM', stop);
  return {
    signal: controller.signal,
    includeHangup: () => void process.on('SIGHUP', stop),
    remove() {
      clearInterval(storePoll);
      process.off('SIGINT', stop).off('SIGTERM', stop).off('SIGHUP', stop);
    },
  };
}
