/** Combines the scans of several stores into one catalog. */
import { comparableWith, countLaterFields } from '../format/later-fields.ts';
import { dataKey } from '../format/object-keys.ts';
import { isKnownTo, type Succession } from '../format/succession.ts';
import type { Acceptance, Manifest, Proof, StoredCheck } from '../format/types.ts';
import { maximum, pushAll } from '../util/values.ts';
import { type LocatedCheck, locatedChecksOf } from './checks.ts';
import { verdictOf } from './copy-verdict.ts';
import { lastingDrillKeysOf, recordedDrillsOf } from './drill-records.ts';
import { decodeFact, type GenerationFact } from './generations/facts.ts';
import { sortIntoGenerations } from './generations/generations.ts';
import { ASSUMED_OWNER, withOwner } from './generations/owner.ts';
import { successionsOf } from './generations/successions.ts';
import { type FilesHolders, filesHoldersOf, filesStateOf } from './host-files.ts';
import type { FoundCheck, StoreScan } from './scan.ts';
import type { Anomaly, Backup, Catalog, Copy, Leftover } from './types.ts';
import { type Upgrade, upgradeAmong } from './upgrade.ts';

export function assembleCatalog(cluster: string, scans: readonly StoreScan[], unreachable: Catalog['unreachable']): Catalog {
  const anomalies = scans.flatMap((scan) => [...scan.anomalies, ...dataWithoutManifest(scan)]);
  const checks = locatedChecksOf(scans);
  const facts = Map.groupBy(checks, ({ id }) => id);
  const drills = recordedDrillsOf(checks, scans);
  const lastingKeys = lastingDrillKeysOf({ drills });
  const filesHolders = filesHoldersOf(scans);
  const ids = [...new Set(scans.flatMap(({ manifests }) => [...manifests.keys()]))].sort();
  const fullest = ids.flatMap((id) => fullestManifestOf(id, scans) ?? []);
  const upgrade = upgradeAmong(fullest);
  const discreditedIds = new Set<string>();
  const found = fullest.map((manifest) => {
    const { id } = manifest;
    const differing = scans.flatMap((scan) => manifestAnomaliesOf(scan, manifest));
    pushAll(anomalies, differing);
    const backupFacts = { facts: facts.get(id) ?? [], filesHolders, upgrade };
    const assemble = (counted: readonly LocatedCheck[]): Omit<Backup, 'asOfMs'> =>
      assembleBackup(manifest, scans, { ...backupFacts, facts: counted, differs: differing.length > 0 }, unreachable);
    const backup = assemble(backupFacts.facts);
    const trustedFacts = backupFacts.facts.filter(({ isUntrusted }) => isUntrusted !== true);
    const hasUntrustedFacts = trustedFacts.length < backupFacts.facts.length;
    if (hasUntrustedFacts && !isVerified(backup) && isVerified(assemble(trustedFacts))) discreditedIds.add(id);
    return backup;
  });
  const generationFacts = distinct(scans.flatMap(({ acceptances }) => acceptances)).map(decodeFact);
  return {
    cluster,
    ...sortIntoGenerations(found, generationFacts),
    owner: ASSUMED_OWNER,
    anomalies,
    drills,
    addresses: new Map(scans.map(({ store, identity }) => [store, identity.address])),
    leftovers: scans.flatMap(leftoversOf).filter(({ key }) => !lastingKeys.has(key)),
    unreachable,
    ...archivedIn(scans),
    ...(discreditedIds.size > 0 && { discreditedIds }),
  };
}

/** A copy of a manifest may lack optional fields. */
function fullestManifestOf(id: string, scans: readonly StoreScan[]): Manifest | undefined {
  const manifests = scans.flatMap((scan) => scan.manifests.get(id)?.manifest ?? []);
  const maxLaterFields = maximum(manifests.map(countLaterFields));
  return manifests.find((each) => countLaterFields(each) === maxLaterFields);
}

function isVerified({ copies }: Pick<Backup, 'copies'>): boolean {
  return copies.some(({ verified }) => verified);
}

function archivedIn(scans: readonly StoreScan[]): Pick<Catalog, 'archived'> {
  const archived = new Map<string, ReadonlySet<string>>();
  for (const { store, manifests } of scans) {
    const ids = [...manifests.keys()].filter((id) => manifests.get(id)?.isArchived === true);
    if (ids.length > 0) archived.set(store, new Set(ids));
  }
  return archived.size === 0 ? {} : { archived };
}

/**
 * Adds a backup that all its stores have just confirmed, so that the stores need not be listed again.
 * @param facts the facts that were written with the backup
 * @param isSigned the signature is added only when the manifest is encoded
 */
export function withNewBackup(catalog: Catalog, manifest: Manifest, facts: readonly GenerationFact[], isSigned = false): Catalog {
  const { id, cluster, lineage: generationId, stores, proof, keyCount } = manifest;
  const upgraded = upgradeAmong([manifest])(manifest, { suspect: manifest.suspect, proof });
  const { suspect } = upgraded;
  const verified = suspect === undefined && (proof !== undefined || keyCount !== undefined);
  const copies = stores.map((store): Copy => {
    return { store, manifest: 'present', data: 'present', check: undefined, intactMs: {}, verified };
  });
  const known = { unasked: [], held: undefined, ...upgraded, proof, drills: [], ...(isSigned && { signedLater: true as const }) };
  const backup = { id, cluster, generationId, manifest, copies, state: 'complete', ...known } as const;
  const combined = { ...catalog, ...sortIntoGenerations([...catalog.backups, backup], [...catalog.facts, ...facts]) };
  return catalog.owner.kind === 'assumed' ? combined : withOwner(combined, generationId);
}

/** Adds succession records that were read from etcd, because the stores may not have them yet. */
export function withSuccessions(catalog: Catalog, records: readonly Succession[]): Catalog {
  const known = successionsOf(catalog);
  const facts = records
    .filter((record) => !isKnownTo(known, record))
    .map((record): GenerationFact => ({ kind: 'succession', clusterId: record.successor, record, time: record.time }));
  return facts.length === 0 ? catalog : { ...catalog, ...sortIntoGenerations(catalog.backups, [...catalog.facts, ...facts]) };
}

interface BackupFacts {
  /** The checks of the backup, newest first. */
  readonly facts: readonly LocatedCheck[];
  readonly filesHolders: FilesHolders;
  /** The stores have different manifests for the backup. Any of them may be wrong, so no copy counts as verified. */
  readonly differs: boolean;
  readonly upgrade: Upgrade;
}

function assembleBackup(
  manifest: Manifest,
  scans: readonly StoreScan[],
  { facts, filesHolders, differs, upgrade }: BackupFacts,
  unreachable: Catalog['unreachable'],
): Omit<Backup, 'asOfMs'> {
  const { id, cluster, stores } = manifest;
  const proof = manifest.proof ?? proofIn(facts);
  const upgraded = upgrade(manifest, { suspect: manifest.suspect ?? suspicionIn(facts), proof });
  const { suspect } = upgraded;
  const intactStores = new Set<string>();
  const copies = scans.flatMap((scan): Copy[] => {
    const { store } = scan;
    const found = scan.manifests.get(id);
    const data = dataOf(scan, found?.manifest ?? manifest);
    if (found === undefined && data === 'missing' && !stores.includes(store)) return [];
    const { isDamaged, check, intactMs, wasContentRead, filesFailedAt } = verdictOf(facts, store);
    const isIntact = found?.status === 'present' && data === 'present' && !isDamaged;
    if (isIntact) intactStores.add(store);
    // `keyCount` shows that the entire backup was read. A proof is not required, because members may reject the request for one.
    const wasRead = manifest.proof !== undefined || manifest.keyCount !== undefined || wasContentRead;
    const verified = isIntact && suspect === undefined && !differs && wasRead;
    const files = filesStateOf(scan, manifest, filesHolders, filesFailedAt);
    return [{ store, manifest: found?.status ?? 'missing', data, ...(files && { files }), check, intactMs, verified }];
  });
  const queried = new Set([...scans, ...unreachable].map(({ store }) => store));
  const unasked = stores.filter((store) => !queried.has(store));
  // Any store with the manifest may be one of the unasked stores, under another name.
  const mayBeRenamed = unasked.length === 0 ? [] : copies.filter((copy) => copy.manifest !== 'missing').map(({ store }) => store);
  const incompleteOn = [...new Set([...stores, ...mayBeRenamed])].filter((store) => !intactStores.has(store) && queried.has(store));
  const isComplete = !differs && incompleteOn.length === 0;
  return {
    id,
    cluster,
    generationId: manifest.lineage,
    manifest,
    copies,
    state: intactStores.size === 0 ? 'damaged' : isComplete ? 'complete' : 'partial',
    ...(intactStores.size === 0 || isComplete ? {} : { incompleteOn }),
    ...(differs ? { manifestsDiffer: true } : {}),
    unasked,
    ...(facts.some(({ check }) => check?.objects !== undefined && check.signature !== undefined) && { signedLater: true }),
    held: holdIn(facts),
    ...sharedChecksIn(facts),
    ...upgraded,
    proof,
    drills: drillsIn(facts),
  };
}

function proofIn(facts: readonly FoundCheck[]): Proof | undefined {
  return facts.find(({ check }) => check?.outcome === 'ok' && check.proof !== undefined)?.check?.proof;
}

/** Every store has a copy of each drill result, so duplicates are removed. */
function drillsIn(facts: readonly FoundCheck[]): readonly StoredCheck[] {
  return distinct(facts.flatMap(({ kind, check }) => (kind === 'drill' && check !== undefined ? [check] : [])));
}

/** An unreadable hold still counts, because its object key shows the kind. */
function holdIn(facts: readonly FoundCheck[]): string | undefined {
  const newest = facts.find(({ kind }) => kind === 'hold' || kind === 'release');
  if (newest?.kind !== 'hold') return undefined;
  return newest.check === undefined ? `${newest.key} cannot be read` : (newest.check.reason ?? 'no reason given');
}

function sharedChecksIn(facts: readonly LocatedCheck[]): Pick<Backup, 'sharedChecks'> {
  const shared = facts.filter(({ kind }) => kind === 'hold' || kind === 'release' || kind === 'suspect');
  const byKey = new Map(shared.map(({ key, kind, holders }) => [key, { key, kind, holders }]));
  return byKey.size === 0 ? {} : { sharedChecks: [...byKey.values()] };
}

function suspicionIn(facts: readonly FoundCheck[]): string | undefined {
  const newest = facts.find(({ kind }) => kind === 'suspect');
  return newest && (newest.check?.reason ?? `${newest.key} gives no reason`);
}

function dataOf(scan: StoreScan, { cluster, id, stored }: Manifest): Copy['data'] {
  const object = scan.data.get(dataKey(cluster, id, stored.encryption));
  if (object === undefined) return 'missing';
  return object.size === stored.bytes ? 'present' : 'wrong-size';
}

function manifestAnomaliesOf(scan: StoreScan, manifest: Manifest): Anomaly[] {
  const found = scan.manifests.get(manifest.id);
  if (found?.manifest === undefined || isSameManifest(found.manifest, manifest)) return [];
  const { key, modified } = found.info;
  return [{ store: scan.store, key, kind: 'manifests-differ', detail: 'another store has a different manifest for this backup', modified }];
}

/** Decoded manifests have their fields in the same order, so equal manifests have equal JSON. */
function isSameManifest(one: Manifest, other: Manifest): boolean {
  return one === other || JSON.stringify(comparableWith(one, other)) === JSON.stringify(comparableWith(other, one));
}

function dataWithoutManifest(scan: StoreScan): Anomaly[] {
  return Array.from(scan.data.values())
    .filter(({ key }) => !scan.manifests.has(idOfObject(key)))
    .map(({ key, modified, size }) => ({
      store: scan.store,
      key,
      kind: 'data-without-manifest',
      detail: `${size} bytes of a backup that is incomplete, is being removed, or has lost its manifest: \`etcd-warden import\` can read it`,
      modified,
    }));
}

function leftoversOf({ store, manifests, data, indexes, files, checks }: StoreScan): Leftover[] {
  const objects = [...data.values(), ...indexes, ...files.values()].filter(({ key }) => !manifests.has(idOfObject(key)));
  return [...objects, ...checks.filter(({ id }) => !manifests.has(id))].map(({ key, modified }) => ({ store, key, modified }));
}

/** @param key the key of a backup's data, index or files */
function idOfObject(key: string): string {
  return key.slice(key.indexOf('/') + 1, key.indexOf('.'));
}

function distinct<T extends Acceptance | StoredCheck>(facts: readonly T[]): T[] {
  return [...new Map(facts.map((each) => [JSON.stringify(each), each])).values()];
}
