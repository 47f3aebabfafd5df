/** Decides who gets the warning that other users can read the backups in a store. */
import type { ClusterConfig } from '../config/types.ts';
import { READABLE } from '../store/local/network-share.ts';
import type { StoreNote } from '../store/types.ts';

/** Drops the warning if all clusters that write to the store encrypt their backups. */
export function notesFor<Note extends StoreNote>(
  notes: readonly Note[],
  writers: readonly Pick<ClusterConfig, 'encryption'>[],
): readonly Note[] {
  const hasPlainText = writers.some(({ encryption }) => encryption.recipients.length === 0);
  return hasPlainText ? notes : withoutReadableWarning(notes);
}

export function withoutReadableWarning<Note extends StoreNote>(notes: readonly Note[]): readonly Note[] {
  return notes.filter(({ code }) => code !== READABLE);
}

/** Returns the clusters that write backups or a change log to the store. */
export function writersOf(store: string, clusters: readonly ClusterConfig[]): readonly ClusterConfig[] {
  return clusters.filter(({ backup, changes }) => backup.stores.includes(store) || changes.stores.includes(store));
}
