/** Opens the data at a point in time between two backups, for the commands that inspect data. */
import { findBackup, periodOf } from '../../catalog/find.ts';
import { laterInMinuteNote } from '../../catalog/later-in-minute.ts';
import { isFileReference } from '../../inspect/open.ts';
import { command } from '../../util/quote.ts';
import { revisionOption } from '../options.ts';
import { printNote } from '../output/terminal.ts';
import { rerunWithSource } from '../rerun.ts';
import { selectorFor, type RecoveryPointSelector } from '../restore/recovery-point-selector.ts';
import type { CommandResult } from '../command.ts';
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
  const { catalog, stores, changeStores, identities, cluster } = sources;
  const selector = selectorFor(reference, selection, catalog);
  const isTime = catalog !== undefined && periodOf(reference) !== undefined;
  const late = isTime ? laterInMinuteNote(reference, findBackup(catalog, reference)) : undefined;
  if (late !== undefined) printNote(invocation.output, late);
  // A part of a backup has no checksum of its own, so a signature covers only a backup that was read in full.
  const trust = checksSignatures(invocation) && !isFileReference(reference) ? catalog?.trust : undefined;
  if ((selector === undefined && trust === undefined) || catalog === undefined || cluster === undefined)
    return withSnapshot(invocation, sources, reference, work);
  const { context, output } = invocation;
  const { signal } = context;
  const { chooseRecoveryPoint } = await import('../../restore/changes/recovery-point-choice.ts');
  const { openRecoveryPoint } = await import('../../restore/changes/open.ts');
  const note = (sentence: string): void => printNote(output, sentence);
  const { store } = invocation.options;
  const readOptions = { stores: changeStores.filter(({ name }) => store === undefined || name === store), identities, signal, note };
  const commandFor = (...args: readonly string[]): string => command('etcd-warden', 'keys', ...args);
  const named = selector ?? { reference: findBackup(catalog, reference).id };
  // `diff` has two sources, and no --revision. --yes confirms only what the typed command writes.
  const rerun = invocation.definition?.name === 'diff' ? undefined : rerunWithSource(invocation, ['--yes']);
  const chosen = await chooseRecoveryPoint({ ...catalog, trust }, named, {
    ...readOptions,
    now: context.now(),
    command: commandFor,
    rerun,
  });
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
