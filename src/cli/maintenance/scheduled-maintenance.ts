/** Implements `maintain`: the daemon's round, for a timer or a CronJob. */
import { asError } from '../../errors.ts';
import { maintain, previewMaintenance } from '../../maintenance/maintain.ts';
import { obstaclesOf } from '../../maintenance/obstacles.ts';
import type { Plan } from '../../maintenance/planner/types.ts';
import { clusterOf } from '../../store/stores.ts';
import type { CommandResult, Invocation } from '../command.ts';
import type { DRY_RUN, TERMINATION_MESSAGE } from '../flags.ts';
import { nextWindow, nextWindowText } from '../output/schedule.ts';
import { printNote } from '../output/terminal.ts';
import { chosenCluster } from '../selection.ts';
import { writeTerminationMessage } from '../report-files.ts';
import type { MaintainRequest } from '../../maintenance/types.ts';
import { dryRun, roundCommandResult } from './manual-maintenance.ts';

export async function runScheduledMaintenance(
  invocation: Invocation<[typeof DRY_RUN, typeof TERMINATION_MESSAGE]>,
): Promise<CommandResult> {
  const { context, loaded, options, output } = invocation;
  const messageFile = options.terminationMessage;
  const reportFailure = async (failure: Error | readonly string[]): Promise<void> => {
    if (messageFile === undefined) return;
    await writeTerminationMessage(messageFile, failure).catch((error: unknown) => printNote(output, asError(error).message));
  };
  try {
    const cluster = chosenCluster(loaded);
    const request: MaintainRequest = { cluster, work: { kind: 'routine' }, elected: false, manual: true, withoutDaemon: true };
    const { observation, plan } = await previewMaintenance(request, context);
    const window = nextWindow(clusterOf(loaded.config, cluster).maintenance.window, observation.state.nowMs);
    const windowText = window && nextWindowText('maintenance', window);
    if (options.dryRun === true) {
      const planned = dryRun(request, observation, completeIfDeferred(plan), { yes: true, notices: windowText, recoveryHint: undefined });
      return { ...planned, json: { ...planned.json, window } };
    }
    const round = await maintain(request, context);
    const isDeferred = round.outcome === 'refused' && completeIfDeferred(round.plan).complete;
    const outcome = isDeferred ? (round.actions.length > 0 ? 'done' : 'nothing') : round.outcome;
    if (round.failure !== undefined) await reportFailure([round.failure.message]);
    else if (outcome === 'refused') await reportFailure(obstaclesOf(round.plan).map(({ rule, message }) => `${rule}: ${message}`));
    const result = roundCommandResult({ ...round, outcome }, observation, undefined);
    return { ...result, json: { ...result.json, window }, text: [result.text, windowText] };
  } catch (error) {
    await reportFailure(asError(error));
    throw error;
  }
}

/** Work that waits for its time, such as the maintenance window, is not due. */
function completeIfDeferred(plan: Plan): Plan {
  return plan.action === undefined && obstaclesOf(plan).length === 0 ? { ...plan, complete: true } : plan;
}
