/** Determines when each store expires the objects of a cluster, and which promises that will break. */
import type { ClusterConfig, Config } from '../config/types.ts';
import { clusterPrefix, dataKey, manifestKey } from '../format/object-keys.ts';
import { describePolicy, isEmptyPolicy } from '../retention/rules.ts';
import { policyOn, promisedAgeMs } from '../retention/apply.ts';
import type { ClusterPolicy } from '../retention/types.ts';
import type { Store } from '../store/types.ts';
import { maximum } from '../util/values.ts';
import { plural } from '../util/words.ts';
import { abortAfter } from '../util/timeouts.ts';
import { formatDuration } from '../util/units.ts';
import { usualGapMs } from './backup-interval.ts';
import { expiryOn, hasCompleteCopy, shorter, sourcesOf } from './copies.ts';
import type { Backup, Catalog, StoreExpiry } from './types.ts';

/** A backup or a restore may be waiting, and neither needs the rules. */
const RULES_TIMEOUT_MS = 3_000;

interface ExpiryOptions {
  readonly configs: Config['stores'];
  readonly queriesRules: boolean;
  readonly nowMs: number;
  readonly signal: AbortSignal;
}

type RuleExpiry = Partial<Pick<StoreExpiry, 'backupsMs' | 'changesMs' | 'dateMs' | 'hasUnknownRules'>>;

/** @throws only when the signal aborts */
export async function readExpiries(catalog: Catalog, stores: readonly Store[], options: ExpiryOptions): Promise<StoreExpiry[]> {
  const { configs, queriesRules, nowMs, signal } = options;
  const expiries = stores.map(async (store): Promise<StoreExpiry> => {
    const statedMs = configs[store.name]?.expireAfterMs;
    const rules = queriesRules ? await queryRules(catalog, store, signal) : {};
    return {
      store: store.name,
      backupsMs: shorter(statedMs, rules.backupsMs),
      changesMs: shorter(statedMs, rules.changesMs),
      dateMs: rules.dateMs,
      hasUnknownRules: rules.hasUnknownRules,
      listedMs: nowMs,
    };
  });
  return (await Promise.all(expiries)).filter(
    ({ backupsMs, changesMs, dateMs, hasUnknownRules }) => (backupsMs ?? changesMs ?? dateMs ?? hasUnknownRules) !== undefined,
  );
}

/** Rules select objects by key and size. The newest backup stands for all of them. */
async function queryRules(
  { cluster, backups, unreachable }: Catalog,
  { name, readExpiry }: Store,
  signal: AbortSignal,
): Promise<RuleExpiry> {
  if (readExpiry === undefined || unreachable.some(({ store }) => store === name)) return {};
  const newest = backups.findLast((backup) => hasCompleteCopy(backup, name)) ?? backups.at(-1);
  if (newest === undefined) return {};
  const { id, manifest } = newest;
  const objects = [
    { key: dataKey(cluster, id, manifest.stored.encryption), size: manifest.stored.bytes },
    { key: manifestKey(cluster, id, manifest.revision), size: JSON.stringify(manifest).length },
  ];
  const options = { signal: abortAfter(RULES_TIMEOUT_MS, signal) };
  try {
    const ofBackups = await readExpiry(objects, options);
    const ofChanges = await readExpiry([{ key: `${clusterPrefix(cluster)}changes/` }], options);
    // Segments are useless once their base backup has expired.
    return { backupsMs: ofBackups.afterMs, changesMs: shorter(ofBackups.afterMs, ofChanges.afterMs), dateMs: ofBackups.dateMs };
  } catch {
    signal.throwIfAborted();
    return { hasUnknownRules: true };
  }
}

export interface LifecycleConflict {
  readonly code: 'lifecycle-conflict';
  /** The store. */
  readonly subject: string;
  readonly message: string;
}

type ChangeLog = Pick<ClusterConfig['changes'], 'keepMs' | 'stores'>;

/** The base backup of the recovery window is up to half a window older than its start. */
const BASE_AGE_IN_WINDOWS = 1.5;

export function lifecycleConflictsOf(catalog: Catalog, policy: ClusterPolicy, changeLog: ChangeLog | undefined): LifecycleConflict[] {
  const stores = new Set([...(catalog.expiries ?? []).map(({ store }) => store), ...(catalog.archived?.keys() ?? [])]);
  return [...stores].flatMap((store): LifecycleConflict[] => {
    const expiry = expiryOn(catalog, store);
    const texts = [
      expiry && conflictOfDate(expiry),
      expiry && conflictWithRules(catalog, expiry, policy),
      expiry && changeLog && conflictWithChangeLog(expiry, changeLog),
      conflictWithHolds(catalog, store),
      conflictOfArchive(catalog, store, policy),
    ].filter((text) => text !== undefined);
    return texts.length === 0 ? [] : [{ code: 'lifecycle-conflict', subject: store, message: texts.join('; ') }];
  });
}

function holdWarningOf(catalog: Catalog, store: string, backup: Backup): string | undefined {
  const expiresMs = expiryOfCopy(catalog, store, backup);
  if (expiresMs === undefined) return undefined;
  return `store ${store} expires ${backup.id} as early as ${dayOf(expiresMs)}, although it is held`;
}

/** Returns when the last intact copy may expire, or undefined if one lasts. One lasting copy fulfills a hold. */
function expiryOfLastCopy(catalog: Catalog, backup: Backup): number | undefined {
  const times = sourcesOf(backup).map((store) => expiryOfCopy(catalog, store, backup) ?? Infinity);
  const lastMs = maximum(times);
  return times.length > 0 && Number.isFinite(lastMs) ? lastMs : undefined;
}

/** A hold binds only etcd-warden. It `lasts` if some store does not expire the backup, with a warning for each that does. */
type HoldOutlook = { readonly kind: 'lasts'; readonly warnings: readonly string[] } | { readonly kind: 'expires'; readonly atMs: number };

export function holdOutlookOf(catalog: Catalog, backup: Backup): HoldOutlook {
  const atMs = expiryOfLastCopy(catalog, backup);
  if (atMs !== undefined) return { kind: 'expires', atMs };
  return { kind: 'lasts', warnings: backup.copies.flatMap(({ store }) => holdWarningOf(catalog, store, backup) ?? []) };
}

function expiryOfCopy(catalog: Catalog, store: string, { timeMs }: Backup): number | undefined {
  const { backupsMs, dateMs } = expiryOn(catalog, store) ?? {};
  return shorter(backupsMs === undefined ? undefined : timeMs + backupsMs, dateMs);
}

function conflictOfDate({ store, dateMs }: StoreExpiry): string | undefined {
  return dateMs === undefined ? undefined : `store ${store} expires all backups from ${dayOf(dateMs)} on`;
}

function conflictWithRules({ backups }: Catalog, { store, backupsMs }: StoreExpiry, policy: ClusterPolicy): string | undefined {
  if (backupsMs === undefined) return undefined;
  const rules = policyOn(policy, store);
  if (promisedAgeMs(rules, usualGapMs(backups) ?? 0) <= backupsMs) return undefined;
  return `store ${store} expires backups after ${formatDuration(backupsMs)}, but its retention rules keep them longer (${describePolicy(rules)})`;
}

function conflictWithChangeLog({ store, changesMs }: StoreExpiry, { keepMs, stores }: ChangeLog): string | undefined {
  if (changesMs === undefined || keepMs === undefined || !stores.includes(store)) return undefined;
  const neededMs = Math.ceil(keepMs * BASE_AGE_IN_WINDOWS);
  if (neededMs <= changesMs) return undefined;
  return `store ${store} expires objects after ${formatDuration(changesMs)}, but changes.keep ${formatDuration(keepMs)} needs segments and base backups for ${formatDuration(neededMs)}`;
}

function conflictWithHolds(catalog: Catalog, store: string): string | undefined {
  const held = catalog.backups.filter((backup) => backup.held !== undefined && sourcesOf(backup).includes(store));
  const [first, ...others] = held.filter((backup) => expiryOfLastCopy(catalog, backup) !== undefined);
  if (first === undefined) return undefined;
  return `${holdWarningOf(catalog, store, first)}${others.length === 0 ? '' : ` (and ${others.length} more)`}`;
}

/** Retention removes no backup whose manifest it cannot read. */
function conflictOfArchive(catalog: Catalog, store: string, policy: ClusterPolicy): string | undefined {
  const count = catalog.archived?.get(store)?.size ?? 0;
  const needsPruning = !isEmptyPolicy(policyOn(policy, store)) && expiryOn(catalog, store)?.backupsMs === undefined;
  if (count === 0 || !needsPruning) return undefined;
  const which = plural(count, 'the manifest of 1 backup', `the manifests of ${count} backups`);
  return `store ${store} has archived ${which}, which retention therefore cannot remove: archive only the data, or let the store expire backups and set \`expireAfter\``;
}

export function dayOf(timeMs: number): string {
  return new Date(timeMs).toISOString().slice(0, 10);
}
