/** Uses the change log to supplement a backup: the value in the newest backup can be older than the lost value. */
import { readDatedChanges } from '../../changes/dated-changes.ts';
import type { ReadSegmentOptions } from '../../changes/segments/read-segments.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/segments.ts';
import { periodOf } from '../../catalog/find.ts';
import { collectDeletions } from '../../inspect/before-deletion/search.ts';
import { DeletionSearch, type RevisionBeforeDeletions } from '../../inspect/revisions.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { prefixRange } from '../../inspect/range.ts';
import { requestedTimeMs } from '../../restore/choose-backup.ts';
import { count, plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { printNote } from '../output/terminal.ts';
import { getCommand, overwriteText } from './get-command.ts';
import type { GetInvocation } from './flags.ts';
import type { InspectedSnapshot, Sources } from './shared.ts';

/**
 * Suggests the command that reads the last values in the change log, or the values before a deletion. This applies to a
 * key that is missing from the backup and to keys that are written back. It applies only to `latest` and to a time,
 * because only these let etcd-warden choose the data.
 * @param prefix whether all keys that start with `key` are written back
 * @returns whether it has named a deletion
 */
export async function noteNewerValue(
  invocation: GetInvocation,
  { key, prefix }: { readonly key: Buffer; readonly prefix: boolean },
  opened: InspectedSnapshot,
  sources: Sources,
): Promise<boolean> {
  const { arguments: args, options, context, output } = invocation;
  const [reference = ''] = args;
  const { changeStores: stores, cluster = '', identities } = sources;
  const { signal } = context;
  const { backup } = opened.snapshot;
  const isTime = periodOf(reference) !== undefined;
  if ((reference !== 'latest' && !isTime) || options.at !== undefined || options.revision !== undefined || backup === undefined)
    return false;
  const own = BigInt(backup.manifest.revision);
  const deletions = prefix && !isTime ? await collectDeletions(opened, [prefixRange(key)], signal) : new DeletionSearch();
  const { segments } = await readStoredChanges(stores, cluster, signal);
  const later = segments.filter(({ generationId, last }) => generationId === backup.generationId && last > own);
  if (later.length === 0 && deletions.isEmpty) return false;
  context.progress({ step: 'find', message: `searching for ${displayKey(key)} in the change log` });
  const note = (sentence: string): void => printNote(output, sentence);
  const untilMs = isTime ? requestedTimeMs(reference, context.now()) : Infinity;
  const newest = await findLastValueRevision({ key, prefix, after: own, untilMs }, later, { stores, identities, signal, note }, deletions);
  const commandFor = (...selector: readonly string[]): string => getCommand(invocation, { source: ['latest', ...selector] });
  const undone = prefix && !isTime ? deletions.result() : undefined;
  if (undone !== undefined) note(undoText(invocation, undone, commandFor('--revision', String(undone.revision))));
  else if (newest !== undefined)
    note(
      `${prefix ? 'newer values are' : 'a newer value is'} in the change log: \`${commandFor(...(isTime ? ['--at', reference] : ['--revision', String(newest)]))}\``,
    );
  else if (deletions.isUnclear && !isTime) note(deletionHint(key));
  return undone !== undefined;
}

export function deletionHint(key: Buffer): string {
  return `the change log shows when keys were deleted: \`${command('etcd-warden', 'changes', '--since', '1d', key.toString())}\`. Then add --revision with a revision before the deletion`;
}

function undoText(invocation: GetInvocation, { revision, deletions }: RevisionBeforeDeletions, line: string): string {
  return `${count(deletions, 'key')} with this prefix ${plural(deletions, 'was', 'were')} deleted after revision ${revision}. To get the data from before the deletion: \`${line}\`. ${overwriteText(invocation, revision)}`;
}

interface LastValueQuery {
  readonly key: Buffer;
  readonly prefix: boolean;
  readonly after: bigint;
  readonly untilMs: number;
}

/**
 * Finds the revision of the last value. Deletions after that revision are what the user wants to undo.
 * @param deletions receives every change that is found
 */
async function findLastValueRevision(
  { key, prefix, after, untilMs }: LastValueQuery,
  segments: readonly StoredSegment[],
  readOptions: ReadSegmentOptions,
  deletions: DeletionSearch,
): Promise<bigint | undefined> {
  let newest: bigint | undefined;
  const found = readDatedChanges(segments, readOptions, ({ main, tombstone }, record) => {
    const matches = prefix ? record.key.subarray(0, key.length).equals(key) : record.key.equals(key);
    if (!matches || main <= after) return undefined;
    if (prefix) deletions.add({ main, tombstone, version: record.version });
    return tombstone ? undefined : main;
  });
  for await (const { kept, by } of found) if (untilMs === Infinity || (by !== undefined && by.timeMs <= untilMs)) newest = kept;
  return newest;
}
