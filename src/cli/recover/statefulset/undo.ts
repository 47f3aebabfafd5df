/** Shows and confirms `recover --statefulset --undo`. */
import type { SetRelease, SetUndo } from '../../../recover/decide/pods/types.ts';
import { bumpConsentOf, staleLeaderWarningsOf } from '../../../recover/decide/undo.ts';
import { restartSteps } from '../../../recover/next-steps.ts';
import { abandonedDataOf } from '../../../recover/statefulset/export.ts';
import type { PodJournal } from '../../../recover/statefulset/journal.ts';
import { perform, prepareUndo } from '../../../recover/statefulset/run.ts';
import type { CommandResult } from '../../command.ts';
import { resultOf, type Screen } from '../call.ts';
import { saveWarningsOf, wayBackWithBumpOf } from './export.ts';
import { confirmPlan, placeOf, podsJson, podsText, type SetCall, subjectOf } from './screen.ts';

export async function undo(call: SetCall, plan: SetUndo | SetRelease): Promise<CommandResult> {
  const { session, readings } = call;
  const { pods, written } = readings;
  const { name } = session.set;
  const prepared = await prepareUndo(session, plan, readings);
  const { journal } = prepared;
  const subject = subjectOf(call, journal.cluster, journal.builder);
  const reversal = plan.action === 'undo' ? plan.revertsBump : undefined;
  const consent = bumpConsentOf(reversal, wayBackWithBumpOf(call.invocation, journal, pods), call.invocation.options);
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the recovery that started at ${journal.stamp} in ${placeOf(session)}.`,
    facts: [['found', podsText(pods, journal.successor)]],
    loss: plan.loss,
    warnings: [
      ...warningsOf(plan, journal),
      ...prepared.warnings,
      ...consent.warnings,
      ...(plan.action === 'undo' ? staleLeaderWarningsOf(journal) : []),
    ],
    steps: prepared.steps,
    json: {
      endsQuorum: false,
      written: written === undefined ? null : { revisions: written.revisions, keys: written.keys ?? null },
      ...podsJson(session, pods),
    },
  };
  const answer = await confirmPlan(call, plan, { what: `undo it in ${name}`, subject, screen, refusal: consent.refusal });
  if (answer.kind === 'dry-run') return answer.result;

  const done = await perform(prepared, answer);
  const toSave = saveWarningsOf(call.invocation, abandonedDataOf(journal, pods, plan.loss));
  const outcome = { ...done, warnings: [...done.warnings, ...toSave] };
  const keepsData = plan.action === 'release';
  return resultOf(subject, screen, outcome, {
    summary: keepsData
      ? `PARTLY UNDONE: the settings of ${name} are as before the recovery. Its data was not changed.`
      : `UNDONE: the pods of ${name} start on their old data again.`,
    next: keepsData ? [] : restartSteps(journal, 'undone'),
    later: [],
    kept: [],
    cleanUp: [],
    isPartial: keepsData || journal.owesStores === true || done.warnings.length > 0,
    json: {},
  });
}

function warningsOf(plan: SetUndo | SetRelease, { rebuild }: PodJournal): string[] {
  if (plan.action === 'release') return [`THE DATA IS NOT PUT BACK: ${plan.reason}`];
  const cleaned = plan.cleaned.map(({ name, claim }) => `the old data on ${claim} is gone, so ${name} stays down`);
  if (rebuild.hadQuorum || plan.touched.length === 0) return cleaned;
  return ['the old cluster had no quorum, so ETCD WILL BE DOWN again, unless its pods had only been stopped', ...cleaned];
}
