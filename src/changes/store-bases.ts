/**
 * Each store with the change log must be able to restore the recovery window alone. Its retention rules do not know
 * that, so this finds the base backups that it lacks. Pure.
 */
import { backupsFor, newestFor } from '../catalog/choice.ts';
import { isIntendedFor, isRetiredOn, missingCopy, sourcesOf } from '../catalog/copies.ts';
import { mayBeCopied } from '../catalog/plain-data.ts';
import { isEncrypted } from '../catalog/safeguards.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { type BaseBackup, basesToAdd } from '../retention/base-backups.ts';
import { firstRevision, recoveryWindow, type RecoveryWindow, revisionClock } from './recovery-window.ts';
import { type KeptChanges, windowStart } from './retention.ts';
import { coverage, type RevisionRange } from './segments/segments.ts';
import { windowLimitsOf } from './window-limits.ts';

/** The recorded part of one generation. */
interface History {
  readonly generationId: string;
  readonly segments: KeptChanges['segments'];
  readonly bases: readonly (BaseBackup & { readonly backup: Backup })[];
  /** The first revision that every store must be able to restore. */
  readonly from: bigint;
}

/** Sets `baseFor` and `nextBaseFor`. A copy that the change log needs is missing, not pruned. */
export function withBaseBackups(catalog: Catalog, changes: KeptChanges | undefined, nowMs: number): Catalog {
  if (changes === undefined) return catalog;
  const histories = historiesOf(catalog, changes, nowMs);
  const lacking = (changes.holders ?? []).map((store) => ({ store, ids: histories.flatMap((each) => lackingBases(catalog, each, store)) }));
  const backups = catalog.backups.map((backup): Backup => {
    const baseFor = lacking.flatMap(({ store, ids }) => (ids.includes(backup.id) ? store : []));
    if (baseFor.length === 0) return backup;
    const { pruned = [], ...rest } = backup;
    const [needed, others] = [pruned.filter((store) => baseFor.includes(store)), pruned.filter((store) => !baseFor.includes(store))];
    if (needed.length === 0) return { ...backup, baseFor };
    const copies = [...backup.copies, ...needed.map(missingCopy)];
    return { ...rest, baseFor, state: 'partial', copies, ...(others.length > 0 && { pruned: others }) };
  });
  return { ...catalog, backups: withNextBases({ ...catalog, backups }, changes) };
}

/**
 * Gives each store that gets only base backups the newest one every half window. With only its first base, its change log
 * could never be shortened.
 */
function withNextBases(catalog: Catalog, { baseStores = [], holders = [], keepMs }: KeptChanges): readonly Backup[] {
  const { backups } = catalog;
  const newest = newestFor('store-base', backups);
  if (newest === undefined || keepMs === undefined || baseStores.length === 0) return backups;
  if (!mayBeCopied(catalog, isEncrypted(newest))) return backups;
  const recent = backups.filter((backup) => backup.generationId === newest.generationId && newest.asOfMs - backup.asOfMs < keepMs / 2);
  const provided = new Set(recent.flatMap((backup) => [...sourcesOf(backup), ...(backup.baseFor ?? [])]));
  const nextBaseFor = baseStores.filter((store) => holders.includes(store) && !provided.has(store));
  if (nextBaseFor.length === 0) return backups;
  return backups.map((backup) => (backup === newest ? { ...backup, nextBaseFor } : backup));
}

/** Returns the window to offer to an operator, with its limits. */
export function promisedWindow(catalog: Catalog, changes: KeptChanges, nowMs: number): RecoveryWindow | undefined {
  const window = commonWindow(catalog, changes, nowMs);
  return window && { ...window, limits: windowLimitsOf(window, catalog, changes) };
}

/** Stores with different rules reach differently far beyond `changes.keep`. That part is promised only if all have it. */
function commonWindow(catalog: Catalog, changes: KeptChanges, nowMs: number): RecoveryWindow | undefined {
  const windowOf = (has: (backup: Backup) => boolean): RecoveryWindow | undefined =>
    recoveryWindow({ ...catalog, backups: catalog.backups.filter(has) }, changes.segments);
  const shapeOf = (window: RecoveryWindow | undefined): string =>
    [window?.first.revision, window?.gaps.map(({ after, before }) => [after.revision, before.revision])].join();
  const whole = recoveryWindow(catalog, changes.segments);
  const { holders = [] } = changes;
  if (holders.every((store) => shapeOf(windowOf((backup) => sourcesOf(backup).includes(store))) === shapeOf(whole))) return whole;
  const histories = historiesOf(catalog, changes, nowMs);
  return windowOf((backup) =>
    histories.every(({ generationId, from }) => backup.generationId !== generationId || BigInt(backup.manifest.revision) >= from),
  );
}

/** Returns the first hole in each store's change log that another store can fill. The newest segments may be on their way. */
export function lackingChanges(catalog: Catalog, changes: KeptChanges, nowMs: number): (RevisionRange & { readonly store: string })[] {
  const histories = historiesOf(catalog, changes, nowMs);
  return (changes.holders ?? []).flatMap((store) => {
    const holes = histories.flatMap(({ segments, from }) => {
      const own = coverage(segments.filter(({ stores }) => stores?.includes(store)));
      return own.flatMap(({ first: next }, index) => {
        const previous = own[index - 1]?.last ?? 0n;
        const after = previous > from ? previous : from;
        return coverage(segments)
          .map(({ first, last }) => ({ store, first: first > after ? first : after + 1n, last: last < next ? last : next - 1n }))
          .filter(({ first, last }) => first <= last);
      });
    });
    return holes.slice(0, 1);
  });
}

function historiesOf(catalog: Catalog, { segments: all, keepMs }: KeptChanges, nowMs: number): History[] {
  return [...Map.groupBy(all, ({ generationId }) => generationId)].flatMap(([generationId, segments]) => {
    const bases = backupsFor('store-base', catalog.backups).flatMap((backup) => {
      const { id, manifest, asOfMs: timeMs } = backup;
      if (backup.generationId !== generationId) return [];
      return { id, backup, revision: BigInt(manifest.revision), first: firstRevision(manifest), good: true, timeMs };
    });
    const isReleased = catalog.generations.some((each) => each.id === generationId && each.isReleased);
    // Of a history that ended before the window, retention keeps the last backup and the changes after it.
    const kept = windowStart(catalog, all, generationId, keepMs, nowMs) ?? (isReleased ? undefined : bases.at(-1)?.revision);
    if (kept === undefined) return [];
    // Retention's margin for wrong clocks grows when backups are pruned, which would bring some of them back.
    const baseBackups = bases.map(({ backup }) => backup);
    const clock = revisionClock(baseBackups, []);
    const exact = clock.at(nowMs - (keepMs ?? Infinity)) ?? 0n;
    const since = exact > kept ? exact : kept;
    const range = coverage(segments).find(({ first, last }) => first - 1n <= since && since <= last);
    const base = range && bases.findLast(({ revision }) => range.first - 1n <= revision && revision <= since);
    return { generationId, segments, bases, from: base?.revision ?? since };
  });
}

/** Segments that the store lacks usually wait in the daemon's directory, unless the store was added after their base backup. */
function lackingBases(catalog: Catalog, { segments, bases: all, from }: History, store: string): string[] {
  const held = all.filter(({ backup }) => sourcesOf(backup).includes(store));
  const isObtainable = (backup: Backup): boolean => !isRetiredOn(catalog, store, backup.id) && mayBeCopied(catalog, isEncrypted(backup));
  const bases = all.filter((base) => isObtainable(base.backup) || held.includes(base));
  const intended = bases.filter(({ backup }) => isIntendedFor(backup, store));
  const forAll = basesToAdd(held, intended, coverage(segments), from);
  const own = coverage(segments.filter(({ stores }) => stores?.includes(store)));
  const added = [...forAll, ...basesToAdd([...held, ...forAll], bases, own, from)];
  // Until etcd compacts, a later backup has the earlier revisions too. But `--at` needs a backup from before its time.
  const forTimes = basesToAdd([...held, ...added].map(withoutHistory), bases.map(withoutHistory), own, from);
  return [...added, ...forTimes].map(({ id }) => id);
}

function withoutHistory(base: BaseBackup): BaseBackup {
  return { ...base, first: base.revision };
}
