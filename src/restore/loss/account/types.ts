/** The input and the result of the account. All fields are plain JSON: IDs are in hex, and 64-bit numbers are strings. */

/** One copy of a cluster's data, and where it ends. */
export interface History {
  /** `member`: a running member. `changes`: the change log after a backup. `store`: a store that cannot be listed. */
  readonly kind: 'member' | 'cluster' | 'disk' | 'backup' | 'changes' | 'file' | 'store';
  /** A member with its host, a cluster ID, a path or PVC, a backup ID, or a store. */
  readonly name: string;
  /** Undefined if it cannot be read. */
  readonly revision: string | undefined;
  /** The number of raft log entries after that revision. Each can be a write. */
  readonly unapplied?: number | undefined;
  /** The end of its raft log. */
  readonly raftIndex?: string | undefined;
}

/**
 * How another history relates to the kept one. Equal member or cluster IDs are no evidence. The journal of a
 * StatefulSet stores these values, so `differs` and `none` keep their names.
 */
export type Evidence =
  /** Their records were compared: the longer history continues the shorter one. */
  | { readonly kind: 'same' }
  /** The kept data has every write of the other, whatever their revisions are. */
  | { readonly kind: 'contained' }
  /** The kept data has the writes of the other up to this revision of the other, and no later one. */
  | { readonly kind: 'forked'; readonly after: string }
  /** They have different writes at the same revision. */
  | { readonly kind: 'differs'; readonly reason: string }
  /** `reason` completes "because ...". */
  | { readonly kind: 'none'; readonly reason: string };

export interface OtherHistory extends History {
  readonly evidence: Evidence;
  /** Clients can still write to it after the account was made. */
  readonly isWritable?: boolean | undefined;
  /** Why it may have more writes than its revision shows. It completes "because ...". */
  readonly flaw?: string | undefined;
  /** Completes "They remain in ...". The default follows from the kind and the name. */
  readonly remainsIn?: string | undefined;
}

/** What the kept data lacks of its own source, such as filtered keys or a damaged raft log. */
export interface Omission {
  readonly certainty: 'lost' | 'unknown';
  readonly message: string;
}

export interface GivenUp extends Omission {
  /** `source` for an omission. */
  readonly kind: History['kind'] | 'source';
  readonly name: string;
  /** The writes after this revision are meant. Null if it is unknown where the histories part. */
  readonly after: string | null;
  /** The revision that the other history has reached, if known. */
  readonly until: string | null;
  readonly remainsIn: string | null;
}

/** Commands put it into their JSON as `loss`. */
export interface LossAccount {
  /** `none` needs evidence for every other history. */
  readonly verdict: 'none' | 'unknown' | 'lost';
  readonly kept: { readonly kind: History['kind']; readonly name: string; readonly revision: string | null };
  /** Certain losses come first. */
  readonly givenUp: readonly GivenUp[];
}
