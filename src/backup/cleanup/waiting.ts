/**
 * Decides whether a store that is short of space gives up backups that wait for another store. They may have no other
 * copy, so they go only if that can help. No rule here needs saved state.
 */
import type { Catalog } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import type { RetentionVerdict } from '../../retention/types.ts';
import { testStores } from '../../store/connection-test.ts';
import type { Store } from '../../store/types.ts';

type ProbeContext = Pick<JobContext, 'signal' | 'progress'>;

export function isWaiting({ waitsFor }: RetentionVerdict): boolean {
  return waitsFor !== undefined;
}

export function storedBytesOf(verdicts: readonly RetentionVerdict[], { backups }: Catalog): number {
  const ids = new Set(verdicts.map(({ id }) => id));
  const manifests = backups.filter(({ id }) => ids.has(id)).map(({ manifest }) => manifest);
  return manifests.reduce((sum, { stored, files }) => sum + stored.bytes + (files?.bytes ?? 0), 0);
}

/** A store that rejects even a small object is over its quota by an unknown amount. One that accepts it gains from each removal. */
export async function probeAcceptsWrites(store: Store, context: ProbeContext): Promise<boolean> {
  // The probe would stay there.
  if (store.isAppendOnly === true) return false;
  const [result] = await testStores([store], context, ['write', 'delete']);
  return result!.done.includes('write');
}

/**
 * Returns the backups that may go to restore the reserve.
 * @param context undefined for a dry run, which writes no probe
 */
export async function selectForReserve<Verdict extends RetentionVerdict>(
  store: Store,
  expendable: readonly Verdict[],
  { shortage, catalog }: { readonly shortage: number; readonly catalog: Catalog },
  context: ProbeContext | undefined,
): Promise<readonly Verdict[]> {
  const unneeded = expendable.filter((verdict) => !isWaiting(verdict));
  const needsWaiting = storedBytesOf(unneeded, catalog) < shortage;
  const canRestore = storedBytesOf(expendable, catalog) >= shortage;
  if (!needsWaiting || !canRestore) return unneeded;
  return context === undefined || (await probeAcceptsWrites(store, context)) ? expendable : unneeded;
}

/**
 * Returns the one backup that a store gives up although it rejects the probe, because its last backup may have crossed
 * the quota. This is the newest waiting backup, and only while its successor is there. So the gap that it leaves tells
 * later runs that a removal has not helped:
 *
 *     b1 b2 b3 [b4]       b4 is kept by the rules, and b3 goes
 *     b1 b2    [b4]       if the store is still full, nothing more goes
 *     b1 b2 b4 [b5]       if it has accepted b5, b4 can go the next time
 */
export function trialRemovalOf<Verdict extends RetentionVerdict>(
  waiting: readonly Verdict[],
  { backups }: Catalog,
  store: string,
): Verdict | undefined {
  const newest = waiting.at(-1);
  if (newest === undefined) return undefined;
  const successor = backups.find(({ manifest }) => manifest.parent === newest.id);
  const isHere = successor?.copies.some((copy) => copy.store === store && copy.manifest === 'present') === true;
  return isHere ? newest : undefined;
}
