/** Combines the checks of several stores, and remembers where each was found. Pure. */
import { getOrCreate } from '../util/values.ts';
import type { FoundCheck, StoreScan } from './scan.ts';

export interface LocatedCheck extends FoundCheck {
  /** The present name of the store in which this object was found. */
  readonly holder: string;
  /** All listed stores that have an object with this key. */
  readonly holders: readonly string[];
}

/** Returns one entry for each stored object, newest first. */
export function locatedChecksOf(scans: readonly StoreScan[]): LocatedCheck[] {
  const holdersByKey = new Map<string, string[]>();
  const located: LocatedCheck[] = [];
  for (const { store, checks } of scans) {
    for (const found of checks) {
      const holders = getOrCreate(holdersByKey, found.key, () => []);
      holders.push(store);
      located.push({ holder: store, holders, ...found });
    }
  }
  return located.sort(newestFirst);
}

/** Within the same millisecond, failures, holds and unreadable checks sort first. */
function newestFirst(a: FoundCheck, b: FoundCheck): number {
  const caution = ({ kind, check }: FoundCheck): number => Number(kind === 'hold' || check === undefined || check.outcome === 'failed');
  return b.timeMs - a.timeMs || caution(b) - caution(a);
}
