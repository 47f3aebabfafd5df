/** Describes the check of a database whose raft log is lost, or has lost its end, as plain JSON. Pure. */
import { count, shortList } from '../../util/words.ts';
import { MAX_LISTED } from './reconstruction.ts';

export interface ValueCheckOptions {
  /** The name of the data in messages. */
  readonly path: string;
  /** Receives the copies. */
  readonly directory: string;
  /** The ID of the backup that has corrected values of this database before. The data must not be used without it. */
  readonly correctedBy?: string | undefined;
}

export interface ValueCheck {
  /** The ID of the backup that the records were compared with. */
  readonly backup: string | null;
  /** Why newer backups could not be compared, or why there is none. */
  readonly skipped: readonly string[];
  /** The records that were wrong in the database, and were taken from the backup. */
  readonly corrected: RecordSummary | null;
  /** The records that neither the raft log nor the backup has. */
  readonly unchecked: RecordSummary | null;
}

export interface RecordSummary {
  readonly records: number;
  /** The first and the last revision. */
  readonly from: string;
  readonly to: string;
  /** The distinct keys, up to a limit. */
  readonly keys: readonly string[];
  readonly hasMoreKeys: boolean;
}

/** Whether the data may have a wrong value. The command then exits with 3. */
export function hasUncheckedValues(check: ValueCheck | undefined): boolean {
  return check !== undefined && check.unchecked !== null;
}

export function valueCheckSentences(check: ValueCheck | undefined): string[] {
  if (check === undefined) return [];
  const { backup, skipped, corrected, unchecked } = check;
  const sentences: string[] = [];
  if (corrected !== null)
    sentences.push(`backup ${backup} has corrected ${count(corrected.records, 'damaged record')}, ${summaryText(corrected)}`);
  if (unchecked !== null) {
    const reasons = ['the raft log lacks their writes', ...skipped, ...(backup === null ? [] : [`backup ${backup} is older`])];
    const what = `${count(unchecked.records, 'record')} CANNOT BE CHECKED, ${summaryText(unchecked)}`;
    sentences.push(`${what}. A value may be damaged, so check these keys (${reasons.join('; ')})`);
  }
  return sentences;
}

function summaryText({ from, to, keys, hasMoreKeys }: RecordSummary): string {
  const revisions = from === to ? `revision ${from}` : `revisions ${from} to ${to}`;
  const listed = hasMoreKeys ? `${keys.slice(0, MAX_LISTED).join(', ')} and many more` : shortList(keys, MAX_LISTED);
  return `of ${revisions}: ${listed}`;
}
