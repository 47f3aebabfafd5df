/** Implements `recover --statefulset`: shows and confirms what is decided for the StatefulSet. */
import { WardenError } from '../../../errors.ts';
import type { SetPlan } from '../../../recover/decide/pods/types.ts';
import { journalOf, planSetRun, verdictOf } from '../../../recover/statefulset/plan.ts';
import { withSession } from '../../../recover/statefulset/session.ts';
import type { CommandResult } from '../../command.ts';
import { healthyResult, stepProgressOf } from '../call.ts';
import type { RecoverInvocation } from '../flags.ts';
import { exportSetAside } from './export.ts';
import { rebuild, resume } from './rebuild.ts';
import { repair } from './repair.ts';
import { readExportRequest, sessionRequestOf } from './request.ts';
import { type SetCall, subjectOf } from './screen.ts';
import { undo } from './undo.ts';

export async function recoverStatefulSet(invocation: RecoverInvocation): Promise<CommandResult> {
  const context = { ...invocation.context, progress: stepProgressOf(invocation) };
  const toExport = await readExportRequest(invocation);
  try {
    return await withSession(sessionRequestOf(invocation), context, async (session) => {
      if (toExport !== undefined) return exportSetAside(session, toExport);
      const { plan, readings } = await planSetRun(session);
      return show({ invocation, session, readings }, plan);
    });
  } catch (error) {
    // A step that is interrupted has an error of its own.
    if (error !== context.signal.reason || !(error instanceof WardenError)) throw error;
    throw new WardenError(error.code, error.message, { hint: 'no step was running; run the same command again' });
  }
}

function show(call: SetCall, plan: SetPlan): Promise<CommandResult> | CommandResult {
  if (plan.action === 'rebuild') return rebuild(call, plan);
  if (plan.action === 'resume') return resume(call, plan);
  if (plan.action === 'repair') return repair(call, plan);
  if (plan.action !== 'none') return undo(call, plan);
  if (plan.why === 'healthy') return nothingBroken(call, plan.member);
  const { cluster, builder } = journalOf(call.session);
  return healthyResult(subjectOf(call, cluster, builder), 'nothing to do: the last recovery was already undone', []);
}

function nothingBroken(call: SetCall, member: string): CommandResult {
  const { cluster, clusterId, warnings, broken } = verdictOf({ action: 'none', member }, call.readings);
  const scope = call.invocation.options.member === undefined ? '' : ` in ${member}`;
  return healthyResult(subjectOf(call, cluster, member), `nothing is broken${scope}: cluster ${clusterId} has a quorum`, [
    ...warnings,
    ...broken.map((name) => `${name} does not work`),
    'to go back in time, name the source: a backup ID, --latest or --at',
  ]);
}
