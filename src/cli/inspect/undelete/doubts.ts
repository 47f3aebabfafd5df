/** Words what may be wrong with an undeletion. An operator decides at the prompt, and --yes refuses. */
import type { DeletionGroup } from '../../../inspect/before-deletion/deletion-groups.ts';
import { displayKey } from '../../../inspect/display/text.ts';
import type { Doubt, Staleness } from '../../../inspect/undelete/doubts.ts';
import { formatDurationShort } from '../../../util/units.ts';
import { count } from '../../../util/words.ts';
import type { GetInvocation, UndeleteInvocation } from '../flags.ts';
import { getCommand } from '../get-command.ts';
import { commandFor } from './request.ts';
import { otherNameText, unreadParts } from './unread.ts';

export interface DoubtText {
  readonly message: string;
  /** The way on for a script. */
  readonly hint: string;
  /** Completes the question of the prompt. */
  readonly question: string;
  /** The message replaces the warning about a gap. */
  readonly namesGap?: boolean;
}

/** @param put the `get` that writes the same values */
export function doubtText(invocation: UndeleteInvocation, doubt: Doubt, deletion: DeletionGroup, put: GetInvocation): DoubtText {
  const revisions = `${deletion.first}-${deletion.last}`;
  switch (doubt.kind) {
    case 'rerun':
      return {
        message: `the newer deletion at revision ${doubt.undone.revision} is already undone: ${displayKey(doubt.undone.key)} is back with its value`,
        hint: `To undo the deletion before it too: \`${commandFor(invocation, revisions)}\``,
        question: 'of an earlier deletion',
      };
    case 'stale':
      return {
        message: staleText(invocation, count(doubt.values, 'value'), doubt.oldest),
        hint: `To write that data anyway: \`${getCommand(put, {})}\``,
        question: `from data that is ${ageText(invocation, doubt.oldest)}`,
      };
    case 'other-name':
      return {
        message: `there may be a newer deletion: ${otherNameText(invocation, doubt.otherName, 'a newer backup')}`,
        hint: `To undo the older one: \`${commandFor(invocation, revisions)}\``,
        question: 'although a newer backup was not searched',
      };
    case 'later-gap': {
      const gap = `there may be a newer deletion than that at revision ${deletion.last}: no source has all of revisions ${doubt.gap.first} to ${doubt.gap.last}`;
      return {
        message: [gap, ...unreadParts(invocation, doubt.unread)].join('; '),
        hint: `To undo the known one: \`${commandFor(invocation, revisions)}\``,
        question: 'although a newer deletion may be unknown',
        namesGap: true,
      };
    }
    case 'before-since':
      return beforeSinceText(invocation, deletion);
  }
}

/** @param what such as `2 values` */
export function staleText(invocation: UndeleteInvocation, what: string, staleness: Staleness): string {
  const stale = `${what} may be stale: the data is ${ageText(invocation, staleness)}, and no source has the writes between revision ${staleness.revision} and the deletion`;
  return [stale, ...unreadParts(invocation, staleness.unread)].join('; ');
}

function ageText({ context }: UndeleteInvocation, { seenMs }: Staleness): string {
  return seenMs === undefined ? 'of unknown age' : `${formatDurationShort(Math.max(0, context.now().getTime() - seenMs))} old`;
}

export function beforeSinceText(invocation: UndeleteInvocation, deletion: DeletionGroup): DoubtText {
  return {
    message: `the deletion at revision ${deletion.first} may be older than --since: etcd records no times, and the change log does not have it`,
    hint: `Check the revisions with --dry-run, and name the first one, as in \`${commandFor(invocation, String(deletion.first))}\``,
    question: 'although some may have been deleted earlier',
  };
}
