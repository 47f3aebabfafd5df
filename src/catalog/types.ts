import type { ClusterConfig } from '../config/types.ts';
import { IMPORTED_GENERATION } from '../format/ids.ts';
import type { GenerationFact } from './generations/facts.ts';
import type { Discontinuity, Generation, Owner } from './generations/types.ts';
import type { TimeUncertainty } from './history/time-uncertainty.ts';
import type { Difference } from './majority.ts';
import type { StoredCheck, Manifest, Proof } from '../format/types.ts';

/** Snapshots imported from other tools do not count for schedules, backup ages and generations. */
export function isImported({ generationId }: Pick<Backup, 'generationId'>): boolean {
  return generationId === IMPORTED_GENERATION;
}

/** Members have confirmed the data, and at least one copy is still intact. */
export function isProved({ proof, state }: Pick<Backup, 'proof' | 'state'>): boolean {
  return proof !== undefined && state !== 'damaged';
}

/** One backup on one store. */
export interface Copy {
  readonly store: string;
  readonly manifest: 'present' | 'missing' | 'unreadable' | 'newer-schema';
  /** `wrong-size`: the size differs from the size in the manifest. */
  readonly data: 'present' | 'missing' | 'wrong-size';
  /** The state of the host files, if this store should have them. A wrong size and damage that a check found also count as `missing`. */
  readonly files?: 'present' | 'missing';
  /** The newest verify check, or an older check that failed at a level that no later check reached. */
  readonly check: StoredCheck | undefined;
  /** For each level, the time of the last success at that level or higher, in epoch ms. */
  readonly intactMs: Readonly<Partial<Record<NonNullable<StoredCheck['level']>, number>>>;
  /** The content was read successfully, during the backup or later, and no check has failed since. */
  readonly verified: boolean;
}

/** A hold, a release or a mark `suspect`. */
export interface SharedCheck {
  readonly key: string;
  readonly kind: StoredCheck['kind'];
  /** The listed stores that have it. */
  readonly holders: readonly string[];
}

export interface Backup {
  readonly id: string;
  readonly cluster: string;
  /** The generation that the backup belongs to. Manifests and JSON call it `lineage`. */
  readonly generationId: string;
  /** The start time of the backup, by the clock of the host that took it. For imported backups, see assemble.ts. */
  readonly timeMs: number;
  /** It is unknown when this imported snapshot was taken, so `timeMs` is meaningless. */
  readonly undated?: boolean;
  /** The host that took the backup, if the manifest names one. */
  readonly host?: string;
  /** The time of the data. It equals `timeMs` unless other backups show that a clock was wrong. */
  readonly asOfMs: number;
  /** The uncertainty of a timestamp that contradicts the content of other backups. The name `doubt` is part of the JSON output. */
  readonly doubt?: TimeUncertainty | undefined;
  /** The manifest from the first store that has a readable one. Its `lineage` is rewritten if two generations were merged. */
  readonly manifest: Manifest;
  readonly copies: readonly Copy[];
  /** `complete`: the backup is on all intended stores that were queried, except `pruned`. `damaged`: no store has an intact copy. */
  readonly state: 'complete' | 'partial' | 'damaged';
  /** The stores have different manifests for the backup. Any of them may be wrong, so no copy counts as verified. */
  readonly manifestsDiffer?: true;
  /** Intended stores that were not queried, because of `--from` or a configuration change. The name is part of the JSON output. */
  readonly unasked: readonly string[];
  /** The present names of intended stores that the manifest knows by other names. */
  readonly renamedStores?: readonly string[];
  /** Set for a `partial` backup: the intended stores without an intact copy. */
  readonly incompleteOn?: readonly string[];
  /** Intended stores whose retention rules do not keep the backup, and which therefore have no copy. Absent if there are none. */
  readonly pruned?: readonly string[];
  /** The stores that lack this backup although their change log needs it. See src/changes/store-bases.ts. */
  readonly baseFor?: readonly string[];
  /** The stores that get only base backups, and will need this one after the recovery window has moved on. */
  readonly nextBaseFor?: readonly string[];
  /** The backup has a signature outside `manifest`, such as from `sign`. Signatures are verified only if there are trusted keys. */
  readonly signedLater?: true;
  /** The reason for the hold. */
  readonly held: string | undefined;
  readonly suspect: string | undefined;
  /** The checks that decide `held` and `suspect`, newest first. They are about the backup, not one copy. Absent if there are none. */
  readonly sharedChecks?: readonly SharedCheck[];
  /** The ID of the cluster that counts instead of the one that took this backup. Such a backup is used only by its ID. */
  readonly supersededBy?: string | undefined;
  /** Its generation is a clone. `supersededBy` is then the ID of the original. */
  readonly clone?: true | undefined;
  /** The ID of an earlier, verified backup of this generation with a higher revision. Such a backup is used only by its ID. */
  readonly behind?: string | undefined;
  /** The ID of the last backup from before the cluster lost its data. Such a backup is used only by its ID. */
  readonly emptiedAfter?: string | undefined;
  /** Set if members had different data, and the backup has the data of a majority of the voters. */
  readonly difference?: Difference;
  /** The proof from the manifest, or from a later hash comparison with the members. */
  readonly proof: Proof | undefined;
  /** Drill results, newest first. */
  readonly drills: readonly StoredCheck[];
}

/**
 * Whether the content of any copy has ever been verified. Copies with the same stored bytes have the same content, so
 * it need not be hashed again.
 */
export function hadVerifiedContent({ copies }: Pick<Backup, 'copies'>): boolean {
  return copies.some(({ intactMs }) => intactMs.content !== undefined);
}

/** The record of a drill. Its backup may have been removed. */
export interface RecordedDrill {
  readonly key: string;
  readonly check: StoredCheck;
  /** The present name of the store that was read. Undefined if another store now has the recorded name. */
  readonly store: string | undefined;
  /** A failure without a trusted signature. It has a store only while its backup exists. */
  readonly isUntrusted?: true | undefined;
}

/** An object that does not belong to a readable backup. */
export interface Anomaly {
  readonly store: string;
  readonly key: string;
  readonly kind:
    | 'foreign'
    | 'newer-schema'
    | 'unreadable-manifest'
    | 'unreadable-check'
    | 'data-without-manifest'
    | 'manifest-of-another-cluster'
    /** No trusted key has signed this manifest, so the backup is ignored. */
    | 'not-signed'
    /** Another store has a different manifest for the same backup. */
    | 'manifests-differ';
  readonly detail: string;
  readonly modified: Date;
}

/** An etcd-warden object whose backup has no manifest on this store, possibly left behind by a crash. */
export interface Leftover {
  readonly store: string;
  readonly key: string;
  readonly modified: Date;
}

export interface Trust {
  /** Public keys in the form `ssh-ed25519 AAAA…`. */
  readonly keys: ReadonlySet<string>;
  /** Backups whose ID starts with one of these prefixes need no signature. */
  readonly except: readonly string[];
  readonly hostFile?: ClusterConfig['signing']['hostFile'];
  readonly isForOtherStores?: ClusterConfig['signing']['isForOtherStores'];
}

/** When a store removes objects by its own rules. */
export interface StoreExpiry {
  readonly store: string;
  /** The ages at which backups and change log segments expire. */
  readonly backupsMs: number | undefined;
  readonly changesMs: number | undefined;
  /** The time from which backups of any age are removed. This never excuses a loss. */
  readonly dateMs: number | undefined;
  /** The rules of the bucket could not be read, so objects may expire earlier. */
  readonly hasUnknownRules?: true | undefined;
  readonly listedMs: number;
}

/** Why no store of a cluster gets plain data. See src/catalog/plain-data.ts. */
export type PlainDataBan =
  | { readonly reason: 'key' | 'empty-flag' }
  /** The newest backup of a store is encrypted, or its manifest says that it was stored plain by mistake. */
  | { readonly reason: 'earlier-backup'; readonly id: string; readonly isEncrypted: boolean };

export interface Catalog {
  readonly cluster: string;
  /** Sorted by the age of the data, oldest first. */
  readonly backups: readonly Backup[];
  /** src/catalog/generations/generations.ts explains these, the owner and the facts. */
  readonly generations: readonly Generation[];
  /** The cluster that this process works for. */
  readonly owner: Owner;
  readonly discontinuities: readonly Discontinuity[];
  /** What the stores record about generations, oldest first. */
  readonly facts: readonly GenerationFact[];
  /** Newest first. */
  readonly drills: readonly RecordedDrill[];
  /** The digest of the address of each listed store, by its name. */
  readonly addresses: ReadonlyMap<string, string>;
  readonly anomalies: readonly Anomaly[];
  readonly leftovers: readonly Leftover[];
  /** Do not prune while any store is unreachable, because it may have holds and facts. */
  readonly unreachable: readonly { readonly store: string; readonly error: Error }[];
  /** Absent if no store is known to expire objects. */
  readonly expiries?: readonly StoreExpiry[];
  /** By store, the IDs of the backups whose manifest is in an archive tier. Absent if there are none. */
  readonly archived?: ReadonlyMap<string, ReadonlySet<string>>;
  /** Undefined if plain backups and segments may be copied. */
  readonly plainDataBan?: PlainDataBan | undefined;
  /** Undefined if signatures are not checked. The change log must be signed by the same keys. */
  readonly trust?: Trust | undefined;
  /** Set with `trust`: the SHA-256 digests of signed objects other than manifests, such as key indexes. */
  readonly signedObjects?: ReadonlySet<string>;
  /** The backups that have no verified copy only because of records without a trusted signature. Absent if there are none. */
  readonly discreditedIds?: ReadonlySet<string>;
  /** Set with `trust`: the records of all restores and recoveries, including those without a trusted signature. They are used for warnings. */
  readonly everyRestore?: readonly GenerationFact[];
}
