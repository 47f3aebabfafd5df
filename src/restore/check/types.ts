/** Results of `restore --check`. */

/**
 * `restored`: every recorded member responds and has the recorded data.
 * `agreed`: clients have since compacted the restored revision, so the members were only compared with each other.
 * `waiting`: some members had not responded when the timeout expired.
 * `differs`: something does not match the restore record.
 * `inconclusive`: the data could not be compared.
 * `no-space`: the data is right, but exceeds the quota of a member.
 * `old-members`: the data is right, but members of the replaced cluster still serve clients.
 */
export type RestoredOutcome = 'restored' | 'agreed' | 'waiting' | 'differs' | 'inconclusive' | 'no-space' | 'old-members';

/** A member in the restore record. Undefined fields are unknown. */
export interface RestoredMember {
  /** The member ID in hexadecimal. */
  readonly id: string;
  readonly name: string;
  readonly endpoint: string | undefined;
  readonly version: string | undefined;
  /** The decimal revision from the member's latest response. */
  readonly revision: string | undefined;
  readonly compactRevision: string | undefined;
  readonly hash: number | undefined;
  /** Whether the hash matches the restore record. Undefined if the two cannot be compared. */
  readonly asRecorded: boolean | undefined;
  /** How long HashKV took. The member applied no writes during that time. */
  readonly tookMs: number | undefined;
}

export interface RestoredCheck {
  readonly outcome: RestoredOutcome;
  /** The members, in the order of the restore record. */
  readonly members: readonly RestoredMember[];
  /** Sentences that explain the outcome. */
  readonly reasons: readonly string[];
  /** Notes about changed names and peer URLs, and about ignored addresses. */
  readonly notes: readonly string[];
}
