/** Formats the way back from a restore: stop, swap and start. */
import type { FinishedRestore } from '../../restore/flows/restore.ts';
import type { Rollback } from '../../restore/rollback.ts';
import { indented, type Text, verbatim } from '../output/text.ts';

export function rollbackText({ rollbacks, brief, plan }: FinishedRestore): Text {
  const byMember = [...rollbacks.values()];
  const swaps = byMember.flatMap(([newest]) => newest?.command ?? []);
  if (swaps.length === 0) return undefined;

  const around = brief?.aroundSwap;
  const hasOtherHosts = plan.members.length > rollbacks.size;
  const earlier = byMember.flatMap(([, ...older]) => older);
  return [
    headingOf(around !== undefined, hasOtherHosts),
    commandLines(around === undefined ? swaps : [around.stop, ...swaps, around.start]),
    earlier.map(earlierText),
    hasOtherHosts && earlier.length > 0 && 'go equally far back on all hosts',
    byMember.flat().some(({ builtBy }) => builtBy === 'recover') && 'after that, `etcd-warden recover --undo` goes back past the recovery',
  ];
}

function headingOf(hasStopAndStart: boolean, hasOtherHosts: boolean): string {
  if (hasStopAndStart) return hasOtherHosts ? "to roll back, stop all members first, then run each host's own lines:" : 'to roll back:';
  return hasOtherHosts
    ? "to roll back, stop all members, run each host's own line, and start them:"
    : 'to roll back, stop etcd, run this, and start etcd:';
}

function earlierText({ command, clusterId, builtBy }: Rollback): Text {
  const what = builtBy === undefined ? 'the original data' : 'older data';
  const cluster = clusterId === undefined ? '' : ` (cluster ${clusterId})`;
  return [
    `that leads to the data of an earlier restore, on which etcd has run. For ${what}${cluster}, use this \`sh\` line instead:`,
    commandLines([command]),
  ];
}

function commandLines(lines: readonly string[]): Text {
  return indented(verbatim(lines.join('\n')), 3);
}
