/**
 * Compares a store with its previous listing, and finds the backups and changes that are gone or damaged. The stores have no
 * trace of a deleted object, and a new backup would hide that the bucket was emptied. Pure.
 */
import { expiryOn, hasExpired, isArchivedOn, isRetiredOn, shorter, sourcesOf } from '../../catalog/copies.ts';
import { retentionBackup, retryFactsOf } from '../../catalog/retention-view.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { ClusterChanges } from '../../changes/cluster-changes.ts';
import { windowStart } from '../../changes/retention.ts';
import { coverage, type RevisionRange } from '../../changes/segments/segments.ts';
import { policyOn } from '../../retention/apply.ts';
import { isEmptyPolicy, reasonsByRule } from '../../retention/rules.ts';
import type { ClusterPolicy, RetentionBackup, RetryFacts } from '../../retention/types.ts';
import { maximum } from '../../util/values.ts';
import { plural } from '../../util/words.ts';
import { baseBackupsOf } from './change-log-break.ts';

/** The facts about retries are kept, because the retention rules go by them. */
interface ListedBackup extends RetryFacts {
  readonly id: string;
  readonly timeMs: number;
  /** A decimal string. Older listings lack it. */
  readonly revision?: string | undefined;
  readonly isHeld?: true | undefined;
}

/** What a restore could use in one store, from the current history of the cluster. */
export interface StoreContents {
  readonly store: string;
  readonly generationId: string;
  /** Oldest first. */
  readonly backups: readonly ListedBackup[];
  /** The ages at which the store expired objects. The next listing may fail to read the rules. */
  readonly backupsExpireMs?: number | undefined;
  readonly changesExpireMs?: number | undefined;
  /** The parts of the change log that continue a backup. Revisions are decimal strings. */
  readonly changes: readonly { readonly first: string; readonly last: string }[];
}

export interface StoreLoss {
  readonly store: string;
  readonly kind: 'backups' | 'changes';
  readonly foundMs: number;
  readonly message: string;
  /** The ID of the newest lost backup that no other store can supply. */
  readonly irreplaceable?: string | undefined;
}

export interface Listing {
  readonly catalog: Catalog;
  /** Undefined without a change log. */
  readonly changes: ClusterChanges | undefined;
}

/** @param before its ages of expiry still count while the rules of the store cannot be read */
export function contentsOf({ catalog, changes }: Listing, store: string, generationId: string, before?: StoreContents): StoreContents {
  const bases = baseBackupsOf(catalog, generationId);
  const revisions = bases.map(({ manifest }) => BigInt(manifest.revision));
  const usableChanges = rangesOn(changes, store, generationId).flatMap(({ first, last }) => {
    const base = revisions.find((revision) => revision >= first - 1n && revision < last);
    return base === undefined ? [] : [{ first: String(base + 1n), last: String(last) }];
  });
  // Retention treats a backup with an uncertain time by other rules.
  const intact = bases.filter((backup) => backup.doubt === undefined && isIntactOn(backup, store));
  const backups = intact.map(({ id, timeMs, manifest, held }) => ({
    id,
    timeMs,
    revision: manifest.revision,
    ...retryFactsOf(manifest),
    ...(held !== undefined && { isHeld: true as const }),
  }));
  const expiry = expiryOn(catalog, store);
  const known = expiry?.hasUnknownRules === true ? before : undefined;
  return {
    store,
    generationId,
    backups,
    backupsExpireMs: shorter(expiry?.backupsMs, known?.backupsExpireMs),
    changesExpireMs: shorter(expiry?.changesMs, known?.changesExpireMs),
    changes: usableChanges,
  };
}

/** @param listing must include the store */
export function lossesSince(before: StoreContents, listing: Listing, policy: ClusterPolicy, nowMs: number): StoreLoss[] {
  const losses = [lossOfBackups(before, listing.catalog, policy, nowMs), lossOfChanges(before, listing, nowMs)];
  return losses.filter((loss) => loss !== undefined);
}

/** Describes a loss in the change log whose extent is unknown. */
export function lossAfter(revision: string, store: string, nowMs: number): StoreLoss {
  return { store, kind: 'changes', foundMs: nowMs, message: `store ${store} has lost changes after revision ${revision}` };
}

function lossOfBackups(before: StoreContents, catalog: Catalog, policy: ClusterPolicy, nowMs: number): StoreLoss | undefined {
  const { store } = before;
  const retired = retiredBackupIds(before, catalog, nowMs);
  const lost = lostBackupIds(before, catalog, policy).filter((id) => !retired.has(id));
  const newest = lost.at(-1);
  if (newest === undefined) return undefined;
  const replaceable = new Set(catalog.backups.filter(isReplaceable).map(({ id }) => id));
  const which = plural(lost.length, `backup ${newest}`, `${lost.length} backups, of which the newest is ${newest}`);
  return {
    store,
    kind: 'backups',
    foundMs: nowMs,
    message: `store ${store} has lost ${which}`,
    irreplaceable: lost.findLast((id) => !replaceable.has(id)),
  };
}

/** Expected expiry is retention, unless it takes the last copy of a held backup. */
function retiredBackupIds({ store, backups, backupsExpireMs }: StoreContents, catalog: Catalog, nowMs: number): ReadonlySet<string> {
  const remaining = new Set(catalog.backups.filter(isReplaceable).map(({ id }) => id));
  const retired = backups.filter(({ id, timeMs, isHeld }) => {
    if (isArchivedOn(catalog, store, id)) return true;
    if (isHeld === true && !remaining.has(id)) return false;
    return isRetiredOn(catalog, store, id) || hasExpired(timeMs, backupsExpireMs, nowMs);
  });
  return new Set(retired.map(({ id }) => id));
}

/** Any host may prune, so the rules decide whether a removal was one of ours. */
function lostBackupIds({ store, generationId, backups }: StoreContents, catalog: Catalog, policy: ClusterPolicy): string[] {
  const intact = new Set(catalog.backups.filter((backup) => isIntactOn(backup, store)).map(({ id }) => id));
  const gone = backups.filter(({ id }) => !intact.has(id));
  const goneIds = new Set(gone.map(({ id }) => id));
  const rules = policyOn(policy, store);
  if (gone.length === 0 || isEmptyPolicy(rules)) return [...goneIds];

  const remaining = catalog.backups.filter(({ id }) => !goneIds.has(id));
  const timeOf = (backup: Backup): number => (backup.generationId === generationId ? timeAmong(gone, backup) : backup.asOfMs);
  const all: RetentionBackup[] = [
    ...remaining.map((backup) => ({ ...retentionBackup(backup, true), timeMs: timeOf(backup) })),
    ...gone.map((backup) => ({ ...backup, generationId, verified: true, suspect: false })),
  ];
  const newestFirst = all.toSorted((a, b) => b.timeMs - a.timeMs);
  const reasonsToKeep = reasonsByRule(newestFirst, rules);
  return [...goneIds].filter((id) => reasonsToKeep.get(id)?.length !== 0);
}

/**
 * Returns the time that retention gave a backup while the removed ones still existed. A backup that waited for the
 * cluster lock, or whose host's clock is behind, counts as later than all backups with older data.
 */
function timeAmong(gone: readonly ListedBackup[], { asOfMs, manifest }: Backup): number {
  const hasOlderData = ({ revision }: ListedBackup): boolean => revision !== undefined && BigInt(revision) < BigInt(manifest.revision);
  const overtaken = gone.filter((backup) => backup.timeMs >= asOfMs && hasOlderData(backup));
  return maximum([asOfMs, ...overtaken.map(({ timeMs }) => timeMs + 1)]);
}

function lossOfChanges(before: StoreContents, { catalog, changes }: Listing, nowMs: number): StoreLoss | undefined {
  if (changes === undefined) return undefined;
  const { store, generationId } = before;
  const windowAfter = windowStart(catalog, changes.segments, generationId, changes.keepMs, nowMs);
  const unexpiredAfter = lastExpirableRevision(before, catalog, nowMs);
  if (windowAfter === undefined || unexpiredAfter === undefined) return undefined;
  const keptAfter = windowAfter > unexpiredAfter ? windowAfter : unexpiredAfter;

  const present = rangesOn(changes, store, generationId);
  for (const range of before.changes) {
    const first = BigInt(range.first) > keptAfter ? BigInt(range.first) : keptAfter + 1n;
    const hole = firstHoleIn({ first, last: BigInt(range.last) }, present);
    if (hole === undefined) continue;
    const message = `store ${store} has lost the change log for revisions ${hole.first} to ${hole.last}`;
    return { store, kind: 'changes', foundMs: nowMs, message };
  }
  return undefined;
}

/**
 * The changes after a backup are younger than that backup, so they cannot expire before it.
 * @returns undefined if all changes may have expired
 */
function lastExpirableRevision(
  { store, generationId, backups, changesExpireMs }: StoreContents,
  catalog: Catalog,
  nowMs: number,
): bigint | undefined {
  const expireAfterMs = expiryOn(catalog, store)?.changesMs ?? changesExpireMs;
  const isOld = ({ timeMs }: { readonly timeMs: number }): boolean => hasExpired(timeMs, expireAfterMs, nowMs);
  const bases = baseBackupsOf(catalog, generationId);
  if (!backups.some(isOld) && !bases.some(isOld)) return 0n;
  const firstYoung = bases.find((backup) => !isOld(backup));
  return firstYoung && BigInt(firstYoung.manifest.revision);
}

function firstHoleIn(expected: RevisionRange, present: readonly RevisionRange[]): RevisionRange | undefined {
  const start = present.find((range) => range.first <= expected.first && expected.first <= range.last);
  const first = start === undefined ? expected.first : start.last + 1n;
  if (first > expected.last) return undefined;
  const next = present.find((range) => range.first > first && range.first <= expected.last);
  return { first, last: next === undefined ? expected.last : next.first - 1n };
}

function rangesOn(changes: ClusterChanges | undefined, store: string, generationId: string): RevisionRange[] {
  return coverage(changes?.segments.filter((segment) => segment.generationId === generationId && segment.stores.includes(store)) ?? []);
}

function isIntactOn(backup: Backup, store: string): boolean {
  const lacksFiles = backup.copies.some((copy) => copy.store === store && copy.files === 'missing');
  return sourcesOf(backup).includes(store) && !lacksFiles;
}

function isReplaceable(backup: Backup): boolean {
  const files = backup.copies.flatMap((copy) => copy.files ?? []);
  return sourcesOf(backup).length > 0 && (files.length === 0 || files.includes('present'));
}
