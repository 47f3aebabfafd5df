/**
 * The status that the `record` job reports to the daemon, as plain JSON. Revisions are decimal strings, and times are
 * milliseconds since the epoch.
 */
import type { Break } from './revision-chain.ts';

/** Reasons why a full backup is needed. They are metric labels, so they must not change. */
export const BREAK_REASONS = [
  'jump',
  'compacted',
  'other-history',
  'no-backup',
  'users-changed',
  'folder-full',
] as const satisfies readonly (Break['reason'] | 'no-backup' | 'users-changed')[];

export type BreakReason = (typeof BREAK_REASONS)[number];

export interface StoredChange {
  readonly generationId: string;
  readonly revision: string;
  readonly storedMs: number;
}

export interface RecordingReport {
  readonly revision: string;
  /** All changes up to this time are recorded. */
  readonly recordedMs: number | undefined;
  /** All changes up to this time are in a store. */
  readonly storedMs: number | undefined;
  readonly uploaded?: Omit<StoredChange, 'storedMs'> | undefined;
  /** Bytes waiting in the local directory. */
  readonly waitingBytes: number;
  readonly need: { readonly reason: BreakReason; readonly sinceMs: number } | undefined;
  readonly broken: { readonly reason: BreakReason; readonly count: number } | undefined;
  readonly problem: string | undefined;
  /** Why nothing is recorded until an operator acts, and what to do. */
  readonly refusal?: string | undefined;
}
