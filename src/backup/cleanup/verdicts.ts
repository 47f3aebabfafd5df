/** Applies the retention rules of one store to the catalog. */
import { loadIdentities } from '../../archive/age/age.ts';
import { isRestorableFrom } from '../../catalog/choice.ts';
import { isIntendedFor, sourcesOf } from '../../catalog/copies.ts';
import { foreignBackups } from '../../catalog/generations/foreign.ts';
import { hasFilesForOthers } from '../../catalog/host-files.ts';
import { mayBeCopied, withoutBan } from '../../catalog/plain-data.ts';
import { retentionView } from '../../catalog/retention-view.ts';
import { isEncrypted, lastOfTheirKind } from '../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { type KeptChanges, neededBackups, possibleBases } from '../../changes/retention.ts';
import type { ClusterConfig, RetentionConfig } from '../../config/types.ts';
import { applyRetention, expendableBackups, policyOn } from '../../retention/apply.ts';
import { describePolicy } from '../../retention/rules.ts';
import type { RetentionInput, RetentionVerdict, Wait } from '../../retention/types.ts';
import type { Store } from '../../store/types.ts';
import { command } from '../../util/quote.ts';
import { pushAll } from '../../util/values.ts';
import { findRecipientMismatch, hasOwnIdentity, probeReadability, type Readability } from '../identity-check.ts';
import { pendingCopiesFor, unintendedCopiesFor } from '../transfer/missing.ts';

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

// Keeps the last backup that the identity of this host decrypts, while it decrypts no newer one.

type Pin = RetentionInput['pins'][number];

interface ReadableSearch {
  readonly catalog: Catalog;
  readonly stores: readonly Store[];
  /** Undefined for a cluster that is not configured. */
  readonly cluster: Pick<ClusterConfig, 'encryption'> | undefined;
  readonly signal: AbortSignal;
}

/**
 * Returns a function that adds those pins to the retention input of a store. It reads a header only if something would
 * be removed, and on a healthy day only that of the newest backup.
 */
export function createReadablePinner(search: ReadableSearch): (input: RetentionInput, store: string) => Promise<RetentionInput> {
  const { catalog, stores, cluster, signal } = search;
  if (cluster === undefined || !hasOwnIdentity(cluster)) return (input) => Promise.resolve(input);

  const probed = new Map<string, Readability>();
  const probe = async (backup: Backup): Promise<Readability> => {
    const readability = probed.get(backup.id) ?? (await probeReadability(backup, stores, (await loadIdentities(cluster))!, signal));
    probed.set(backup.id, readability);
    return readability;
  };

  return async (input, store) => {
    const expendable = new Set(expendableBackups(input).map(({ id }) => id));
    const restorable = catalog.backups.filter((backup) => isRestorableFrom(store, backup));
    const pins = [...input.pins];
    for (const { id: generationId, isReleased } of catalog.generations) {
      const own = catalog.backups.filter((backup) => backup.generationId === generationId);
      if (!own.some(({ id }) => expendable.has(id))) continue;
      // Another cluster has other data, unless an operator has released this one.
      const counted = restorable.filter((backup) => isReleased || backup.generationId === generationId);
      pushAll(pins, await findPins(counted.toReversed(), probe, cluster));
    }
    return { ...input, pins: [...new Map(pins.map((pin) => [`${pin.id} ${pin.reason}`, pin])).values()] };
  };
}

async function findPins(
  [newest, ...older]: readonly Backup[],
  probe: (backup: Backup) => Promise<Readability>,
  cluster: Pick<ClusterConfig, 'encryption'>,
): Promise<Pin[]> {
  if (newest === undefined) return [];
  const ofNewest = await probe(newest);
  if (ofNewest === 'readable') return [];
  // A store that is never readable, such as an archive tier, must still be pruned.
  if (ofNewest === 'unknown' && (await findRecipientMismatch(cluster)) === undefined) return [];

  const pins: Pin[] = [];
  for (const backup of older) {
    const readability = await probe(backup);
    if (readability === 'readable') return [...pins, { id: backup.id, reason: 'the last backup that this host can decrypt' }];
    if (readability === 'unknown') pins.push({ id: backup.id, reason: 'it may be the last backup that this host can decrypt' });
  }
  return pins;
}
