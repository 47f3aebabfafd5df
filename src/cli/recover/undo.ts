/** Shows, confirms and runs `recover --undo`. */
import { hasConfiguredStore } from '../../recover/context.ts';
import { findUndeclared, locationOf, othersOf } from '../../recover/decide/members.ts';
import type { Command, UndoDecision } from '../../recover/decide/types.ts';
import { staleLeaderWarningsOf } from '../../recover/decide/undo.ts';
import { restartSteps } from '../../recover/next-steps.ts';
import { gathered } from '../../recover/plan.ts';
import { prepareUndo, readBumpConsent, readWaysFurtherBack } from '../../recover/run/undo.ts';
import { memberText } from '../../util/names.ts';
import { command } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { unwrapped } from '../output/text.ts';
import { type Call, confirmScreen, remoteFlagsOf, resultOf, type Screen } from './call.ts';

export async function undo(call: Call, decision: UndoDecision, given: Command): Promise<CommandResult> {
  const { invocation } = call;
  const { undeclared, endsQuorum } = decision;
  const journal = gathered(call, 'journal');
  const { member } = journal;
  const built = journal.mode === 'rebuild' ? journal : undefined;
  const prepared = await prepareUndo(call, decision, journal, given);
  const { written, loss, steps } = prepared;
  const consent = await readBumpConsent(journal, decision, invocation.options);
  const quorumWarning = `stopping ${memberText(member.name)} ENDS THE QUORUM of cluster ${journal.successor}, which then accepts no writes`;
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the ${built === undefined ? 'join' : 'recovery'} of ${memberText(member.name)} that started at ${journal.stamp}.`,
    facts: [],
    loss,
    warnings: [...(endsQuorum ? [quorumWarning] : []), ...consent.warnings, ...staleLeaderWarningsOf(built)],
    steps,
    json: { endsQuorum, written: written === undefined ? null : { revisions: String(written.revisions), keys: written.keys ?? null } },
  };
  // `--lost` may also name a host or a cluster that only the start of the old member depends on.
  const clusters = undeclared.length === 0 ? [] : [gathered(decision, 'cluster')];
  const answer = await confirmScreen(call, screen, {
    what: `undo it on ${memberText(member.name)}`,
    clusters,
    findRefusal: (lost) => findUndeclared(undeclared, lost) ?? consent.refusal,
  });
  if (answer.kind === 'dry-run') return answer.result;
  const outcome = await prepared.run();
  const again = command('etcd-warden', 'recover', '--undo', ...remoteFlagsOf(invocation));
  const others = othersOf(built?.rebuild.clusters ?? []).map((other) => ({
    title: 'start the other old members; if `recover --join` has stopped one, this does it',
    where: locationOf(other),
    commands: [again],
  }));
  const state = journal.keepsData === true ? `keeps what is in ${member.dataDir}` : 'has its old data and settings again';
  return resultOf(call, screen, outcome, {
    summary: `UNDONE: ${memberText(member.name)} ${state}.`,
    details: (await readWaysFurtherBack(call)).map(unwrapped),
    next: [...others, ...restartSteps(built, 'undone')],
    later: [],
    kept: [],
    cleanUp: [],
    isPartial: journal.owesStores === true && (hasConfiguredStore(call.context) || journal.isPublished === true),
    json: {},
  });
}
