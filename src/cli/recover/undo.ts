/** Shows, confirms and runs `recover --undo`. */
import { locationOf, othersOf } from '../../recover/decide/members.ts';
import type { UndoDecision } from '../../recover/decide/types.ts';
import { restartSteps } from '../../recover/next-steps.ts';
import { readWritten, undoSteps, type WrittenSince } from '../../recover/undo.ts';
import { command } from '../../util/quote.ts';
import type { CommandResult } from '../command.ts';
import { count, type Text } from '../output/text.ts';
import { ask, type Call, perform, remoteFlagsOf, resultOf, type Screen } from './call.ts';

export async function undo(call: Call, { cluster, undeclared, endsQuorum, again: repeated }: UndoDecision): Promise<CommandResult> {
  const { invocation, context, findings } = call;
  const journal = call.journal!;
  const { member } = journal;
  const built = journal.mode === 'rebuild' ? journal : undefined;
  journal.done = journal.done.filter((name) => !repeated.includes(name));
  const written = built && cluster && (await readWritten(built, context));
  const steps = undoSteps(journal, { lost: invocation.options.lost ?? [], cluster, recorded: findings.recorded });
  const screen: Screen = {
    action: 'undo',
    headline: `Undo the ${built === undefined ? 'join' : 'recovery'} of ${member.name} that started at ${journal.stamp}.`,
    facts: [['lost', written && writtenText(written)]],
    warnings: endsQuorum ? [`stopping ${member.name} ENDS THE QUORUM of cluster ${journal.successor}, which then accepts no writes`] : [],
    steps,
    json: { endsQuorum, written: written === undefined ? null : { revisions: String(written.revisions), keys: written.keys ?? null } },
  };
  // `--lost` may also name a host or a cluster that only the start of the old member depends on.
  const clusters = undeclared.length === 0 ? [] : [cluster!];
  const answer = await ask(call, screen, { what: `undo it on ${member.name}`, undeclared, clusters });
  if (!Array.isArray(answer)) return answer;
  journal.state = 'undoing';
  journal.owesStores = false;
  const outcome = await perform(call, journal, steps);
  const again = command('etcd-warden', 'recover', '--undo', ...remoteFlagsOf(invocation));
  const others = othersOf(built?.rebuild.clusters ?? []).map((other) => ({
    title: 'start the other old members; if `recover --join` has stopped one, this does it',
    where: locationOf(other),
    commands: [again],
  }));
  return resultOf(call, screen, outcome, {
    summary: `UNDONE: ${member.name} has its old data and settings again.`,
    next: [...(built === undefined || written === undefined ? [] : restartSteps(built, 'undone')), ...others],
    later: [],
    kept: [],
    cleanUp: [],
    isPartial: journal.owesStores,
    json: {},
  });
}

export function writtenText({ revisions, keys }: WrittenSince): Text {
  if (revisions <= 0n || (keys?.written === 0 && keys.deleted === 0)) return 'nothing: no client has written to the new cluster';
  if (keys === undefined) return `up to ${revisions} revisions that clients have written to the new cluster. They stay in the new data`;
  const { written, deleted, examples } = keys;
  return [
    `clients have written ${count(written, 'key')} and deleted ${deleted} in the new cluster. That stays only in the new data`,
    examples,
    written > examples.length && `(${written - examples.length} more)`,
  ];
}
