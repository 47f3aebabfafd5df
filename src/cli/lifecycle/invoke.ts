/** Calls the implementation of a command. */
import { WardenError } from '../../errors.ts';
import type { CommandResult, Flags, Invocation, NamedCommand } from '../command.ts';
import { COMMANDS } from '../commands.ts';
import type { CommandConfig } from './configure.ts';
import type { Reporter } from './reporter.ts';
import type { CommandRequest } from './request.ts';

export async function invoke(
  request: CommandRequest,
  config: CommandConfig,
  reporter: Reporter,
  signal: AbortSignal,
): Promise<CommandResult> {
  const { withLinkWarnings } = await import('../../util/links.ts');
  const invocation = invocationOf(request, config, reporter, signal);
  return withLinkWarnings(
    (message) => reporter.warn(message),
    () => runWithinHeadroom(request, invocation),
  );
}

async function runWithinHeadroom({ definition, args, options }: CommandRequest, invocation: Invocation<Flags>): Promise<CommandResult> {
  const { withRestoreHeadroom, withScratchHeadroom } = await import('../../platform/headroom/rule.ts');
  const { config, selected } = invocation.loaded;
  const run = (): Promise<CommandResult> => runWithTimeZone(definition, invocation);
  return definition.mayRestore?.(args, options) === true
    ? withRestoreHeadroom(config, run)
    : withScratchHeadroom(config, selected.cluster, run);
}

/** If a time without a zone can mean different data, the operator chooses its zone. No command changes anything before that. */
async function runWithTimeZone(definition: NamedCommand, invocation: Invocation<Flags>): Promise<CommandResult> {
  try {
    return await definition.run(invocation);
  } catch (error) {
    if (!(error instanceof WardenError) || error.code !== 'time-zone-missing') throw error;
    const { chooseTimeZone } = await import('./time-zone.ts');
    return definition.run(await chooseTimeZone(invocation, error));
  }
}

function invocationOf(request: CommandRequest, config: CommandConfig, reporter: Reporter, signal: AbortSignal): Invocation<Flags> {
  return {
    arguments: request.args,
    options: config.options,
    loaded: config.loaded,
    instances: config.local.instances,
    loadWithStores: config.loadWithStores,
    heartbeats: config.heartbeats,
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
export function causeOf(error: unknown, signal: AbortSignal): unknown {
  const reportsInterruption = error instanceof WardenError && error.code === 'interrupted';
  return signal.aborted && !reportsInterruption ? signal.reason : error;
}
