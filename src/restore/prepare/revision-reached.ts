import type { PreparedRestore } from './types.ts';

type Source = Pick<PreparedRestore, 'request' | 'summary'> & Partial<Pick<PreparedRestore, 'chosen' | 'survivor'>>;

/** Returns the revision of the source. For a raft log it is an estimate: nearly every entry creates one revision. */
export function revisionReached({ request, summary, chosen, survivor }: Source): bigint {
  const applied = BigInt((survivor?.log?.unapplied ?? 0) - (survivor?.lostEntries ?? 0));
  const ofDatabase = summary?.head.revision ?? BigInt(chosen?.backup.manifest.revision ?? 0);
  return chosen?.recoveryPoint?.revision ?? request.content.revision ?? ofDatabase + applied;
}
