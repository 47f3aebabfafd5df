import type { Backup } from './types.ts';

/** Whether the store has both the manifest and the data of the backup. */
export function isWhole({ copies }: Backup, store: string): boolean {
  return copies.some((copy) => copy.store === store && copy.manifest === 'present' && copy.data === 'present');
}

/** Returns the stores from which the backup can be read. Stores with a verified copy come first. */
export function sourcesOf(backup: Backup): string[] {
  const whole = backup.copies.filter(({ store, check }) => isWhole(backup, store) && check?.outcome !== 'failed');
  return whole.toSorted((a, b) => Number(b.verified) - Number(a.verified)).map(({ store }) => store);
}
