/**
 * Chooses the copies that the daemon re-verifies in one run: the newest copy on each store, and then the least recently
 * checked copies, as many as are needed to check every copy in time.
 */
import { newestFor } from '../catalog/choice.ts';
import { hasCompleteCopy } from '../catalog/copies.ts';
import { parseKey } from '../format/object-keys.ts';
import type { StoredCheck } from '../format/types.ts';
import { minimum } from '../util/values.ts';
import { isArchivedResult } from './drill-summary.ts';
import type { Backup, Catalog, Copy } from '../catalog/types.ts';

export interface VerificationPolicy {
  /** Each copy is checked at least once within this time, in ms. */
  readonly everyMs: number;
  /** Longest time between two runs, in ms. */
  readonly intervalMs: number;
}

interface DueVerification {
  readonly id: string;
  readonly store: string;
}

/** The recent verification results of the stored backups. */
export interface VerificationSummary {
  /** The copies to verify in the next run. */
  readonly due: readonly DueVerification[];
  /** When a backup on each store was last found intact. A check also counts for the lower levels. */
  readonly sound: readonly { readonly store: string; readonly level: 'stored' | 'content' | 'proved'; readonly atMs: number }[];
  /** The last check of the least recently checked store. Undefined if any store was never checked. */
  readonly lastMs: number | undefined;
  /** Stores whose newest backup is damaged. */
  readonly failed: readonly { readonly id: string; readonly store: string; readonly reason: string }[];
}

/** @param policy undefined without a schedule; then nothing is due */
export function summarizeVerification(
  catalog: Catalog,
  stores: readonly string[],
  policy: VerificationPolicy | undefined,
  nowMs: number,
): VerificationSummary {
  const held = stores.map((store) => ({ store, copies: copiesOn(catalog, store) })).filter(({ copies }) => copies.length > 0);
  const checks = held.map(({ copies }) => copies.map(({ copy }) => checkedMs(copy)).reduce(later, undefined));
  const unreadable = unreadableChecksOf(catalog);
  return {
    due: policy === undefined ? [] : held.flatMap(({ store, copies }) => dueOn(store, copies, unreadable, policy, nowMs)),
    sound: held.flatMap(({ store, copies }) =>
      isArchived(copies)
        ? []
        : LEVELS.flatMap((level) => {
            const atMs = copies.map(({ copy }) => copy.intactMs[level]).reduce(later, undefined);
            return atMs === undefined ? [] : [{ store, level, atMs }];
          }),
    ),
    lastMs: checks.includes(undefined) || checks.length === 0 ? undefined : minimum(checks as number[]),
    failed: held.flatMap(({ store, copies }) => {
      const newest = newestOf(copies);
      if (newest?.copy.check?.outcome !== 'failed') return [];
      return [{ id: newest.backup.id, store, reason: newest.copy.check.reason ?? 'no reason recorded' }];
    }),
  };
}

const LEVELS = ['stored', 'content', 'proved'] as const;

interface StoredCopy {
  readonly backup: Backup;
  readonly copy: Copy;
}

/** Whether the last check found the data in an archive tier, in which case no success is expected. */
function isArchived(copies: readonly StoredCopy[]): boolean {
  const checks = copies.flatMap(({ copy }) => copy.check ?? []);
  const last = checks.reduce<StoredCheck | undefined>((a, b) => (a === undefined || b.time > a.time ? b : a), undefined);
  return last !== undefined && isArchivedResult(last);
}

/** Oldest first. */
function copiesOn({ backups }: Catalog, store: string): StoredCopy[] {
  return backups.flatMap((backup) => {
    const copy = hasCompleteCopy(backup, store) ? backup.copies.find((each) => each.store === store) : undefined;
    return copy === undefined ? [] : [{ backup, copy }];
  });
}

function newestOf(copies: readonly StoredCopy[]): StoredCopy | undefined {
  const backups = copies.map(({ backup }) => backup);
  const newest = newestFor('scheduled-verify', backups);
  return copies.find(({ backup }) => backup === newest);
}

/**
 * A copy is due after half of `everyMs`, and must be checked within the other half. With N copies,
 * each run therefore takes N * intervalMs / (everyMs / 2) of them.
 */
function dueOn(
  store: string,
  copies: readonly StoredCopy[],
  unreadable: ReadonlySet<string>,
  { everyMs, intervalMs }: VerificationPolicy,
  nowMs: number,
): DueVerification[] {
  const newest = newestOf(copies);
  const quota = Math.ceil((copies.length * intervalMs) / (everyMs / 2));
  const others = copies
    // A damaged copy stays damaged. After a repair, `etcd-warden verify` clears the failure.
    .filter((held) => held !== newest && held.copy.check?.outcome !== 'failed')
    .map((held) => ({ held, sinceMs: checkedMs(held.copy) ?? held.backup.timeMs }))
    // A time in the future does not show when the check really ran, so these copies are due, but come last.
    .filter(({ sinceMs }) => sinceMs > nowMs || nowMs - sinceMs >= everyMs / 2)
    .sort((a, b) => a.sinceMs - b.sinceMs)
    .slice(0, quota);
  // An unreadable check counts as a failure until a newer one succeeds.
  const inDoubt = copies.filter(({ backup, copy }) => unreadable.has(backup.id) && copy.check === undefined);
  const unconfirmed = copies.filter(({ copy }) => hasUnconfirmedFailure(copy));
  const due = new Set([newest, ...inDoubt, ...unconfirmed, ...others.map(({ held }) => held)]);
  return [...due].filter((held) => held !== undefined).map(({ backup }) => ({ id: backup.id, store }));
}

/** A failure under another name may have been synced from another store, so the copy is read once more. */
function hasUnconfirmedFailure({ store, check, intactMs }: Copy): boolean {
  if (check?.outcome !== 'failed' || check.store === store) return false;
  return intactMs.stored === undefined || intactMs.stored < Date.parse(check.time);
}

/** Returns the IDs of the backups that have an unreadable verification result. */
function unreadableChecksOf({ anomalies }: Catalog): ReadonlySet<string> {
  const keys = anomalies.filter(({ kind }) => kind === 'unreadable-check').map(({ key }) => parseKey(key));
  return new Set(keys.flatMap((key) => (key?.type === 'check' && key.kind === 'verify' ? key.id : [])));
}

/** The last check at any level, with any result. */
function checkedMs({ check, intactMs }: Copy): number | undefined {
  return later(check === undefined ? undefined : Date.parse(check.time), intactMs.stored);
}

function later(a: number | undefined, b: number | undefined): number | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return Math.max(a, b);
}
