/** Types for putting keys from a backup back into a live cluster. */
import type { KeyEntry, KeyRevision } from '../types.ts';

/** A key that differs between the backup and the live cluster. */
export interface Change {
  readonly kind: 'added' | 'changed';
  readonly entry: KeyEntry;
  /** The revision to put back. */
  readonly revision: KeyRevision;
  /** The mod revision of the live key at planning time; 0n if the key did not exist. */
  readonly liveModRevision: bigint;
  /** The live key was created after the revision that is put back: a client has written it again after its deletion. */
  readonly isRecreated: boolean;
  readonly liveBytes: number;
  /** 0n means no lease. */
  readonly liveLease: bigint;
  /** The lease to attach: 0n for none, or `keep` for the lease of the live key. */
  readonly lease: bigint | 'keep';
  /** Describes the change in one line, with masked secrets. */
  readonly preview: string;
}

/** A key that differs, but is not written. */
export interface Skipped {
  readonly key: Buffer;
  /**
   * `leased`: it had a lease, and no flag says what to do with that. `lease-expired`: its lease was requested, but is
   * gone. `exists`: only missing keys were requested.
   */
  readonly reason: 'leased' | 'lease-expired' | 'exists';
}

export interface PutPlan {
  /** The changes in key order. */
  readonly changes: readonly Change[];
  /** Number of equal keys. */
  readonly same: number;
  /** The number of changes to API server keys, and how many of those keys have an encrypted value. */
  readonly kubernetes: { readonly keys: number; readonly encrypted: number };
  /** In key order. */
  readonly skipped: readonly Skipped[];
  /** The number of etcd-warden's own keys, which are not put back. */
  readonly own: number;
}

/** The result of one change. */
export interface Put {
  readonly change: Change;
  /**
   * `already-there`: the live key already had this value. `conflict`: another client changed the key after planning.
   * `not-tried`: an earlier failure or a signal stopped execution.
   */
  readonly outcome: 'put' | 'already-there' | 'conflict' | 'failed' | 'not-tried';
  readonly reason?: string;
}
