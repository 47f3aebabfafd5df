/**
 * Types of the objects that are stored as JSON. Numbers that may exceed 2^53 are decimal strings. Member and cluster
 * IDs are hex without padding, as in etcdctl. Times are RFC 3339 in UTC with milliseconds.
 */

/** Readers list backups with a newer schema, but never prune them. */
export const MANIFEST_SCHEMA = 1;

/** The revision that a member reported at this time, before or after the snapshot stream. */
export interface RevisionMark {
  readonly time: string;
  readonly revision: string;
}

/** The HashKV that the members computed. */
export interface Proof {
  /** The members hashed the state at this revision. */
  readonly revision: string;
  /** The members' compact revision, on which the hash depends. It is `-1` if they never compacted. */
  readonly compactRevision: string;
  readonly hash: number;
  /** The names of the members whose hash matches the file. */
  readonly members: readonly string[];
  /** The slowest response time. The member applied no writes during that time. Together with `bytes`, it predicts the next write stall. */
  readonly tookMs?: number;
  /** The size of the data that the slowest member read. */
  readonly bytes?: number;
}

/** What the integrity scan of the backup has found, so that a restore need not read the records again. */
export interface RecordedScan {
  /** There are keys of a Kubernetes API server. */
  readonly kubernetes: boolean;
  /** A key ends with `/initialize`, at some revision. Without one, there is no scope of Patroni. */
  readonly mayHavePatroni: boolean;
  /** HashKV after a revision bump of any size. Absent if it would have needed another pass over all records. */
  readonly bumpedHash?: number;
}

/**
 * How a backup relates to earlier backups. `first`: there are none. `same`: old records match. `assumed`: earlier
 * backups have nothing to compare, but the IDs, revision and raft term are consistent. `unknown`: none of the old
 * records is left. `other`: this backup started a generation.
 */
export const HISTORY_RELATIONS = ['first', 'same', 'assumed', 'unknown', 'other'] as const;

export type HistoryRelation = (typeof HISTORY_RELATIONS)[number];

export interface Manifest {
  readonly schema: number;
  /** The writer, as `etcd-warden <version>`. */
  readonly tool: string;
  readonly id: string;
  readonly cluster: string;
  /** The start time of the backup. */
  readonly time: string;
  readonly label?: string;
  /** The host that took the backup. Only advice and the report use it. */
  readonly host?: string;
  /** The data directory of the member on that host, if it has one. Advice uses it, and `recover` for an etcd that has exited. */
  readonly dataDir?: string;
  /** The cluster ID before and after the snapshot stream. It is `0` for an imported backup, whose cluster is unknown. */
  readonly clusterId: string;
  readonly clusterIdAtEnd: string;
  /** The ID of the generation: 16 random base32 characters. */
  readonly lineage: string;
  /** The previous backup in the same generation. */
  readonly parent?: string;
  /** The IDs of the earlier generations of the cluster, newest first. */
  readonly follows?: readonly string[];
  /** The member that sent the snapshot; absent for an imported backup. */
  readonly member?: {
    readonly id: string;
    readonly name: string;
    readonly endpoint: string;
    readonly role: 'leader' | 'follower' | 'learner';
  };
  readonly etcdVersion: string;
  readonly storageVersion?: string;
  readonly raftTerm: string;
  /** The revision is read from the file, not reported by the member. */
  readonly revision: string;
  readonly compactRevision: string;
  readonly marks: readonly RevisionMark[];
  /** The snapshot as etcdctl writes it: a database and a 32-byte trailer, which is `databaseSha256`. */
  readonly plain: { readonly bytes: number; readonly sha256: string; readonly databaseSha256: string };
  /** The data object in the stores. */
  readonly stored: {
    readonly bytes: number;
    readonly sha256: string;
    readonly crc32: string;
    readonly compression: 'zstd-seekable';
    readonly encryption: 'none' | 'age';
  };
  readonly keyCount?: number;
  /** The number of clients' leases. Absent in imported backups and in old manifests. */
  readonly leases?: number;
  /** Absent if the snapshot is damaged, in imported backups and in old manifests. */
  readonly scan?: RecordedScan;
  /** The database has only records of etcd-warden's own keys. Absent in old manifests. */
  readonly empty?: true;
  /** The number of voters in the member list. */
  readonly voters?: number;
  readonly proof?: Proof;
  readonly unproved?: { readonly code: string; readonly reason: string };
  /** Members that differed from the file in two comparisons, while another member matched it, or that have diverged. */
  readonly disagreement?: {
    readonly members: readonly string[];
    readonly reason: string;
    /** Members with wrong data. Absent if that was unclear, and in old manifests. */
    readonly wrong?: readonly { readonly id?: string; readonly name: string }[];
  };
  /** Used for comparison with the next backup. Absent in imported backups and in old manifests. */
  readonly history?: {
    readonly relation: HistoryRelation;
    /** The index of the last raft entry in the snapshot. */
    readonly raftIndex: string;
    /** Fingerprints of sampled records. See src/catalog/history/fingerprints.ts. */
    readonly records: readonly string[];
    /** The generation lacks the data that an operator had accepted for its cluster ID. All its backups repeat this. */
    readonly replaced?: true;
  };
  readonly timings: { readonly streamMs: number; readonly totalMs: number };
  /** A digest of the retention rules of the process that took the backup. See src/catalog/generations/continuity.ts. */
  readonly retention?: string;
  /** Names of the intended stores. */
  readonly stores: readonly string[];
  /** The intended stores that had failed when the manifest was built. They may get a copy later. */
  readonly failedStores?: readonly string[];
  /** The previous backup, if some stores lacked it and no daemon's schedule started this one. A Job may have retried it. */
  readonly afterPartial?: string;
  readonly warnings: readonly { readonly code: string; readonly message: string }[];
  /** The snapshot file, written by another tool, from which the backup was imported. */
  readonly imported?: {
    /** The file name without its directory. */
    readonly name: string;
    readonly sha256: string;
    readonly modified: string;
    readonly members: number;
    /** Neither the name nor the file showed when the snapshot was taken. `time` only makes the ID unique. */
    readonly undated?: true;
  };
  /** Files from the host that took the backup, stored in a separate object. */
  readonly files?: StoredFiles;
  /** What a Kubernetes API server needs in addition to the snapshot. */
  readonly kubernetes?: KubernetesNeeds;
  /** Why the content is suspect, such as a CORRUPT alarm during the backup. */
  readonly suspect?: string;
  /** See src/format/signatures.ts. */
  readonly signature?: string;
}

export interface StoredFiles {
  readonly host: string;
  /** The paths as configured. A very long list is truncated. */
  readonly paths: readonly string[];
  /** The paths of the CA keys among the files. Absent if there are none, and in old manifests. */
  readonly caKeys?: readonly string[];
  /** Includes directories and links. */
  readonly count: number;
  /** The total size of the files' content. */
  readonly plainBytes: number;
  /** The size of the stored object, which is a compressed and encrypted tar archive. */
  readonly bytes: number;
  readonly sha256: string;
  readonly crc32: string;
  /** The names of the intended stores. Absent if they are the same as the backup's. */
  readonly stores?: readonly string[];
}

export interface KubernetesNeeds {
  /** The API server's encryption configuration that was tested against the data. */
  readonly configuration?: {
    readonly host: string;
    readonly path: string;
    /** `yes` if the configuration is among the files that are stored with the backup. */
    readonly stored: 'yes' | 'no';
  };
  readonly untried?: string;
  /** The encryption keys needed to read the values in the snapshot. Entries with unreadable values come first. */
  readonly keys?: readonly NeededKey[];
  /** The stored files that were compared with the data. */
  readonly files?: readonly ComparedFile[];
}

/** The values of a resource that refer to the same encryption key. */
export interface NeededKey {
  /** The resource as written in the encryption configuration, such as `secrets` or `deployments.apps`. */
  readonly resource: string;
  /** `aescbc`, `aesgcm`, `secretbox`, `kms v1`, `kms v2`; `identity` for values that are not encrypted. */
  readonly provider: string;
  /** The name of the encryption key, or of the KMS plugin. */
  readonly key?: string;
  /** For KMS v2, the key ID. For other keys that decrypted the values, their check values, separated by commas. */
  readonly keyId?: string;
  readonly values: number;
  /** The number of values for which decryption was attempted. Absent if none could be attempted. */
  readonly tried?: number;
  readonly unreadable?: number;
  /** `missing`: the configuration has no such key for this resource. `wrong`: it has a different key with this name. */
  readonly fault?: 'missing' | 'wrong';
  /** The API server encrypts new values with a different key. */
  readonly old?: true;
  /** If several keys have this name, the 1-based positions of those that are needed. */
  readonly places?: readonly number[];
}

export interface ComparedFile {
  readonly path: string;
  readonly what: 'ca' | 'service-account-key';
  /** `other`: the file belongs to a different cluster. */
  readonly outcome: 'same' | 'other';
}

export const CHECK_KINDS = ['verify', 'drill', 'suspect', 'hold', 'release'] as const;

export type CheckKind = (typeof CHECK_KINDS)[number];

/** Identifies a store, whatever its name. */
export interface StoreIdentity {
  /** A digest of the path, or of the bucket and prefix. */
  readonly address: string;
  /** For a directory: the inode number of the cluster's directory, and its birth time in ns if that is known. */
  readonly inode?: string;
  readonly born?: string;
}

/** A fact recorded after a backup, stored as `checks/<id>/<UTC>-<kind>-<random>.json`. The newest of a kind wins. */
export interface StoredCheck {
  readonly schema: number;
  readonly kind: CheckKind;
  readonly id: string;
  readonly time: string;
  readonly tool: string;
  /** For `verify` and `drill`: the store that was read. */
  readonly store?: string;
  /** For `drill`: identifies that store under other names. */
  readonly source?: StoreIdentity;
  /** For `verify`: how thoroughly the backup was read. */
  readonly level?: 'stored' | 'content' | 'proved';
  readonly outcome?: 'ok' | 'failed' | 'inconclusive';
  /** A proof from members that were queried after the backup was published. */
  readonly proof?: Proof;
  readonly drill?: DrillStats;
  /** For example, the location of the first fault, or the reason for a hold. */
  readonly reason?: string;
  /** The error code behind the reason. */
  readonly code?: string;
  /** For `verify`: the host files of the backup are damaged. */
  readonly files?: 'failed';
  /** The SHA-256 digests of other stored objects that this check's signature also covers. Such a check asserts nothing else. */
  readonly objects?: readonly string[];
  /** Present in signed facts, because the signature does not cover the object key. */
  readonly cluster?: string;
  readonly signature?: string;
  /**
   * For `hold`: the manifest of the backup, packed by src/format/packed-manifest.ts. If a removal was interrupted, a
   * sweep puts the manifest back.
   */
  readonly manifest?: string;
}

export interface DrillStats {
  /** `started`: an etcd served the data; `offline`: only the data directory was checked. */
  readonly level: 'started' | 'offline';
  /** The time from reading the first byte until etcd was ready for clients. */
  readonly recoveryMs?: number;
  readonly revision?: string;
  readonly keyCount?: number;
  /** Number of keys whose values were compared. */
  readonly sampled?: number;
  /** The version of the etcd that was started. */
  readonly etcd?: string;
  /** The revision that was restored from the change log, and the ID of its base backup. */
  readonly pointInTime?: { readonly base: string; readonly revision: string };
}

export const ACCEPTANCE_KINDS = ['accept', 'restore', 'release', 'ended', 'succession', 'clone'] as const;

/**
 * A fact about a generation, stored as `checks/generations/<UTC>-<kind>-<random>.json`. Retention never deletes it.
 * src/catalog/generations/facts.ts decodes it, and says what each kind means.
 */
export interface Acceptance {
  readonly schema: number;
  readonly kind: (typeof ACCEPTANCE_KINDS)[number];
  readonly time: string;
  readonly tool: string;
  readonly lineage: string;
  readonly clusterId: string;
  /**
   * For `accept` and `ended`: the newest backup at that time. The acceptance does not cover later backups, and a later
   * backup revokes `ended`.
   */
  readonly backup?: string;
  readonly reason?: string;
  /** For a running cluster that an operator has accepted. */
  readonly data?: AcceptedData;
  /** For `restore`. Also absent when the record has a newer schema than this version reads. */
  readonly restore?: RestoreRecord;
  /** For `succession`, on the same terms. */
  readonly succession?: Succession;
  /** Present in signed facts, because the signature does not cover the object key. */
  readonly cluster?: string;
  readonly signature?: string;
}

/** Where the history of a cluster ended when it was accepted. */
export interface AcceptedData {
  readonly revision: string;
  /** Fingerprints of its last records. Empty if they could not be read. */
  readonly records: readonly string[];
}

/** Records that one cluster runs in place of another. Cluster and member IDs are in hex. See src/format/succession.ts. */
export interface Succession {
  readonly schema: number;
  /** Has the form of a backup ID. */
  readonly id: string;
  /** The name under which the cluster is backed up. */
  readonly cluster: string;
  readonly predecessor: string;
  readonly successor: string;
  /** When the successor began to run, by the clock of `host`. */
  readonly time: string;
  readonly host: string;
  /** `NAMESPACE/NAME` if the successor runs in pods. `host` is then only where the operator ran kubectl. */
  readonly statefulSet?: string;
  readonly source: {
    /** `disk`, `changes`, `backup` or `file`. Readers accept other kinds. */
    readonly kind: string;
    /** The last revision of the predecessor that the successor has. */
    readonly revision: string;
    readonly backup?: string;
    readonly time?: string;
  };
  /** The revision at which the successor started. It is higher than the source's if revisions were bumped. */
  readonly revision: string;
  /** The members of the predecessor. */
  readonly members: readonly {
    readonly name: string;
    readonly id: string;
    readonly peerUrls: readonly string[];
    readonly clientUrls: readonly string[];
    readonly voter: boolean;
  }[];
  /** The members that the operator declared lost. */
  readonly lost: readonly string[];
  /** Those of the predecessor. */
  readonly voters: number;
  /** The predecessor kept its quorum during the recovery. */
  readonly contested?: true;
  /** The cluster that an operator accepted. The highest serial counts. */
  readonly choice?: { readonly clusterId: string; readonly serial: number; readonly time: string; readonly reason?: string };
  /** The recovery was undone. This is final. */
  readonly withdrawn?: true;
}

/** Describes a restored cluster. See src/format/restore-record.ts. */
export interface RestoreRecord {
  readonly schema: number;
  /** The writer, as `etcd-warden <version>`. */
  readonly tool: string;
  readonly time: string;
  readonly source: {
    /** The ID, cluster name and generation of the backup. They are absent if the source was a file. */
    readonly backup?: string;
    readonly cluster?: string;
    readonly lineage?: string;
    /** The digest of the plain database without its trailer. */
    readonly databaseSha256: string;
  };
  readonly attempt: number;
  readonly token: string;
  readonly clusterId: string;
  readonly members: readonly { readonly id: string; readonly name: string; readonly peerUrls: readonly string[] }[];
  /** Every member must report these values. `compactRevision` is `-1` if the data was never compacted. */
  readonly revision: string;
  readonly compactRevision: string;
  readonly hash: number;
  readonly keyCount: number;
  /** The revision of the snapshot, if the restore bumped it. */
  readonly raisedFrom?: string;
  /** The restore included only some of the keys, or used an older revision. */
  readonly filtered?: true;
  readonly builder: 'native' | 'etcdutl';
  /** The target etcd version, such as `3.6`. */
  readonly etcd: string;
}
