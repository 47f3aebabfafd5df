/**
 * A store keeps objects under keys, and knows nothing about backups. Directories, S3 buckets and Azure containers pass
 * the same tests: test/integration/store/conformance.ts.
 */
import type { DiskSpace } from '../disk/free-space.ts';
import type { SweepOptions, SweepReport } from '../disk/temporary-files.ts';
import type { BackupWarning } from '../format/backup-warnings.ts';

export interface ObjectInfo {
  /** Relative to the prefix of the store: `/`-separated, without a leading slash. */
  readonly key: string;
  /** The size in bytes. */
  readonly size: number;
  /** The modification time according to the store's clock. */
  readonly modified: Date;
  /** An opaque value that changes with the object, even if its size and time do not. Only listings need to report it. */
  readonly etag?: string | number | undefined;
  /** The listing shows that the object cannot be read until it is restored from the archive tier. */
  readonly isArchived?: true;
}

export interface StoredObject {
  readonly key: string;
  readonly size: number;
  /** CRC32 (IEEE) of all bytes, eight lower-case hex digits. */
  readonly crc32: string;
  /** Whether the store confirmed the checksum, or only the size: older S3 servers have no checksums. */
  readonly confirmed: 'checksum' | 'size';
  /** The store is read-only, so this host keeps the object: see local-results.ts. */
  readonly onlyHere?: true;
}

/** The spool of a running backup. src/archive appends to it while stores read it. */
export interface GrowingFile {
  readonly path: string;
  /** Set by a store that publishes the file itself instead of a copy. `path` then disappears. */
  publishedPath?: string;
  /** The upper bound of the final length. It determines the part size. */
  readonly maxLength: number;
  /** Bytes that can be read now. */
  readonly available: number;
  /** Resolves when more than `length` bytes are available, or when the file is finished. */
  waitBeyond(length: number, signal: AbortSignal): Promise<void>;
  /** Resolves when the last byte is written, but not yet synced. Rejects when the writer failed. */
  readonly finished: Promise<{ readonly length: number; readonly sha256: string; readonly crc32: string }>;
}

export interface Range {
  readonly offset: number;
  readonly length: number;
}

export interface CallOptions {
  readonly signal: AbortSignal;
}

export interface CheckOptions extends CallOptions {
  /** The caller has listed the store in this run. The check of an object store is a listing too, so it needs no request. */
  readonly wasListed?: boolean;
}

export interface ListOptions extends CallOptions {
  readonly startAfter?: string | undefined;
  /** The caller needs no directory of this name, and may skip others. A store that cannot start after a key lists by directory. */
  readonly unneeded?: string | undefined;
  /** Called for each page, because a page may yield no object. */
  readonly onResponse?: (() => void) | undefined;
}

export interface GetOptions extends StoreReadOptions {
  readonly maxLength?: number;
}

export interface UploadOptions extends CallOptions {
  /** Called with the number of bytes uploaded so far. */
  readonly onProgress?: (bytes: number) => void;
  /** The rate limit in bytes per second. 0 means no limit. */
  readonly maxRate?: number;
  /** The object becomes visible only after this resolves. The caller rejects it for invalid content. */
  readonly accepted?: Promise<void>;
  /** The caller needs the network until this resolves, so an upload over a slow link pauses. It must not reject. */
  readonly yieldsUntil?: Promise<void>;
  /** Use the default storage class, as for small objects, instead of the class for data, which may be an archive tier. */
  readonly alwaysReadable?: boolean;
}

export type DeleteResult =
  | { readonly outcome: 'deleted' }
  | { readonly outcome: 'absent' }
  /** The object is protected by an object lock, a legal hold or the immutable attribute. */
  | ({ readonly outcome: 'kept' } & Refusal);

export interface Refusal {
  /** When the store will allow the deletion, if it reports that. */
  readonly until: Date | undefined;
  readonly reason: string;
  /** The cause is a missing permission instead of a lock, so waiting does not help. */
  readonly isDenied?: true;
}

/** When the lifecycle rules of a bucket remove objects. */
export interface Expiry {
  /** The age of an object. */
  readonly afterMs?: number | undefined;
  /** The time from which objects of any age are removed. */
  readonly dateMs?: number | undefined;
}

/** Stands for all objects of its kind. Without a size, the key is a prefix. */
export interface SampleObject {
  readonly key: string;
  readonly size?: number;
}

/** A note that the owner of a store should know about. Scripts match on the codes. */
export interface StoreNote {
  readonly code: string;
  readonly message: string;
}

/** A version of an object in a store that keeps deleted and overwritten objects. */
export interface ObjectVersion extends ObjectInfo {
  readonly version: string | undefined;
  /** A soft-deleted version cannot be read until it is undeleted. */
  readonly state: 'current' | 'old' | 'soft-deleted';
  /** Equal digests mean equal content. */
  readonly digest: string | undefined;
}

export interface Versions {
  /**
   * Lists the versions of each object newest first, without delete markers.
   * @throws WardenError `store-denied` without the permission, and other errors of the store
   */
  list(prefix: string, options: CallOptions): AsyncIterable<ObjectVersion>;
  /** @throws WardenError `store-denied` without the permission, and other errors of the store */
  isLocked(version: ObjectVersion, options: CallOptions): Promise<boolean>;
  /** Returns the command that undoes a soft delete. */
  undeleteCommand?(key: string): string;
}

export interface StoreReadOptions extends CallOptions {
  readonly range?: Range | undefined;
  /** Defaults to the current version. */
  readonly version?: string | undefined;
  /** An object store calls this whenever bytes arrive. On a slow link, an object or a block of it takes much longer. */
  readonly onResponse?: (() => void) | undefined;
}

export interface Store {
  /** The name from the configuration. */
  readonly name: string;
  readonly kind: 'local' | 's3' | 'gs' | 'azure';
  /** A path, or an address such as `s3://bucket/prefix`, without secrets. */
  readonly location: string;
  /** The store can publish a spool in this directory with a hard link instead of a copy. Undefined for object stores. */
  readonly spoolDirectory: string | undefined;
  /** Problems that do not prevent backups. */
  readonly remarks?: readonly BackupWarning[];
  /** Undefined for a directory. */
  readonly versions?: Versions | undefined;
  /** The configuration forbids deletions. */
  readonly isAppendOnly?: boolean | undefined;
  /** Aborts once a report has stopped waiting for this store: see idle-timeout.ts. */
  readonly lateSignal?: AbortSignal | undefined;

  /**
   * Creates `spoolDirectory`. Only the store may do that, because it knows whether its disk is mounted.
   * @throws WardenError when the store cannot be written
   */
  prepareSpoolDirectory?: ((options: CallOptions) => Promise<void>) | undefined;
  /** Returns the earliest expiry of these objects. Only buckets show their rules to clients. */
  readExpiry?: ((samples: readonly SampleObject[], options: CallOptions) => Promise<Expiry>) | undefined;
  /** @throws WardenError when the store cannot accept an object, for example because the disk is full */
  check(neededBytes: number, options: CheckOptions): Promise<void>;
  /** Only directories have it. Whether other users on this host can read new objects, although that is not meant. */
  probeIsExposed?: ((options: CallOptions) => Promise<boolean>) | undefined;
  /** Only directories have it. Returns undefined if the file system has no size. */
  readSpace?: ((options: CallOptions) => Promise<DiskSpace | undefined>) | undefined;
  /** Only directories have it. @param path relative to the store */
  identifyDirectory?: ((path: string, options: CallOptions) => Promise<DirectoryIdentity | undefined>) | undefined;
  /** Writes a small object durably. @throws WardenError `object-exists` */
  put(key: string, body: Buffer, options: CallOptions): Promise<StoredObject>;
  /** Writes a large object from a spool that may still grow. @throws WardenError `object-exists` */
  upload(key: string, source: GrowingFile, options: UploadOptions): Promise<StoredObject>;
  /** @throws WardenError `object-missing`, `verification-failed`, `refused` above `maxLength` */
  get(key: string, options: GetOptions): Promise<Buffer>;
  /** Like `get`, but for objects of any size. */
  stream(key: string, options: StoreReadOptions): AsyncIterable<Buffer>;
  /** Undefined when the object does not exist. */
  head(key: string, options: CallOptions): Promise<(ObjectInfo & { readonly crc32?: string | undefined }) | undefined>;
  /** Lists the objects after `startAfter`, sorted by the UTF-8 bytes of their keys. */
  list(prefix: string, options: ListOptions): AsyncIterable<ObjectInfo>;
  delete(key: string, options: CallOptions): Promise<DeleteResult>;
  /** Removes our temporary files and unfinished uploads whose writers are gone. */
  sweep(options: SweepOptions): Promise<SweepReport>;
  /** Returns why the current calls fail or have no response yet, or undefined if the store works. */
  retryReason?(): string | undefined;
  /** @throws WardenError `refused` while a process that cannot be killed may still change backups in this store */
  requireModifiable?(signal?: AbortSignal): Promise<void>;
  /** Removes a result that exists only on this host. */
  forget?(key: string): Promise<void>;
  close(): Promise<void>;
}

/** It is the same under every mount point, and a copy of the directory has another. */
export interface DirectoryIdentity {
  readonly inode: string;
  /** The birth time in ns, if the file system reports it. */
  readonly born?: string;
}
