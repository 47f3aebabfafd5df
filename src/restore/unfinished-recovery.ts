/** Decides what an unfinished `recover` means for a restore into the same directory. Pure. */
import { refused, type WardenError } from '../errors.ts';
import { hasBegun, type JournalHead, resumeCommandOf, undoCommandOf } from '../platform/attempts/journals.ts';
import type { Attempts } from '../platform/attempts/read.ts';
import { memberText } from '../util/names.ts';

/**
 * A recovery that has only stopped its member is no obstacle. Its undo may depend on other hosts, which a restore
 * stops, so a refusal would have no way out.
 */
export function refuseOverRecovery({ unfinished, current, setAside }: Attempts): WardenError | undefined {
  if (unfinished === undefined) return undefined;
  const { member, successor, state, isLocked } = unfinished;
  if (isLocked)
    return refused(`\`recover\` is working on ${member.dataDir}`, 'wait for it, or stop it with Ctrl-C. Then run this command again');
  if (!needsUndo(unfinished)) return undefined;

  const message = `an interrupted recovery of ${memberText(member.name)} may keep etcd stopped, or on a private port`;
  const then = 'Then run this command again; a restore needs etcd stopped';
  const hasNewData = successor !== undefined && current?.clusterId === successor;
  const hasOldData = setAside.some(({ reason, stamp }) => reason !== 'rolled-back' && stamp >= unfinished.stamp);
  const cannotBeUndone = state === 'running' && hasNewData && member.hasData === true && !hasOldData;
  if (cannotBeUndone) return refused(message, `its old data is gone, so finish it with \`${resumeCommandOf(unfinished)}\`. ${then}`);
  return refused(message, `take it back with \`${undoCommandOf(unfinished)}\`. ${then}`);
}

/** Whether it may have left changes that only `recover` can take back: settings, a learner, or a claim in the stores. */
function needsUndo(journal: JournalHead): boolean {
  const { state, done, joining, successor } = journal;
  if (!hasBegun(journal)) return false;
  if (state === 'undoing') {
    const owesWithdrawal = journal.mayHaveServed === true && !done.includes('undo-withdraw');
    return !done.includes('undo-restore') || owesWithdrawal;
  }
  if (joining !== undefined) return successor !== undefined && !done.includes('join');
  return !done.includes('record');
}
