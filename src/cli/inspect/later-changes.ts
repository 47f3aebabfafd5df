/**
 * Uses the change log to supplement a backup: the value in the newest backup can be older than the lost value, and etcd
 * discards old deletions when it compacts.
 */
import { readDatedChanges } from '../../changes/dated-changes.ts';
import type { ReadSegmentOptions } from '../../changes/segments/read-segments.ts';
import { readStoredChanges, type StoredSegment } from '../../changes/segments/stored-segments.ts';
import { periodOf } from '../../catalog/find.ts';
import { DeletionSearch, type RevisionBeforeDeletions } from '../../inspect/deletions.ts';
import { displayKey } from '../../inspect/display/text.ts';
import { prefixRange } from '../../inspect/range.ts';
import type { KeyDirectory } from '../../inspect/types.ts';
import { requestedTimeMs } from '../../restore/choose-backup.ts';
import { WardenError } from '../../errors.ts';
import { count, plural } from '../../util/plural.ts';
import { command } from '../../util/quote.ts';
import { printNote } from '../output/terminal.ts';
import { selectionFlags } from './objects.ts';
import type { GetInvocation } from './flags.ts';
import type { InspectedSnapshot, Sources } from './shared.ts';

/**
 * Suggests the command that reads the last values in the change log, or the values before a deletion. This applies to a
 * key that is missing from the backup and to keys that are written back. It applies only to `latest` and to a time,
 * because only these let etcd-warden choose the data.
 * @param prefix whether all keys that start with `key` are written back
 */
export async function noteNewerValue(
  invocation: GetInvocation,
  { key, prefix }: { readonly key: Buffer; readonly prefix: boolean },
  { snapshot, directory }: InspectedSnapshot,
  sources: Sources,
): Promise<void> {
  const { arguments: args, options, context, output } = invocation;
  const [reference = ''] = args;
  const { changeStores: stores, cluster = '', identities } = sources;
  const { signal } = context;
  const { backup } = snapshot;
  const isTime = periodOf(reference) !== undefined;
  if ((reference !== 'latest' && !isTime) || options.at !== undefined || options.revision !== undefined || backup === undefined) return;
  const own = BigInt(backup.manifest.revision);
  const deletions = prefix && !isTime ? await findDeletions(directory, key, own, signal) : new DeletionSearch();
  const { segments } = await readStoredChanges(stores, cluster, signal);
  const later = segments.filter(({ generationId, last }) => generationId === backup.generationId && last > own);
  if (later.length === 0 && deletions.isEmpty) return;
  context.progress({ step: 'find', message: `searching for ${displayKey(key)} in the change log` });
  const note = (sentence: string): void => printNote(output, sentence);
  const untilMs = isTime ? requestedTimeMs(reference, context.now()) : Infinity;
  const newest = await findLastValueRevision({ key, prefix, after: own, untilMs }, later, { stores, identities, signal, note }, deletions);
  const put = prefix ? ['--put-prefix'] : options.put === true ? ['--put'] : [];
  const commandFor = (...selectorArgs: readonly string[]): string =>
    command('etcd-warden', 'get', 'latest', ...targetArgs(invocation), ...selectorArgs, ...put);
  const undone = prefix && !isTime ? deletions.result() : undefined;
  if (undone !== undefined) note(undoText(undone, commandFor('--revision', String(undone.revision))));
  else if (newest !== undefined)
    note(
      `${prefix ? 'newer values are' : 'a newer value is'} in the change log: \`${commandFor(...(isTime ? ['--at', reference] : ['--revision', String(newest)]))}\``,
    );
  else if (deletions.isUnclear && !isTime) note(deletionHint(key));
}

/** Returns the generic hint for keys whose deletion revision is unknown. */
export function deletionHint(key: Buffer): string {
  return `the change log shows when keys were deleted: \`${command('etcd-warden', 'changes', '--since', '1d', key.toString())}\`. Then add --revision with a revision before the deletion`;
}

function undoText({ revision, deletions }: RevisionBeforeDeletions, line: string): string {
  return `${count(deletions, 'key')} with this prefix ${plural(deletions, 'was', 'were')} deleted after revision ${revision}. To get the data from before the deletion: \`${line}\``;
}

/** Builds the hint for a prefix that has no keys at this revision. */
export async function hintBeforeDeletion(
  invocation: GetInvocation,
  { key, at }: { readonly key: Buffer; readonly at: bigint },
  directory: KeyDirectory,
): Promise<string | undefined> {
  const undone = (await findDeletions(directory, key, at, invocation.context.signal)).result();
  const args = [invocation.arguments[0]!, ...targetArgs(invocation), '--revision', String(undone?.revision), '--put-prefix'];
  return undone && undoText(undone, command('etcd-warden', 'get', ...args));
}

/** Builds the error for a request for a prefix whose keys were deleted. */
export async function deletedPrefixError(
  invocation: GetInvocation,
  wanted: { readonly key: Buffer; readonly at: bigint },
  { directory, snapshot }: InspectedSnapshot,
): Promise<WardenError | undefined> {
  const hint = await hintBeforeDeletion(invocation, wanted, directory);
  return hint === undefined
    ? undefined
    : new WardenError('nothing-found', `${snapshot.name} has no key ${displayKey(wanted.key)}`, { hint });
}

/** Collects the deletions of keys with this prefix, as far as the backup contains their history. */
async function findDeletions(directory: KeyDirectory, prefix: Buffer, until: bigint, signal: AbortSignal): Promise<DeletionSearch> {
  const range = prefixRange(prefix);
  directory.expect?.(range);
  const search = new DeletionSearch();
  for await (const { revisions } of directory.entries(range, signal)) {
    for (const change of revisions) if (change.main <= until) search.add(change);
    if (search.isUnclear) break;
  }
  return search;
}

/**
 * Builds the error for a key whose deletion is in the change log, although the data at that point in time no longer
 * contains any trace of the key. This happens at the time of a deletion if nothing was written afterwards and the next
 * backup followed a compaction.
 */
export async function recordedDeletionError(
  invocation: GetInvocation,
  { key, at }: { readonly key: Buffer; readonly at: bigint },
  { snapshot: { backup } }: InspectedSnapshot,
  { changeStores: stores, cluster = '', identities }: Sources,
): Promise<WardenError | undefined> {
  const { options, context, output } = invocation;
  const { signal } = context;
  const name = displayKey(key);
  if ((options.at === undefined && options.revision === undefined) || backup === undefined) return undefined;
  const { segments } = await readStoredChanges(stores, cluster, signal);
  const earlier = segments.filter(({ generationId, first }) => generationId === backup.generationId && first <= at);
  const found = readDatedChanges(
    earlier,
    { stores, identities, signal, note: (sentence) => printNote(output, sentence) },
    ({ main, tombstone }, record) => (main <= at && record.key.equals(key) ? { main, tombstone } : undefined),
  );
  let last: { readonly main: bigint; readonly tombstone: boolean } | undefined;
  for await (const { kept } of found) last = kept;
  if (last?.tombstone !== true) return undefined;
  return new WardenError('nothing-found', `${name} was deleted at revision ${last.main}`, {
    hint: `to see the last value: \`${command('etcd-warden', 'get', 'latest', ...targetArgs(invocation), '--revision', String(last.main - 1n))}\``,
  });
}

/** Returns the arguments that name the key or object on the command line. */
function targetArgs(invocation: GetInvocation): readonly string[] {
  return [...invocation.arguments.slice(1), ...selectionFlags(invocation)];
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
