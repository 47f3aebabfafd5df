/** Determines whether an operator has declared the cluster permanently decommissioned. */
import { timeOfId } from '../format/ids.ts';
import { type FactOf, factsOfKind } from './generations/facts.ts';
import { backupsFor } from './choice.ts';
import type { Catalog } from './types.ts';

/** Returns undefined if the cluster was never dismissed, or has written a backup since. */
export function dismissalOf({ facts, backups }: Pick<Catalog, 'facts' | 'backups'>): FactOf<'dismissal'> | undefined {
  const last = factsOfKind(facts, 'dismissal').at(-1);
  if (last === undefined) return undefined;
  // The clock of the host that took the last backup may have been ahead.
  const sinceMs = Math.min(Date.parse(last.time), timeOfId(last.backup ?? '') ?? Infinity);
  const isBack = backupsFor('own', backups).some((backup) => backup.id !== last.backup && backup.timeMs > sinceMs);
  return isBack ? undefined : last;
}
