/** Words what may be wrong with an undeletion. An operator decides at the prompt, and --yes refuses. */
import type { DeletedKey } from '../../../inspect/before-deletion/deleted-keys.ts';
import type { DeletionGroup } from '../../../inspect/before-deletion/deletion-groups.ts';
import type { Past } from '../../../inspect/before-deletion/past.ts';
import type { UndoneDeletion } from '../../../inspect/before-deletion/undone-deletion.ts';
import { displayKey } from '../../../inspect/display/text.ts';
import { formatDurationShort } from '../../../util/units.ts';
import { count } from '../../../util/words.ts';
import type { UndeleteInvocation } from '../flags.ts';
import { commandFor } from './request.ts';
import type { FoundDeletions } from './search.ts';

export interface Doubt {
  readonly message: string;
  /** The way on for a script. */
  readonly hint: string;
  /** Completes the question of the prompt. */
  readonly question: string;
}

interface DoubtInputs {
  readonly found: FoundDeletions;
  readonly deletion: DeletionGroup;
  readonly sinceMs: number | undefined;
  readonly undone?: UndoneDeletion | undefined;
  /** Names a newer backup under another cluster name, with its command. */
  readonly elsewhere?: string | undefined;
  /** Returns the `get` that writes the stale values. */
  readonly staleCommand: () => string;
}

export function findDoubts(invocation: UndeleteInvocation, inputs: DoubtInputs): Doubt[] {
  const doubts = [rerunDoubt, staleDoubt, otherNameDoubt, sinceDoubt].map((find) => find(invocation, inputs));
  return doubts.filter((doubt) => doubt !== undefined);
}

function rerunDoubt(invocation: UndeleteInvocation, { undone, deletion }: DoubtInputs): Doubt | undefined {
  if (undone === undefined) return undefined;
  return {
    message: `the newer deletion at revision ${undone.revision} is already undone: ${displayKey(undone.key)} is back with its value`,
    hint: `To undo the deletion before it too: \`${commandFor(invocation, `${deletion.first}-${deletion.last}`)}\``,
    question: 'of an earlier deletion',
  };
}

function staleDoubt({ context }: UndeleteInvocation, { found, staleCommand }: DoubtInputs): Doubt | undefined {
  const stale = found.keys.filter(({ isExact }) => !isExact);
  if (stale.length === 0) return undefined;
  const oldest = stale.reduce((a, b) => (b.intactUntil < a.intactUntil ? b : a));
  const age = ageText(lastSeenOf(oldest, found.past), context.now());
  const unread = found.unread.map((part) => `; ${part}`).join('');
  return {
    message: `${count(stale.length, 'value')} may be stale: the data is ${age}, and no source has the writes between revision ${oldest.intactUntil} and the deletion${unread}`,
    hint: `To write that data anyway: \`${staleCommand()}\``,
    question: `from data that is ${age}`,
  };
}

/** A gap after the deletion is usually only a warning, because nothing could fill it. */
function otherNameDoubt(invocation: UndeleteInvocation, { elsewhere, found, deletion }: DoubtInputs): Doubt | undefined {
  const mayMissNewer = found.from === undefined && found.gaps.some(({ first }) => first > deletion.last);
  if (elsewhere === undefined || !mayMissNewer) return undefined;
  return {
    message: `there may be a newer deletion: ${elsewhere}`,
    hint: `To undo the older one: \`${commandFor(invocation, `${deletion.first}-${deletion.last}`)}\``,
    question: 'although a newer backup was not searched',
  };
}

function lastSeenOf({ source, intactUntil }: DeletedKey, past: Past): number | undefined {
  const isEndOfBackup = source.kind === 'backup' && String(intactUntil) === source.backup.manifest.revision;
  return isEndOfBackup ? source.backup.asOfMs : lastSeenAt(intactUntil, past);
}

/** Returns the last time at which the cluster is known to have had no later revision. */
export function lastSeenAt(revision: bigint, past: Past): number | undefined {
  const { after } = past.timeOf({ intact: { first: revision, last: revision }, by: revision + 1n });
  return after === undefined ? undefined : Date.parse(after);
}

export function ageText(seenMs: number | undefined, now: Date): string {
  return seenMs === undefined ? 'of unknown age' : `${formatDurationShort(Math.max(0, now.getTime() - seenMs))} old`;
}

/** etcd records no times, so only the change log places a deletion exactly. */
export function sinceDoubt(invocation: UndeleteInvocation, inputs: Omit<DoubtInputs, 'staleCommand'>): Doubt | undefined {
  const { found, deletion, sinceMs } = inputs;
  if (sinceMs === undefined || found.past.isRecorded(deletion.first)) return undefined;
  if ((lastSeenAt(deletion.first - 1n, found.past) ?? -Infinity) >= sinceMs) return undefined;
  return {
    message: `the deletion at revision ${deletion.first} may be older than --since: etcd records no times, and the change log does not have it`,
    hint: `Check the revisions with --dry-run, and name the first one, as in \`${commandFor(invocation, String(deletion.first))}\``,
    question: 'although some may have been deleted earlier',
  };
}
