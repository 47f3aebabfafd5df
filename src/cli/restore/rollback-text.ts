/** Formats the way back from a restore: stop, swap and start. */
import { type Command, lineOf } from '../../step.ts';
import { stampText } from '../../data-dir/moved-away.ts';
import type { FinishedRestore } from '../../restore/flows/restore.ts';
import type { Rollback } from '../../restore/rollback.ts';
import { indentedCommands } from '../output/steps.ts';
import type { Text } from '../output/text.ts';

const INDENT = 3;

export function rollbackText({ rollbacks, brief, plan }: FinishedRestore): Text {
  const byMember = [...rollbacks.values()];
  const swaps = byMember.flatMap(([newest]) => newest?.command ?? []);
  if (swaps.length === 0) return undefined;

  const around = brief?.aroundSwap;
  const hasOtherHosts = plan.members.length > rollbacks.size;
  const earlier = byMember.flatMap(([, ...older]) => older);
  // The StatefulSet plan takes the command from the log of the restore Job, as one line.
  const printed = (command: Command): Command => (plan.platform.name === 'statefulset' ? lineOf(command) : command);
  const commands = around === undefined ? swaps.map(printed) : [around.stop, ...swaps, around.start];
  return [
    headingOf(around !== undefined, hasOtherHosts),
    indentedCommands(commands, INDENT),
    'this deletes no data, but undoes a bump: restart the clients, except Patroni',
    [...new Set(byMember.map(destinationText))],
    earlier.map((rollback) => earlierText({ ...rollback, command: printed(rollback.command) })),
    hasOtherHosts && earlier.length > 0 && 'go back to the same cluster on all hosts',
    byMember.flat().some(({ builtBy }) => builtBy === 'recover') && 'after that, `etcd-warden recover --undo` goes back past the recovery',
  ];
}

function headingOf(hasStopAndStart: boolean, hasOtherHosts: boolean): string {
  if (hasStopAndStart) return hasOtherHosts ? "to roll back, stop all members first, then run each host's own commands:" : 'to roll back:';
  return hasOtherHosts
    ? "to roll back, stop all members, run each host's own command, and start them:"
    : 'to roll back, stop etcd, run this, and start etcd:';
}

/** Says nothing if the only way back leads to the data that was just replaced. */
function destinationText([newest, older]: readonly Rollback[]): string | undefined {
  if (newest === undefined) return undefined;
  if (newest.earlierStamp === undefined && older === undefined) return undefined;
  return `that leads to ${dataText(newest)}`;
}

function earlierText(rollback: Rollback): Text {
  return [`to go further back, to ${dataText(rollback)}, use this \`sh\` command instead:`, indentedCommands([rollback.command], INDENT)];
}

/** An earlier restore may be months ago, so the time matters. The cluster ID lets the operator compare the hosts. */
function dataText({ clusterId, builtBy, earlierStamp }: Rollback): string {
  const origins = { restore: 'the data of an earlier restore', recover: 'the data of a recovery', none: 'the original data' };
  const cluster = clusterId === undefined ? '' : ` (cluster ${clusterId})`;
  const time = earlierStamp === undefined ? 'just before this restore' : `on ${stampText(earlierStamp)}`;
  return `${origins[builtBy ?? 'none']}${cluster}, as it was ${time}`;
}
