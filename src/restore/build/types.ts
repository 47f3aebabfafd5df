/** Types shared by the parts of a restore. Member and cluster IDs are bigints here and lower-case hex in output. */
import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { PageSink } from '../../boltdb/write/pages.ts';
import type { Backup } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import type { NewMember } from '../../etcd/types.ts';
import type { Proof, RecordedScan, RestoreRecord } from '../../format/types.ts';
import type { NeededPath } from '../../data-dir/other-files.ts';
import type { Owner } from '../../data-dir/files.ts';
import type { KeySample } from './database/omitted-keys.ts';
import type { ValueCheck } from '../from-member/value-check.ts';

export const ETCD_MINORS = ['3.4', '3.5', '3.6', '3.7', '3.8'] as const;
export type EtcdMinor = (typeof ETCD_MINORS)[number];

export interface NewCluster {
  readonly token: string;
  readonly clusterId: bigint;
  /** Sorted by ID. All members are voters. */
  readonly members: readonly NewMember[];
}

/** The part of a backup that goes into the new database. */
export interface Content {
  /** An older revision that the backup still contains; undefined means the newest revision. */
  readonly revision: bigint | undefined;
  /** Keep only keys with these prefixes. An empty list keeps all keys. */
  readonly only: readonly Buffer[];
  readonly without: readonly Buffer[];
  /** Write a new, defragmented database even if a copy would be enough. */
  readonly defragmented: boolean;
  /** With a bump, omit the history at once. No client can read it, and etcd keeps it until a later compaction. */
  readonly dropsBumpedHistory?: boolean | undefined;
  /** `auto` is the default bump. `if-kubernetes` makes it only for Kubernetes data, and is for drills, which no client sees. */
  readonly bump: 'auto' | 'if-kubernetes' | 'none' | { readonly by: bigint };
  /** The new raft log ends at the index of the source, as with `--force-new-cluster`. It has no effect with a bump. */
  readonly keepsRaftIndex?: boolean | undefined;
  /** `omit` drops Patroni's leader keys (mvcc/patroni.ts), and adds its markers. Undefined if that would change nothing. */
  readonly leaderKeys?: 'omit' | 'keep' | undefined;
}

/** Receives the bytes of a database in file order, without the trailer. */
export interface DatabaseSink {
  /** How many more blocks the sink accepts while it is still writing the first. */
  readonly ahead?: number | undefined;
  /** The caller may reuse the buffer when this resolves. */
  write(block: Buffer): void | Promise<void>;
  /** Discards everything written so far, because another copy follows from its start. */
  restart(): Promise<void>;
}

export interface InPlaceDatabase extends PageSink {
  access(size: number): RandomAccess;
}

export type InPlaceBuildResult = Pick<DatabaseRead, 'databaseBytes' | 'store' | 'provedAt' | 'doubts'>;

/** A stored backup or a snapshot file. */
export interface RestoreSource {
  readonly name: string;
  readonly backup: Backup | undefined;
  /** For a data directory: the ID of its cluster, in hex. */
  readonly clusterId?: string;
  /** For a data directory: the last index of its raft log. A login need not advance the index in the database. */
  readonly raftIndex?: bigint;
  /** Part of the new cluster's token, so it differs for different data. For a backup or a file, it is the SHA-256 of the database. */
  readonly identity: string;
  readonly databaseBytes: number;
  readonly proof: Proof | undefined;
  /** Set if the results of the backup's own scan may replace a new one. A drill never sets it. */
  readonly recordedScan?: RecordedScan | undefined;
  /** If the backup is encrypted, scratch files must be too. */
  readonly encrypted: boolean;
  /** Whether a sample of the records contains Kubernetes keys; undefined if no sample was read. */
  readonly kubernetes: boolean | undefined;
  /** Set for a member's database whose raft log cannot confirm its newest values. */
  readonly valueCheck?: ValueCheck;
  /**
   * Reads the database, and checks its length and SHA-256 at the end. Falls back to the next copy if a copy is bad.
   * @throws WardenError `verification-failed`, `snapshot-hash-mismatch`, `key-missing`, and the error of the last copy
   */
  readInto(sink: DatabaseSink, signal: AbortSignal): Promise<DatabaseRead>;
  /** For a source that has to build its database: writes it directly to the target, in any order, without a scratch copy. */
  readonly buildInto?: ((file: InPlaceDatabase, signal: AbortSignal) => Promise<InPlaceBuildResult>) | undefined;
  close(): Promise<void>;
}

export interface DatabaseRead {
  readonly databaseBytes: number;
  readonly databaseSha256: string;
  /** False for a copy of member/snap/db, which has no SHA-256 trailer. */
  readonly compared: boolean;
  readonly store: string | undefined;
  /** A message for each copy that could not be used. */
  readonly skipped?: readonly string[];
  /** For point-in-time recovery: the last revision at which a member's HashKV was recorded. The data matches that hash. */
  readonly provedAt?: bigint | undefined;
  /** Warnings about the change log or about repaired pages, for the user. */
  readonly doubts?: readonly string[] | undefined;
}

export type Builder = 'native' | 'etcdutl';

export interface BuilderChoice {
  readonly name: Builder;
  readonly reason: string;
}

export interface BuiltDatabase {
  readonly source: DatabaseRead;
  readonly bytes: number;
  /** This field and the next two match what a started member reports. */
  readonly revision: bigint;
  /** -1n when the history was never compacted. */
  readonly compactRevision: bigint;
  readonly hash: number;
  readonly keyCount: number;
  /** The original revision of the snapshot, if the restore bumped it. */
  readonly raisedFrom: bigint | undefined;
  /** The raft index after which the new log starts. */
  readonly logOffset: bigint;
  readonly kubernetes: boolean;
  readonly droppedAlarms: number;
  /** The keys of an older revision whose lease had ended, and that got a short one. */
  readonly orphanedLeases: number;
  /** The number of keys that `only` and `without` exclude. */
  readonly leftOutKeys?: number;
  readonly omittedLeaderKeys?: KeySample;
  /** The keys `status` of Patroni that have got a marker. */
  readonly waitingKeys?: readonly Buffer[];
  /** Prefixes in `only` and `without` that match no key. */
  readonly unmatched?: readonly Buffer[];
  readonly builder: Builder;
}

export interface DatabaseRequest {
  readonly source: RestoreSource;
  /** The file must not exist yet. */
  readonly path: string;
  readonly cluster: NewCluster;
  readonly content: Content;
  readonly minor: EtcdMinor;
  /** Restore a suspect backup, and drop a CORRUPT alarm. */
  readonly acceptSuspect: boolean;
  readonly scratchDirectory: string;
}

/** A data directory to build. All paths are absolute. */
export interface BuildTarget {
  readonly member: string;
  readonly dataDir: string;
  /** Undefined means `member/wal` in the data directory. */
  readonly walDir: string | undefined;
}

export interface BuildRequest extends Omit<DatabaseRequest, 'path'> {
  /** All targets are on this host. The backup is read once for all of them. */
  readonly targets: readonly BuildTarget[];
  /** `auto` uses etcdutl if it supports everything that is requested. */
  readonly builder: 'auto' | Builder;
  /** The path of etcdutl (etcdctl for 3.4); undefined means that the PATH is searched. */
  readonly etcdutl: string | undefined;
  /** Move an existing directory to `NAME.before-restore-TIME`. */
  readonly replace: boolean;
  /** These paths stay in place if they are in a data directory. */
  readonly needed?: readonly NeededPath[] | undefined;
  /** If undefined, `resolveOwner` decides. */
  readonly owner: Owner | undefined;
  /** The user of this host's etcd, unless that is root. */
  readonly etcdUser?: Owner | undefined;
  readonly attempt: number;
}

export interface BuildResult {
  readonly database: BuiltDatabase;
  readonly builder: BuilderChoice;
  readonly record: RestoreRecord;
  readonly targets: readonly (BuildTarget & {
    readonly kept: readonly string[];
    /** Paths in the data directory that were left in place. */
    readonly stayed: readonly string[];
    readonly record: string;
  })[];
  /** Why etcd may be unable to use the directories. */
  readonly warnings: readonly string[];
}

export type RestoreContext = Pick<JobContext, 'logger' | 'signal' | 'progress' | 'now'>;

/** How far a restore has got with moving its directories into place. */
export interface Swap {
  state: 'not-started' | 'started' | 'finished';
}
