/**
 * The fingerprints of records, and the result of comparing two histories of etcd by them. Equal IDs and revisions prove little,
 * so the comparisons read records, keys or the raft log. Each caller decides what `unknown` means for it.
 */

export type HistoryComparison =
  /** One history continues the other: something matches, and nothing differs. */
  | { readonly kind: 'same' }
  | { readonly kind: 'other'; readonly reason: string }
  /** `reason` completes "because ...". */
  | { readonly kind: 'unknown'; readonly cause: UnknownCause; readonly reason: string };

type UnknownCause =
  /** Nothing is left that both have, for example after a compaction. */
  | 'no-overlap'
  /** What was compared fits either result. */
  | 'ambiguous'
  /** One side is damaged, or does not respond. */
  | 'unreadable'
  /** The user may not read what has to be compared. */
  | 'denied'
  /** No comparison was tried. */
  | 'not-compared';

export const SAME_HISTORY: HistoryComparison = { kind: 'same' };

export function unknownBecause(cause: UnknownCause, reason: string): HistoryComparison {
  return { kind: 'unknown', cause, reason };
}

/** Returns why the histories differ; undefined if they are the same, or if that is unknown. */
export function differenceIn(comparison: HistoryComparison): string | undefined {
  return comparison.kind === 'other' ? comparison.reason : undefined;
}

/** Whether everything that both histories still have is equal. That may be nothing. */
export function isUncontradicted(comparison: HistoryComparison): boolean {
  return comparison.kind === 'same' || (comparison.kind === 'unknown' && comparison.cause === 'no-overlap');
}

/** Identifies one record and holds 16 bits of its hash. src/catalog/history/fingerprints.ts explains how it is used. */
export interface Fingerprint {
  readonly main: bigint;
  readonly sub: bigint;
  readonly digest: string;
}

/** The limit applies to each manifest. */
export const MAX_FINGERPRINTS = 48;

const PATTERN = /^(\d{1,19})\.(\d{1,19}):([0-9a-f]{4})$/;

export function parseFingerprint(text: string): Fingerprint | undefined {
  const [, main, sub, digest] = PATTERN.exec(text) ?? [];
  return main === undefined || sub === undefined || digest === undefined ? undefined : { main: BigInt(main), sub: BigInt(sub), digest };
}

export function formatFingerprint({ main, sub, digest }: Fingerprint): string {
  return `${main}.${sub}:${digest}`;
}
