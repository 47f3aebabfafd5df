/** Explains why a backup or a prune that has finished does not count as a success. */
import { plural } from '../util/words.ts';
import type { BackupResult } from './take/manifest.ts';
import type { PruneResult } from './cleanup/prune.ts';
import { NO_QUORUM_WARNING, shortfallsOf } from '../format/backup-warnings.ts';
import { ERRORS } from '../errors.ts';
import { isSuccessfulRun, shortfallCodesOf } from '../runs/success.ts';
import type { BackupRun } from '../runs/types.ts';

/** What a stored backup lacks, apart from copies. */
export interface Shortfall {
  readonly id: string;
  readonly reasons: readonly string[];
  /** It has none of the clients' data. */
  readonly lacksData?: boolean;
}

type Outcome = Pick<BackupResult, 'id' | 'suspect' | 'unaccepted' | 'stores' | 'warnings'>;

type RecordedOutcome = Pick<BackupRun, 'outcome' | 'stores' | 'backup' | 'shortfalls' | 'unaccepted' | 'proved'>;

/** Only a success sends a heartbeat. It is judged by its entry in the record of runs, as in the report. */
export function isSuccess(result: BackupResult): boolean {
  return isSuccessfulRun(recordedOutcomeOf(result));
}

export function recordedOutcomeOf({ outcome, id, stores, warnings, suspect, unaccepted, proof }: BackupResult): RecordedOutcome {
  if (outcome === 'skipped') return { outcome, stores: [] };
  return {
    outcome,
    backup: id,
    stores: stores.map(({ store, outcome: state, error }) => (state === 'stored' ? { store } : { store, code: error?.code ?? 'failed' })),
    shortfalls: shortfallCodesOf(warnings, suspect),
    unaccepted: unaccepted?.lineage,
    proved: proof === undefined ? undefined : true,
  };
}

/** Removes the shortfall that an operator expects of a safety copy. The manifest keeps it. */
export function acceptingNoQuorum(result: BackupResult): BackupResult {
  return { ...result, warnings: result.warnings.filter(({ code }) => code !== NO_QUORUM_WARNING) };
}

export function exitCodeOfBackup(result: Outcome, prune: PruneResult | Error | undefined, metricsError?: Error): number {
  if (result.suspect !== undefined) return ERRORS['verification-failed'].exit;
  if (result.unaccepted !== undefined) return ERRORS.refused.exit;
  if (runShortcomingsOf(result, prune).length > 0) return ERRORS.partial.exit;
  return metricsError === undefined ? 0 : ERRORS['metrics-unwritten'].exit;
}

export function runShortcomingsOf(result: Outcome, prune: PruneResult | Error | undefined): string[] {
  return [...backupShortcomingsOf(result), ...(prune === undefined ? [] : pruneShortcomingsOf(prune))];
}

export function backupShortcomingsOf({ id, suspect, unaccepted, stores, warnings }: Outcome): string[] {
  const shortfalls = shortfallsOf({ warnings }).map((reason) => `backup ${id} is stored, but falls short: ${reason}`);
  const missing = stores
    .filter(({ outcome }) => outcome !== 'stored')
    .map(({ store, error }) => `backup ${id} is not on store ${store}: ${error?.message ?? 'unknown reason'}`);
  const doubts = suspect === undefined ? [] : [`backup ${id} is suspect: ${suspect}`];
  const apart = unaccepted === undefined ? [] : unacceptedTextsOf(id, unaccepted);
  return [...doubts, ...apart, ...missing, ...shortfalls];
}

export function unacceptedTextsOf(id: string, { message, remedy }: Readonly<Record<'message' | 'remedy', string>>): string[] {
  return [`${message}. ${remedy}`, `backup ${id} was stored apart from the earlier ones`];
}

export function pruneShortcomingsOf(prune: PruneResult | Error): string[] {
  if (prune instanceof Error) return [`old backups were not removed: ${prune.message}`];
  const unlisted = prune.skipped.map(({ store, message }) => `nothing was removed, because store ${store} could not be listed: ${message}`);
  return [...unlisted, ...failedRemovalsOf(prune)];
}

/** Names only the first backup of each store, because the others usually fail for the same reason. */
export function failedRemovalsOf({ lines, changes = [] }: Pick<PruneResult, 'lines' | 'changes'>): string[] {
  const failedLines = lines.filter(({ outcome }) => outcome === 'failed');
  const byStore = Map.groupBy(failedLines, ({ store }) => store);
  const backups = Array.from(byStore, ([store, own]) => {
    const { id, detail = 'unknown reason' } = own[0]!;
    const which = plural(own.length, `${id} was`, `${id} and ${own.length - 1} more were`);
    return `backup ${which} not removed from store ${store}: ${detail}`;
  });
  const segments = changes
    .filter(({ outcome }) => outcome === 'failed')
    .map(({ store, detail = 'unknown reason' }) => `old change log segments were not removed from store ${store}: ${detail}`);
  return [...backups, ...segments];
}
