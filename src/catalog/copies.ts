import type { Backup } from './types.ts';

/** Whether the store has both the manifest and the data of the backup. */
export function hasCompleteCopy({ copies }: Backup, store: string): boolean {
  return copies.some((copy) => copy.store === store && copy.manifest === 'present' && copy.data === 'present');
}

/** Returns the stores from which the backup can be read. Stores with a verified copy come first. */
export function sourcesOf(backup: Backup): string[] {
  const complete = backup.copies.filter(({ store, check }) => hasCompleteCopy(backup, store) && check?.outcome !== 'failed');
  return complete.toSorted((a, b) => Number(b.verified) - Number(a.verified)).map(({ store }) => store);
}

/** Whether the store has host files for a copy in another store, which `backup.filesStores` does not send them to. */
export function hasFilesForOthers({ manifest: { files, stores } }: Backup, store: string, others: readonly string[]): boolean {
  const holders = files?.stores;
  if (holders?.includes(store) !== true) return false;
  const getsOnlyFiles = !stores.includes(store);
  return getsOnlyFiles || others.some((other) => !holders.includes(other));
}
