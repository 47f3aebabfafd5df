/** The state of the copies of a backup: which are usable, and which a store may have expired or archived. Pure. */
import { timeOfId } from '../format/ids.ts';
import { command } from '../util/quote.ts';
import type { Backup, Catalog, Copy, StoreExpiry } from './types.ts';

/** The clock of the store may be ahead of ours. */
const MAX_CLOCK_SKEW_MS = 15 * 60_000;
const MAX_SKEW_SHARE = 0.02;

/** Whether the store has both the manifest and the data of the backup. */
export function hasCompleteCopy({ copies }: Backup, store: string): boolean {
  return copies.some((copy) => copy.store === store && copy.manifest === 'present' && copy.data === 'present');
}

/** Whether some store lists all files of the backup. The files may still be damaged. */
export function isComplete({ copies }: Backup): boolean {
  return copies.some(({ manifest, data }) => manifest === 'present' && data === 'present');
}

/** Returns the stores from which the backup can be read. Stores with a verified copy come first. */
export function sourcesOf(backup: Backup): string[] {
  const complete = backup.copies.filter(({ store, check }) => hasCompleteCopy(backup, store) && check?.outcome !== 'failed');
  return complete.toSorted((a, b) => Number(b.verified) - Number(a.verified)).map(({ store }) => store);
}

/** Such a failure may have been synced from another store, so this copy may be intact. */
export function hasFailedUnderOtherName({ store, check }: Copy): boolean {
  return check?.outcome === 'failed' && check.store !== store;
}

/** Like {@link sourcesOf}, followed by the copies that may be intact. For a reader that checks every byte. */
export function possibleSourcesOf(backup: Backup): string[] {
  const inDoubt = backup.copies.filter((copy) => hasCompleteCopy(backup, copy.store) && hasFailedUnderOtherName(copy));
  return [...sourcesOf(backup), ...inDoubt.map(({ store }) => store)];
}

export function verifyHint(id: string): string {
  return `verify the copies: \`${command('etcd-warden', 'verify', id)}\``;
}

/** Whether the manifest names this store, by its present or an earlier name. */
export function isIntendedFor({ manifest, renamedStores = [] }: Backup, store: string): boolean {
  return manifest.stores.includes(store) || renamedStores.includes(store);
}

export function missingCopy(store: string): Copy {
  return { store, manifest: 'missing', data: 'missing', check: undefined, intactMs: {}, verified: false };
}

/** Whether the backup is known to be partial or damaged. A store that cannot be listed may have its copy. */
export function isFaulty({ state, incompleteOn = [] }: Backup, unreachable: Catalog['unreachable']): boolean {
  const isUnknown = incompleteOn.length > 0 && incompleteOn.every((name) => unreachable.some(({ store }) => store === name));
  return state !== 'complete' && !isUnknown;
}

export function expiryOn({ expiries }: Pick<Catalog, 'expiries'>, store: string): StoreExpiry | undefined {
  return expiries?.find((expiry) => expiry.store === store);
}

export function hasExpired(createdMs: number, expireAfterMs: number | undefined, nowMs: number): boolean {
  if (expireAfterMs === undefined) return false;
  const skewMs = Math.min(MAX_CLOCK_SKEW_MS, expireAfterMs * MAX_SKEW_SHARE);
  return nowMs - createdMs >= expireAfterMs - skewMs;
}

export function isArchivedOn({ archived }: Pick<Catalog, 'archived'>, store: string, id: string): boolean {
  return archived?.get(store)?.has(id) === true;
}

/** Whether the backup is archived in this store, or old enough to expire there. Such a copy is neither lost nor missing. */
export function isRetiredOn(catalog: Catalog, store: string, id: string): boolean {
  if (isArchivedOn(catalog, store, id)) return true;
  const expiry = expiryOn(catalog, store);
  return expiry !== undefined && hasExpired(timeOfId(id)!, expiry.backupsMs, expiry.listedMs);
}

export function shorter(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? (a ?? b) : Math.min(a, b);
}
