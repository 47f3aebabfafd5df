/** Implements `recover --undo`. */
import { listOldData } from '../../recover/host/old-data.ts';
import { locationOf, restartSteps } from '../../recover/next-steps.ts';
import { othersOf } from '../../recover/old-cluster.ts';
import { remainingOf } from '../../recover/steps.ts';
import { proposeUndo, undoSteps, WITHDRAW_STEP, type WrittenSince } from '../../recover/undo.ts';
import { refused } from '../../restore/errors.ts';
import { command } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { listOption } from '../options.ts';
import { count, type Text } from '../output/text.ts';
import { ask, type Call, healthyResult, perform, remoteFlagsOf, resultOf, type Screen } from './call.ts';

export async function undo(call: Call): Promise<CommandResult> {
  const { invocation, context, journal } = call;
  if (journal === undefined)
    throw refused(`no recovery of ${call.member.label} is recorded on this host`, 'run --undo where `recover` ran');
  if (journal.state === 'undone') {
    if (journal.owesStores !== true || context.inputs.stores.length === 0)
      return healthyResult(call, 'nothing to do: the last recovery on this host was already undone', []);
    journal.done = journal.done.filter((name) => name !== WITHDRAW_STEP);
  }
  const { member, joining, done } = journal;
  const isMoved = done.includes(joining === undefined ? 'restore' : 'join') && !done.includes('undo-stop-etcd');
  const now = call.member.identity?.clusterId;
  if (isMoved && now !== undefined && now !== journal.successor)
    throw refused(
      `${member.dataDir} holds cluster ${now} by now, not cluster ${journal.successor}`,
      'go back with a backup instead: `etcd-warden list`',
    );
  if (isMoved && member.hasData && (await listOldData(journal)).length === 0)
    throw refused(
      `the old data of ${member.name} is no longer next to ${member.dataDir}`,
      'go back with a backup instead: `etcd-warden list`',
    );
  const { written, cluster, undeclared } = await proposeUndo(journal, context);
  const steps = undoSteps(journal, listOption(invocation, 'lost'));
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the ${joining === undefined ? 'recovery' : 'join'} of ${member.name} that started at ${journal.stamp}.`,
    facts: [['lost', written && writtenText(written)]],
    warnings: [],
    steps: remainingOf(steps, journal),
    json: { written: written === undefined ? null : { revisions: String(written.revisions), keys: written.keys ?? null } },
  };
  const answer = await ask(call, screen, {
    what: `undo it on ${member.name}`,
    undeclared,
    clusters: cluster === undefined ? [] : [cluster],
  });
  if (!Array.isArray(answer)) return answer;
  journal.state = 'undoing';
  journal.owesStores = false;
  const outcome = await perform(call, journal, steps);
  const again = command('etcd-warden', 'recover', '--undo', ...remoteFlagsOf(invocation));
  const others = othersOf(journal.rebuild?.clusters ?? []).map((other) => ({
    title: 'start the other old members; if `recover --join` has stopped one, this does it',
    where: locationOf(other),
    commands: [again],
  }));
  return resultOf(call, screen, outcome, {
    summary: `UNDONE: ${member.name} has its old data and settings again.`,
    next: [...(written === undefined ? [] : restartSteps(journal, 'undone')), ...others],
    later: [],
    isPartial: journal.owesStores,
    json: {},
  });
}

function writtenText({ revisions, keys }: WrittenSince): Text {
  if (revisions <= 0n || (keys?.written === 0 && keys.deleted === 0)) return 'nothing: no client has written to the new cluster';
  if (keys === undefined) return `up to ${revisions} revisions that clients have written to the new cluster. They stay in the new data`;
  const { written, deleted, examples } = keys;
  return [
    `clients have written ${count(written, 'key')} and deleted ${deleted} in the new cluster. That stays only in the new data`,
    examples,
    written > examples.length && `(${written - examples.length} more)`,
  ];
}
