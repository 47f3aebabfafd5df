/** Shows, confirms and runs `recover --statefulset --undo`. */
import { accountOf, unreadable } from '../../../loss/account.ts';
import { usableDiskOf } from '../../../recover/decide/pods.ts';
import { Refusal } from '../../../recover/decide/refusal.ts';
import { restartSteps } from '../../../recover/next-steps.ts';
import { STOPPING_STEPS, undoSteps, undoStops } from '../../../recover/statefulset/steps.ts';
import { writtenOmissionsOf } from '../../../recover/writes.ts';
import { refused } from '../../../restore/errors.ts';
import type { CommandResult } from '../../command.ts';
import { healthyResult, resultOf, type Screen } from '../call.ts';
import { examinePods, helperOf } from './examine.ts';
import { askAboutPods, checkNewClaims, needsNewClaim, placeOf, podsJson, podsText, subjectOf } from './screen.ts';
import type { Session } from './session.ts';
import { openRun, perform } from './run.ts';

export async function undo(session: Session): Promise<CommandResult> {
  const { journal, helpers, set, members } = session;
  if (journal === undefined)
    throw new Refusal(
      'nothing-to-undo',
      `no recovery of the StatefulSet ${set.name} is recorded`,
      'the replacement of one member has no undo',
    );
  const subject = subjectOf(session, journal.cluster, { name: journal.builder, member: members[0]! });
  if (journal.state === 'undone' && journal.owesStores !== true)
    return healthyResult(subject, 'nothing to do: the last recovery was already undone', []);
  const pods = await examinePods(session);
  const isStopping = undoStops(set, journal);
  const moved = pods.filter((pod) => !needsNewClaim(pod) && (journal.oldData[pod.name]?.length ?? 0) > 0);
  const cleaned =
    journal.state === 'undoing' ? [] : moved.filter((pod) => journal.oldData[pod.name]!.some((path) => !pod.moved.includes(path)));
  if (isStopping && cleaned.length > 0 && cleaned.length === moved.length)
    throw refused('the old data is gone from the PVCs, so nothing can be put back', 'to go back, name a backup or a time');
  const touched = isStopping ? pods : [];
  await checkNewClaims(session, touched);
  const run = await openRun(session, pods);
  journal.done = journal.done.filter(
    (name) => !(isStopping && STOPPING_STEPS.includes(name)) && !(journal.owesStores === true && name === 'undo-withdraw'),
  );
  const steps = undoSteps(run, journal).filter(({ name }) => !journal.done.includes(name));
  const newest = pods.find((pod) => usableDiskOf(pod)?.clusterId === journal.successor);
  const written =
    journal.mayHaveServed === true && newest !== undefined
      ? await helpers.run(await helperOf(session, newest), 'readWritten', journal)
      : undefined;
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the recovery that started at ${journal.stamp} in ${placeOf(session)}.`,
    facts: [['found', podsText(pods, journal.successor)]],
    loss: accountOf(
      { kind: 'disk', name: 'the old data', revision: undefined },
      pods.map(({ claim }) => unreadable('disk', claim, 'it was not compared')),
      writtenOmissionsOf(written?.keys),
    ),
    warnings: [
      ...(journal.rebuild.hadQuorum ? [] : ['the old cluster had no quorum, so ETCD WILL BE DOWN as it was before the recovery']),
      ...run.warnings,
      ...(isStopping ? cleaned : []).map(({ name, claim }) => `the old data on ${claim} is gone, so ${name} stays down`),
    ],
    steps,
    json: {
      endsQuorum: false,
      written: written === undefined ? null : { revisions: written.revisions, keys: written.keys ?? null },
      ...podsJson(session, pods),
    },
  };
  const answer = await askAboutPods(subject, screen, { what: `undo it in ${set.name}`, pods, touched });
  if (!Array.isArray(answer)) return answer;
  Object.assign(journal, { state: 'undoing', owesStores: false });
  const outcome = await perform(session, journal, steps);
  return resultOf(subject, screen, outcome, {
    summary: `UNDONE: the pods of ${set.name} start on their old data again.`,
    next: written === undefined ? [] : restartSteps(journal, 'undone'),
    later: [],
    kept: [],
    cleanUp: [],
    isPartial: journal.owesStores === true || outcome.warnings.length > 0,
    json: {},
  });
}
