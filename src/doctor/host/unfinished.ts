/** Decides whether a recovery on this host is unfinished, and names the ways out. Pure. */
import { stampText } from '../../data-dir/moved-away.ts';
import { hasBegun, type OpenJournal, resumeCommandOf, undoCommandOf } from '../../platform/attempts/journals.ts';
import type { Step } from '../../step.ts';
import type { Finding } from '../types.ts';
import { memberText } from '../../util/names.ts';

const UNDO = 'etcd-warden recover --undo';

/**
 * A run that has changed nothing need not be finished.
 * @param isHeld etcd or its clients are kept stopped. The journal lacks that step if the run ended within it
 */
export function hasChangedHost(journal: OpenJournal, isHeld: boolean): boolean {
  return isHeld || hasBegun(journal);
}

export function unfinishedFinding(journal: OpenJournal): Finding {
  const { member, state, done, stamp, isLocked } = journal;
  const what = `${state === 'undoing' ? 'the undo of ' : ''}the recovery of ${memberText(member.name)}`;
  const position = done.length === 0 ? 'in its first step' : `after the step ${done.at(-1)}`;
  return {
    code: 'recovery-unfinished',
    subject: member.name,
    measured: `${what} from ${stampText(stamp)} ${isLocked ? `is in progress, ${position}` : `was interrupted ${position}`}`,
    steps: isLocked ? [{ title: 'wait until `etcd-warden recover` ends on this host', commands: [], decision: true }] : waysOut(journal),
  };
}

function waysOut(journal: OpenJournal): Step[] {
  const undo = undoCommandOf(journal);
  const answer = 'what is left to do, then a question';
  if (journal.state === 'undoing') return [{ title: 'finish the undo', commands: [undo], answer }];
  return [
    { title: 'continue the recovery', commands: [resumeCommandOf(journal)], answer },
    { title: 'or take it back, which restores the old data and settings', commands: [undo], decision: true },
  ];
}

/**
 * For a user who may not read the journal.
 * @param trace what the recovery has left on this host, as a sentence
 */
export function tracedFinding(name: string | undefined, trace: string, path: string): Finding {
  return {
    code: 'recovery-unfinished',
    subject: name,
    measured: `a recovery is unfinished or in progress: ${trace}`,
    evidence: [`this user cannot read its journal in ${path}`],
    steps: [
      {
        title: 'as root, run the same `etcd-warden recover` command again. `doctor` prints it',
        commands: ['sudo etcd-warden doctor'],
        decision: true,
      },
      { title: 'or take it back, which restores the old data and settings', commands: [`sudo ${UNDO}`], decision: true },
    ],
  };
}
