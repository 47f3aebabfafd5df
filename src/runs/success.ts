/**
 * What makes a run a success, for the heartbeat and for the report. `latest`, /readyz, retention, retries and the handover
 * between daemons ask other questions, and accept more. Pure.
 */
import { isShortfall } from '../format/backup-warnings.ts';
import type { Manifest } from '../format/types.ts';
import type { BackupRun } from './types.ts';

/** Why a stored backup does not count. */
const FLAWS = ['suspect', 'unaccepted', 'shortfall'] as const;
export type Flaw = (typeof FLAWS)[number];

/** The report judges each store by itself, so that a later copy can make up for a store that has failed. */
export function isSuccessfulRun(run: Pick<BackupRun, 'outcome' | 'shortfalls' | 'unaccepted'>): boolean {
  return run.outcome === 'complete' && flawOf(run) === undefined;
}

export function flawOf({ shortfalls = [], unaccepted }: Pick<BackupRun, 'shortfalls' | 'unaccepted'>): Flaw | undefined {
  if (shortfalls.includes('suspect')) return 'suspect';
  if (unaccepted !== undefined) return 'unaccepted';
  return shortfalls.length > 0 ? 'shortfall' : undefined;
}

export function isFlaw(code: string): boolean {
  return FLAWS.some((flaw) => flaw === code);
}

/** Returns the `shortfalls` of an entry. */
export function shortfallCodesOf(warnings: Manifest['warnings'], suspect: string | undefined): string[] | undefined {
  const codes = new Set(warnings.filter(isShortfall).map(({ code }) => code));
  if (suspect !== undefined) codes.add('suspect');
  return codes.size === 0 ? undefined : [...codes];
}
