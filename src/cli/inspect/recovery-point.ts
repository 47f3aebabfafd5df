/** Opens the data at a point in time between two backups, for the commands that inspect data. */
import { findAcceptedBackup, findBackup, laterInMinuteNote } from '../../catalog/find.ts';
import { isFileReference } from '../../inspect/open.ts';
import { namesBackupId } from '../../restore/choose-backup.ts';
import { command } from '../../util/quote.ts';
import { printNote } from '../output/terminal.ts';
import { repeatCommand, rerunWithSource } from '../rerun.ts';
import { selectorFor, type RecoveryPointSelector } from '../restore/recovery-point-selector.ts';
import { revisionOption, type CommandResult } from '../command.ts';
import { checksSignatures, type InspectedSnapshot, type Sources, withSnapshot, withSources } from './shared.ts';
import type { GetInvocation, KeyInvocation } from './flags.ts';

/** Opens the snapshot named by the first argument, or the point in time given by `--at` or `--revision`. */
export async function inspect(
  invocation: GetInvocation,
  work: (opened: InspectedSnapshot, sources: Sources) => Promise<CommandResult>,
): Promise<CommandResult> {
  const [reference = ''] = invocation.arguments;
  const selection = { at: invocation.options.at, revision: revisionOption(invocation, 'revision') };
  return withSources(invocation, [reference], (sources) =>
    withRecoveryPoint(invocation, sources, reference, selection, (opened) => work(opened, sources)),
  );
}

/** @param reference the backup to open if no point in time is selected */
export async function withRecoveryPoint<Result>(
  invocation: KeyInvocation,
  sources: Sources,
  reference: string,
  selection: RecoveryPointSelector,
  work: (opened: InspectedSnapshot) => Promise<Result>,
): Promise<Result> {
  const { catalog, stores, changeStores, identities } = sources;
  const selector = selectorFor(reference, selection, catalog);
  if (catalog === undefined || (selector === undefined && isFileReference(reference)))
    return withSnapshot(invocation, sources, reference, work);
  const { context, output } = invocation;
  const { signal } = context;
  const note = (sentence: string): void => printNote(output, sentence);
  const rerun = rerunOf(invocation, reference);
  const handsOutData = invocation.definition?.name === 'get' || Reflect.get(invocation.options, 'values') === true;
  // A part of a backup has no checksum of its own, so a signature covers only a backup that was read in full.
  const trust = checksSignatures(invocation) ? catalog.trust : undefined;
  let named = selector;
  if (named === undefined) {
    const found = handsOutData ? findAcceptedBackup(catalog, reference, rerun) : findBackup(catalog, reference);
    const late = laterInMinuteNote(reference, found);
    if (late !== undefined) note(late);
    if (trust === undefined) return withSnapshot(invocation, sources, found.id, work);
    named = { reference: found.id };
  }

  const { chooseRecoveryPoint } = await import('../../restore/changes/recovery-point-choice.ts');
  const { requireAcceptedPoint } = await import('../../restore/changes/accepted-point.ts');
  const { recordingOf } = await import('../../restore/changes/gap.ts');
  const { openRecoveryPoint } = await import('../../restore/changes/open.ts');
  const { store } = invocation.options;
  const readOptions = { stores: changeStores.filter(({ name }) => store === undefined || name === store), identities, signal, note };
  const choosing = { ...readOptions, now: context.now(), command: keysCommand, rerun, recording: recordingOf(catalog.cluster, context) };
  const chosen = await chooseRecoveryPoint({ ...catalog, trust }, named, choosing);
  if (handsOutData && !namesBackupId({ reference })) await requireAcceptedPoint({ ...catalog, trust }, named, chosen, choosing);
  for (const each of chosen.notes) note(each);
  const { backup, revision } = chosen;
  const entireBackup = trust && { backup, segments: [], revision: BigInt(backup.manifest.revision), trust };
  const point = chosen.recoveryPoint ?? entireBackup;
  if (point === undefined)
    return withSnapshot(invocation, sources, backup.id, (opened) =>
      work(revision === undefined ? opened : { ...opened, held: { ...opened.held, last: revision } }),
    );
  const inputs = { stores, changeStores: readOptions.stores, identities, store, note };
  const opened = await openRecoveryPoint(point, inputs, context);
  try {
    const compacted = BigInt(point.backup.manifest.compactRevision);
    const held = { first: compacted > 1n ? compacted : 1n, last: revision ?? point.revision };
    return await work({ ...opened, indexed: false, held });
  } finally {
    await opened.close();
  }
}

function keysCommand(...source: readonly string[]): string {
  return command('etcd-warden', 'keys', ...source);
}

/** Returns a function that repeats the command with another source in place of this one. */
function rerunOf(invocation: KeyInvocation, reference: string): (...source: string[]) => string {
  // --yes confirms only what the typed command writes.
  if (invocation.definition?.name !== 'diff') return rerunWithSource(invocation, ['--yes']) ?? keysCommand;
  // `diff` has two sources, and no --revision.
  const args = invocation.arguments;
  const hasTimes = Reflect.get(invocation.options, 'at') !== undefined;
  return (...source) =>
    hasTimes ? keysCommand(...source) : repeatCommand({ ...invocation, arguments: args.with(args.indexOf(reference), source[0]!) });
}
