/**
 * Finds the stores that lack the newest backup, for a manual `doctor`. Its write test passes for root even if the service
 * cannot write, and the daemon reports a store only after `backup.maxAge`. Pure.
 */
import type { FailedCopies } from '../../backup/failures.ts';
import { pendingCopiesFor } from '../../backup/transfer/missing.ts';
import { hasCompleteCopy, isIntendedFor, isRetiredOn } from '../../catalog/copies.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import type { RetentionConfig } from '../../config/types.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import type { BackupFacts } from './facts.ts';
import type { Finding } from '../types.ts';

export interface DueCopyFacts extends Pick<BackupFacts, 'cluster' | 'newest' | 'inventory'> {
  readonly catalog: Catalog;
  readonly policy: RetentionConfig;
  /** `backup.timeout`: no backup is written for longer. */
  readonly timeoutMs: number;
  readonly host: string;
  /** Without a configuration file, each command invents the names of its stores, so a manifest may mean others by them. */
  readonly areNamesConfigured: boolean;
  readonly failedCopies: FailedCopies | undefined;
}

export function evaluateDueCopies(facts: DueCopyFacts, nowMs: number): Finding[] {
  const { catalog, inventory, policy } = facts;
  const newest = catalog.backups.find(({ id }) => id === facts.newest?.id);
  if (newest === undefined || inventory === undefined) return [];
  const failures = failuresOf(newest, facts);
  const previous = catalog.backups.find(({ id }) => id === newest.manifest.parent);
  const listed = inventory.stores.filter(({ error }) => error === undefined);

  return listed.flatMap(({ store }) => {
    const isDue = lacksCopy(newest, store) && pendingCopiesFor(catalog, store, policy).includes(newest);
    if (!isDue) return [];
    const failure = failures.find((each) => each.store === store);
    if (failure !== undefined) return findingOf(store, `${newest.id}: ${failure.message}`, facts);

    // The remaining rules have no evidence but the name in the manifest.
    if (!facts.areNamesConfigured) return [];
    // Each host may have its own directory under this name, and fills it with its next run.
    const mayBeOtherDirectory = inventory.directories?.includes(store) === true && newest.manifest.host !== facts.host;
    if (mayBeOtherDirectory) return [];
    const lacksPrevious = previous !== undefined && lacksCopy(previous, store) && !isRetiredOn(catalog, store, previous.id);
    if (lacksPrevious) return findingOf(store, `${newest.id}, and the one before it`, facts);
    return mayStillBeWritten(newest, facts, nowMs) ? [] : findingOf(store, newest.id, facts);
  });
}

/**
 * A store without a recent backup, such as a new one, counts as far behind while its upload still runs. Only the host
 * that took the backup knows whether that upload has failed.
 */
export function withoutRunningUploads(assessed: readonly Finding[], facts: DueCopyFacts, nowMs: number): readonly Finding[] {
  const newest = facts.catalog.backups.find(({ id }) => id === facts.newest?.id);
  if (newest?.manifest.host !== facts.host || !mayStillBeWritten(newest, facts, nowMs)) return assessed;
  const failed = new Set(failuresOf(newest, facts).map(({ store }) => store));
  const waiting = facts.inventory?.stores.filter(({ store, missing }) => missing === 1 && lacksCopy(newest, store) && !failed.has(store));
  const isWaiting = ({ subject }: Finding): boolean => waiting?.some(({ store }) => store === subject) === true;
  return assessed.filter((finding) => finding.code !== 'copies-missing' || !isWaiting(finding));
}

/** A store that is far behind has a finding already. It gets the cause, and the remedy that also tests the service. */
export function withDueCopies(assessed: readonly Finding[], dueCopies: readonly Finding[]): Finding[] {
  const isSame = (a: Finding, b: Finding): boolean => a.code === b.code && a.subject === b.subject;
  const merged = assessed.map((finding) => {
    const due = dueCopies.find((each) => isSame(each, finding));
    return due === undefined ? finding : { ...due, measured: `${finding.measured}; ${due.measured}` };
  });
  return [...merged, ...dueCopies.filter((due) => !assessed.some((finding) => isSame(finding, due)))];
}

function failuresOf({ id }: Backup, { failedCopies }: DueCopyFacts): FailedCopies['stores'] {
  return failedCopies?.id === id ? failedCopies.stores : [];
}

function mayStillBeWritten({ timeMs }: Backup, { timeoutMs }: DueCopyFacts, nowMs: number): boolean {
  return nowMs - timeMs <= timeoutMs;
}

/** A damaged copy and a missing base backup have their own findings. */
function lacksCopy(backup: Backup, store: string): boolean {
  return isIntendedFor(backup, store) && !hasCompleteCopy(backup, store);
}

function findingOf(store: string, what: string, { cluster }: DueCopyFacts): Finding {
  const copy = command('etcd-warden', 'copy', '--missing', ...optionalFlag('--cluster', cluster));
  return {
    code: 'copies-missing',
    subject: store,
    measured: `store ${store} lacks the newest backup ${what}`,
    remedy: `Test the store with \`etcd-warden config check --connect\`, and read its warnings: the service may lack access that you have. After the fix, run \`${copy}\`.`,
  };
}
