import type { OpenArchive } from '../archive/open.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import type { Store } from '../store/types.ts';

/** A snapshot opened for reading: a backup in a store, or a snapshot file. */
export interface OpenedSnapshot {
  /** The backup ID, or the path as the user typed it. */
  readonly name: string;
  readonly file: OpenArchive;
  readonly backup: Backup | undefined;
  readonly store: Store | undefined;
  close(): Promise<void>;
}

export interface OpenSnapshotOptions {
  readonly catalog?: Catalog | undefined;
  readonly stores: readonly Store[];
  readonly identities?: readonly string[] | undefined;
  readonly signal: AbortSignal;
  readonly store?: string | undefined;
  /** Where unpacked files are written. Default: the system's temporary directory. */
  readonly scratchDirectory?: string | undefined;
  /** Receives notes for the user, for example about an unreadable copy. */
  readonly note?: ((sentence: string) => void) | undefined;
  readonly progress?: InspectProgress | undefined;
  /** The SHA-256 hashes of objects with a trusted signature. If undefined, signatures are not checked. */
  readonly signedObjects?: ReadonlySet<string> | undefined;
}

/** See ProgressEvent in context.ts. */
export type InspectProgress = (event: {
  readonly step: string;
  readonly message: string;
  readonly bytes?: number;
  readonly totalBytes?: number;
}) => void;

/** One change to a key. */
export interface KeyRevision {
  readonly main: bigint;
  readonly sub: bigint;
  readonly tombstone: boolean;
  /** 0 for a tombstone, as are the fields below. */
  readonly createRevision: bigint;
  readonly version: bigint;
  readonly lease: bigint;
  readonly valueBytes: number;
}

/** A key and its changes, oldest first. */
export interface KeyEntry {
  readonly key: Buffer;
  readonly revisions: readonly KeyRevision[];
}

export interface KeyRange {
  /** The start of the range, inclusive. */
  readonly from?: Buffer | undefined;
  /** The end of the range, exclusive. */
  readonly to?: Buffer | undefined;
}

/** The keys of a snapshot, in byte order. */
export interface KeyDirectory {
  /** That of the snapshot's file. */
  readonly isRemote?: boolean | undefined;
  /** Announces several queries within a range, so that a snapshot without an index is read only once. */
  expect?(range: KeyRange): void;
  entries(range: KeyRange, signal: AbortSignal): AsyncIterable<KeyEntry>;
  find(key: Buffer, signal: AbortSignal): Promise<KeyEntry | undefined>;
  /**
   * @param revision one of the revisions of `entry`
   * @returns a buffer that is valid until the next read
   */
  value(entry: KeyEntry, revision: KeyRevision, signal: AbortSignal): Promise<Buffer>;
  close(): Promise<void>;
}
