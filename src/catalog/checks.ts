/** Decides what the recorded results of `verify` and of drills say about each copy of a backup. */
import type { StoredCheck, StoreIdentity } from '../format/types.ts';
import { getOrCreate } from '../util/values.ts';
import type { FoundCheck, StoreScan } from './scan.ts';
import { isSameDirectory } from './store-identity.ts';
import type { Catalog, Copy, RecordedDrill } from './types.ts';

// Combines the checks of several stores, and remembers where each was found. Pure.

export interface LocatedCheck extends FoundCheck {
  /** The present name of the store in which this object was found. */
  readonly holder: string;
  /** All listed stores that have an object with this key. */
  readonly holders: readonly string[];
}

/** Returns one entry for each stored object, newest first. */
export function locatedChecksOf(scans: readonly StoreScan[]): LocatedCheck[] {
  const holdersByKey = new Map<string, string[]>();
  const located: LocatedCheck[] = [];
  for (const { store, checks } of scans) {
    for (const found of checks) {
      const holders = getOrCreate(holdersByKey, found.key, () => []);
      holders.push(store);
      located.push({ holder: store, holders, ...found });
    }
  }
  return located.sort(newestFirst);
}

/** Within the same millisecond, failures, holds and unreadable checks sort first. */
function newestFirst(a: FoundCheck, b: FoundCheck): number {
  const caution = ({ kind, check }: FoundCheck): number => Number(kind === 'hold' || check === undefined || check.outcome === 'failed');
  return b.timeMs - a.timeMs || caution(b) - caution(a);
}

// Decides what the results of `verify` say about one copy of a backup. Pure.
//
// `verify` writes its result only to the store that it has read, with the name that the store had in that run. Names
// change, and tools such as `aws s3 sync` copy results to other stores. For a store that is now called `nas`:
//
//     the store holds, oldest first     the copy is
//     failed as disk                    damaged: the name of a failure does not matter
//     failed as disk, ok as disk        intact
//     failed as disk, ok as nas         intact
//     failed as nas, ok as disk         damaged: the success may have been copied from another store

export interface CopyVerdict extends Pick<Copy, 'check' | 'intactMs'> {
  readonly isDamaged: boolean;
  /** The content of the backup was read successfully, from this copy or from the one that it was copied from. */
  readonly wasContentRead: boolean;
  /** When a check that still counts found the host files damaged, by the store's clock. */
  readonly filesFailedAt: Date | undefined;
}

const LEVELS = ['stored', 'content', 'proved'] as const satisfies readonly NonNullable<StoredCheck['level']>[];

/** @param checks all checks of the backup in all stores, newest first */
export function verdictOf(checks: readonly LocatedCheck[], store: string): CopyVerdict {
  const results = checks.filter((each) => isResultFor(each, store));
  const rechecksOf = (failure: LocatedCheck): LocatedCheck[] =>
    results.slice(0, results.indexOf(failure)).filter((later) => hasReadSameCopy(later, failure, store));
  const isCleared = (failure: LocatedCheck): boolean => rechecksOf(failure).some((later) => isSuccessAt(later, depthOf(failure)));

  const damage = results.find((each) => isFailure(each) && !isCleared(each));
  const filesDamage = results.find((each) => each.check?.files === 'failed' && rechecksOf(each).length === 0);
  const own = results.filter(({ check }) => check?.store === store);
  const shown = damage ?? own.find((each) => isSuccessAt(each, 0)) ?? own[0];
  return {
    isDamaged: damage !== undefined,
    check: shown?.check,
    intactMs: lastSuccessTimes(own),
    wasContentRead: results.some((each) => isSuccessAt(each, LEVELS.indexOf('content'))),
    filesFailedAt: filesDamage?.modified,
  };
}

/** An unreadable result casts doubt on every copy. The signature lists of `sign` are no results. */
function isResultFor({ kind, check, holder }: LocatedCheck, store: string): boolean {
  if (kind !== 'verify') return false;
  return check === undefined || (holder === store && check.objects === undefined);
}

function hasReadSameCopy(later: LocatedCheck, failure: LocatedCheck, store: string): boolean {
  const name = later.check?.store;
  if (failure.check === undefined) return name === store;
  const hasMatchingName = name === store || name === failure.check.store;
  // A sync from this store would have taken the older failure along. So this result was synced to this store.
  const isFromOtherStore = later.holders.some((holder) => !failure.holders.includes(holder));
  return hasMatchingName && !isFromOtherStore;
}

function isFailure({ check }: LocatedCheck): boolean {
  return check === undefined || check.outcome === 'failed';
}

function isSuccessAt(result: LocatedCheck, depth: number): boolean {
  return result.check?.outcome === 'ok' && depthOf(result) >= depth;
}

/** An unreadable result has the lowest level, so that any success clears it. */
function depthOf({ check }: LocatedCheck): number {
  return LEVELS.indexOf(check?.level ?? 'stored');
}

/** Returns, for each level, the time of the last successful check at that level or higher. */
function lastSuccessTimes(results: readonly LocatedCheck[]): Copy['intactMs'] {
  const times: Partial<Record<NonNullable<StoredCheck['level']>, number>> = {};
  for (const [depth, level] of LEVELS.entries()) {
    const last = results.find((each) => isSuccessAt(each, depth));
    if (last !== undefined) times[level] = last.timeMs;
  }
  return times;
}

// Decides which store a drill has read, and which drill records outlive their backup. Pure.
//
// A record is written to all stores, so its place does not show which one was read. Nor does the name in it, which may
// be another host's. Its `source` does. Older records have only the name.

/** @param checks newest first */
export function recordedDrillsOf(checks: readonly LocatedCheck[], scans: readonly StoreScan[]): RecordedDrill[] {
  const drills = new Map<string, RecordedDrill>();
  const successes: RecordedDrill[] = [];
  for (const { key, kind, check, holders, isUntrusted } of checks) {
    if (kind !== 'drill' || check === undefined) continue;
    const store = isUntrusted === true ? untrustedStoreOf(check, scans) : drilledStoreOf(check, holders, scans, successes);
    const drill = { key, check, store, isUntrusted };
    drills.set(key, drill);
    if (check.outcome === 'ok') successes.push(drill);
  }
  return [...drills.values()];
}

/**
 * A host without a signing key can record a failure, but not the success that ends it. So its failure counts only under
 * its own name for the store, and ends with its backup.
 */
function untrustedStoreOf({ id, store: name }: StoredCheck, scans: readonly StoreScan[]): string | undefined {
  const isStoreListed = scans.some(({ store }) => store === name);
  const isBackupGone = isStoreListed && scans.every(({ manifests }) => !manifests.has(id));
  return isBackupGone ? undefined : name;
}

function drilledStoreOf(
  check: StoredCheck,
  holders: readonly string[],
  scans: readonly StoreScan[],
  laterSuccesses: readonly RecordedDrill[],
): string | undefined {
  const { source, store: name, outcome } = check;
  const holding = scans.filter(({ store }) => holders.includes(store));
  const identified = source && identifiedAmong(holding, source, name);
  if (identified !== undefined) return identified;

  const named = scans.find(({ store }) => store === name);
  // In doubt, a failure counts, and a success does not.
  if (outcome === 'failed') {
    // A failure that has ended must not return without the success that ended it.
    const ending = laterSuccesses.findLast((success) => hasSameNameOrAddress(success.check, check));
    if (ending !== undefined) return ending.store;
    return named?.store ?? renamedStoreOf(check, holding, scans) ?? name;
  }
  const nameHasMovedOn = source !== undefined && named !== undefined && named.identity.address !== source.address;
  return nameHasMovedOn ? undefined : name;
}

function hasSameNameOrAddress(one: StoredCheck, other: StoredCheck): boolean {
  return one.store === other.store || (one.source !== undefined && one.source.address === other.source?.address);
}

/** Two disks can have the same inode numbers, and two servers the same bucket name. The name then decides. */
function identifiedAmong(holding: readonly StoreScan[], source: StoreIdentity, name: string | undefined): string | undefined {
  const byDirectory = holding.filter(({ identity }) => isSameDirectory(identity, source));
  const byAddress = holding.filter(({ identity }) => identity.address === source.address);
  const byName = [...new Set([...byDirectory, ...byAddress])].filter(({ store }) => store === name);
  return [byDirectory, byAddress, byName].find((matches) => matches.length === 1)?.[0]?.store;
}

/** Returns the store that has replaced the drill's among the stores of its backup, if no other name has changed. */
function renamedStoreOf({ id, store: name }: StoredCheck, holding: readonly StoreScan[], scans: readonly StoreScan[]): string | undefined {
  const renamed = holding.find(({ store, manifests }) => {
    const intended = manifests.get(id)?.manifest?.stores ?? [];
    const unlisted = intended.filter((each) => scans.every((scan) => scan.store !== each));
    return !intended.includes(store) && unlisted.length === 1 && unlisted[0] === name;
  });
  return renamed?.store;
}

/** Returns the object keys of the newest successful drill of each store, and of the failures after it. */
export function lastingDrillKeysOf({ drills }: Pick<Catalog, 'drills'>): ReadonlySet<string> {
  const keys = new Set<string>();
  const succeeded = new Set<string>();
  for (const { key, check } of drills) {
    const series = seriesOf(check);
    if (check.outcome === 'inconclusive' || succeeded.has(series)) continue;
    keys.add(key);
    if (check.outcome === 'ok') succeeded.add(series);
  }
  return keys;
}

/**
 * A record replaces only those of its own series. The host that prunes may know other names, stores and trusted keys
 * than the host that needs the record.
 */
function seriesOf({ store, source, signature }: StoredCheck): string {
  return JSON.stringify([store, source?.address, signature !== undefined]);
}
