/** Applies the retention rules of one store to the catalog. */
import { isIntendedFor, sourcesOf } from '../../catalog/copies.ts';
import { mayBeCopied, withoutBan } from '../../catalog/plain-data.ts';
import { retentionView } from '../../catalog/retention-view.ts';
import { isEncrypted, lastOfTheirKind } from '../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { type KeptChanges, neededBackups, possibleBases } from '../../changes/retention.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { applyRetention, policyOn } from '../../retention/apply.ts';
import { describePolicy } from '../../retention/rules.ts';
import type { RetentionInput, RetentionVerdict, Wait } from '../../retention/types.ts';
import { pushAll } from '../../util/values.ts';
import { command } from '../../util/quote.ts';
import { pendingCopiesFor, unintendedCopiesFor } from '../transfer/missing.ts';
import { createReadablePinner, type ReadableSearch } from './last-readable.ts';
import { foreignBackups } from '../../catalog/generations/foreign.ts';
import { hasFilesForOthers } from '../../catalog/host-files.ts';

/** @param changes the change log, if there is one, because it needs base backups too */
export function retentionInputOn(
  catalog: Catalog,
  store: string,
  policy: RetentionConfig,
  now: Date,
  changes?: KeptChanges,
): RetentionInput {
  const nowMs = now.getTime();
  const needed = changes === undefined ? [] : neededBackups(catalog, store, changes, nowMs, { forLaterWindows: true });
  const last = lastOfTheirKind(catalog, ({ copies }) => copies.filter((copy) => copy.store === store && copy.manifest === 'present'));
  const undecided =
    policy.ambiguity === undefined ? [] : catalog.backups.map(({ id }) => ({ id, reason: 'a retention period is ambiguous' }));
  return {
    ...retentionView(catalog, store, [...undecided, ...last, ...needed, ...foreignBackups(catalog, nowMs)]),
    policy: policyOn(policy, store),
    nowMs,
    waits: waitsOn(catalog, store, policy, nowMs, changes),
  };
}

export function retentionVerdictsOn(...input: Parameters<typeof retentionInputOn>): RetentionVerdict[] {
  return applyRetention(retentionInputOn(...input));
}

/** Returns what a prune on this host would decide, for a listing. */
export async function previewVerdicts(
  search: ReadableSearch,
  policy: RetentionConfig,
  now: Date,
  changes: KeptChanges | undefined,
): Promise<(RetentionVerdict & { readonly store: string })[]> {
  const pinReadable = createReadablePinner(search);
  const verdicts: (RetentionVerdict & { readonly store: string })[] = [];
  for (const { name: store } of search.stores) {
    const input = retentionInputOn(search.catalog, store, policy, now, changes);
    // A user who lists the backups need not be able to read the identity.
    const pinned = await pinReadable(input, store).catch(() => input);
    search.signal.throwIfAborted();
    pushAll(
      verdicts,
      applyRetention(pinned).map((verdict) => ({ store, ...verdict })),
    );
  }
  return verdicts;
}

/** With the same rules everywhere, a store keeps anyway what the others would keep. */
function waitsOn(catalog: Catalog, store: string, policy: RetentionConfig, nowMs: number, changes?: KeptChanges): Map<string, Wait[]> {
  const waits = new Map<string, Wait[]>();
  const add = (id: string, other: string, why: string): void => void waits.set(id, [...(waits.get(id) ?? []), { store: other, why }]);
  const isHere = (backup: Backup): boolean => sourcesOf(backup).includes(store);
  // A plain backup that is not copied stays here for as long as the other store would keep it.
  const withPlain = withoutBan(catalog);
  for (const other of Object.keys(policy.stores ?? {}).filter((name) => name !== store)) {
    const isReachable = catalog.unreachable.every((each) => each.store !== other);
    for (const { id, unasked } of pendingCopiesFor(withPlain, other, policy).filter(isHere))
      add(id, other, `which would keep it and ${isReachable && !unasked.includes(other) ? 'lacks it' : 'was not listed'}`);
    if (changes?.baseStores?.includes(other) === true) continue;
    if (describePolicy(policyOn(policy, store)) === describePolicy(policyOn(policy, other))) continue;
    for (const backup of unintendedCopiesFor(withPlain, other, policy).filter(isHere)) {
      const acceptance = mayBeCopied(catalog, isEncrypted(backup)) ? [] : ['--accept-less-protection'];
      const copy = command('etcd-warden', 'copy', '--missing', '--to', other, ...acceptance);
      add(backup.id, other, `which would keep it and ${isReachable ? `gets it only with \`${copy}\`` : 'was not listed'}`);
    }
  }
  for (const other of changes?.unknownOn ?? [])
    for (const id of possibleBases(catalog, store, changes?.keepMs, nowMs))
      add(id, other, 'whose change log was not listed and may need it');
  return waits;
}

/** Whether the host files must outlive the copy on this store, because a store with other rules may keep the backup without them. */
export function keepsFiles(backup: Backup, store: string, { stores = {} }: RetentionConfig): boolean {
  const others = Object.keys(stores).filter((name) => isIntendedFor(backup, name) || sourcesOf(backup).includes(name));
  return hasFilesForOthers(backup, store, others);
}
