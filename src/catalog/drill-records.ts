/**
 * Decides which store a drill has read, and which drill records outlive their backup. Pure.
 *
 * A record is written to all stores, so its place does not show which one was read. Nor does the name in it, which may
 * be another host's. Its `source` does. Older records have only the name.
 */
import type { StoredCheck, StoreIdentity } from '../format/types.ts';
import type { LocatedCheck } from './checks.ts';
import type { StoreScan } from './scan.ts';
import { isSameDirectory } from './store-identity.ts';
import type { Catalog, RecordedDrill } from './types.ts';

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
