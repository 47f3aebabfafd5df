import type { RandomAccess } from '../../boltdb/random-access.ts';
import type { Head } from '../head.ts';

/**
 * Verifies a snapshot while its bytes stream by in file order. Each page is summarized as it arrives, and the tree is
 * then used to put the summaries in key order. Pages that could not be cached are re-read, so memory is bounded for any
 * file layout.
 */
export interface IntegrityScan {
  /** Consumes the next plain bytes. The caller may reuse them when this returns. Never throws: `finish` reports all problems. */
  write(bytes: Buffer): void;
  /**
   * An upper estimate of the keys created since a revision, from the pages so far. For revision 0
   * it is the number of records.
   */
  readonly keysSince: (revision: bigint) => number;
  /**
   * Call this after the last byte.
   * @param file provides the same plain bytes
   * @throws WardenError `not-bolt`, `bolt-damaged`, `not-etcd`, `history-broken`
   */
  finish(file: RandomAccess, signal: AbortSignal): Promise<IntegrityScanResult>;
  /** Frees all memory. After this, do not use the result of `finish`. */
  close(): Promise<void>;
}

/** A snapshot with intact structure, records and history. */
export interface IntegrityScanResult {
  readonly head: Head;
  /** The number of live keys, as `etcdutl snapshot status` of 3.6 counts them. */
  readonly keyCount: number;
  readonly recordCount: number;
  /** Whether there are keys of a Kubernetes API server. */
  readonly kubernetes: boolean;
  /** Whether an API server has encrypted some values. Also true if that is not known. */
  readonly encryptedAtRest: boolean;
  /** Whether a key ends with `/initialize`, at any revision. Without one, there is no scope of Patroni. */
  readonly mayHavePatroni: boolean;
  /** If false, a hash for a later compact revision needs another pass over all records. */
  readonly knowsLiveRecords: boolean;
  /**
   * Computes HashKV at the file's own revision, as a member with the given compact revision would. The compact revision
   * is at least the file's own, or -1n for a member that was never compacted. After a restore that bumped revisions, it
   * is above the file's revision.
   */
  hashKv(compactRevision: bigint, signal: AbortSignal): Promise<number>;
  /**
   * Re-reads the record leaves in key order. Undefined for an inline bucket,
   * for revisions beyond 2^53, and for big-endian files, where only a walk down the tree is
   * possible.
   * @param read returns exactly these bytes of the file in a new buffer
   * @param options.live enables {@link LeafGroup.survives}
   */
  readonly readLeaves?:
    | ((
        read: (offset: number, length: number) => Promise<Buffer>,
        options: { readonly live: boolean; readonly signal: AbortSignal },
      ) => Promise<AsyncIterable<LeafGroup>>)
    | undefined;
  /** Tells the leaves of the tree from the free pages that `onLeaf` has also received. Undefined if it has missed a leaf. */
  readonly reportedTree?: (() => ReportedTree) | undefined;
}

/** Stays valid after the scan is closed. */
export interface ReportedTree {
  readonly pageSize: number;
  /** Whether a leaf of bucket `key` starts at this page. */
  has(page: number): boolean;
}

export interface LeafGroup {
  /** The receiver may free this buffer. */
  readonly bytes: Buffer;
  readonly leaves: readonly ScannedLeaf[];
  /** Whether a record is the last change of a live key. @param record its number in the file */
  survives(record: number): boolean;
}

/** An intact little-endian leaf without gaps between its records. */
export interface ScannedLeaf {
  /** The offset of its page in the bytes of the group. */
  readonly at: number;
  readonly lastMain: number;
  readonly firstRecord: number;
  readonly size: number;
  /** The CRC32C and total length of its records, as computed during the scan, not from the bytes just read. */
  readonly crc: number;
  readonly length: number;
}
