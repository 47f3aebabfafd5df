/** Implements `export` with `--at` or `--revision`, and the export of a data directory. */
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { loadIdentities } from '../../archive/age/identity.ts';
import { type ExportResult, exportBackup, type ExportSink } from '../../backup/transfer/export.ts';
import { exportPointInTime } from '../../backup/transfer/export-point-in-time.ts';
import type { Catalog } from '../../catalog/types.ts';
import { command } from '../../util/quote.ts';
import { chooseRecoveryPoint } from '../../restore/changes/recovery-point-choice.ts';
import { textOption } from '../options.ts';
import type { BaseBackup } from '../../restore/from-data/data-dir-source.ts';
import { printNote } from '../output/terminal.ts';
import { type BackupSource, settingsForFile, withCatalog } from '../selection.ts';
import type { CommandResult, Invocation } from '../command.ts';
import { withChangeStores } from './change-stores.ts';
import { etcdFor } from './options.ts';
import { selectorFor, type RecoveryPointSelector } from './recovery-point-selector.ts';

type Save = (expectedBytes: number, work: (sink: ExportSink) => Promise<ExportResult>) => Promise<CommandResult>;

export async function exportRecoveryPoint(
  invocation: Invocation,
  backupSource: BackupSource & { readonly catalog: Catalog },
  reference: string,
  selection: RecoveryPointSelector,
  save: Save,
): Promise<CommandResult> {
  const { context, output } = invocation;
  const { stores, settings, catalog } = backupSource;
  return withChangeStores(invocation, backupSource, async (changeStores) => {
    const identities = await loadIdentities(settings);
    const note = (sentence: string): void => printNote(output, sentence);
    const selector = selectorFor(reference, selection, catalog) ?? { reference, revision: selection.revision };
    const commandFor = (...args: readonly string[]): string => command('etcd-warden', 'export', ...args);
    const readOptions = { identities, signal: context.signal, note };
    const chosen = await chooseRecoveryPoint(catalog, selector, {
      ...readOptions,
      stores: changeStores,
      now: context.now(),
      command: commandFor,
    });
    for (const each of chosen.notes) note(each);
    const { backup, revision } = chosen;
    const point = chosen.recoveryPoint ?? (revision === undefined ? undefined : { backup, segments: [], revision, trust: undefined });
    return save(backup.manifest.plain.bytes, (sink) =>
      point === undefined
        ? exportBackup(backup, stores, sink, identities, context)
        : exportPointInTime(point, { stores, changeStores, identities, note }, sink, context),
    );
  });
}

/** Checks whether the reference is the path of an etcd data directory. */
export async function isDataDir(reference: string): Promise<boolean> {
  return (await stat(join(reference, 'member')).catch(() => undefined))?.isDirectory() === true;
}

export async function exportDataDir(invocation: Invocation, reference: string, save: Save): Promise<CommandResult> {
  const { context, output, loaded } = invocation;
  const walDir = textOption(invocation, 'fromWalDir');
  const [{ openDataDirSource }, { exportSource }] = await Promise.all([
    import('../../restore/from-data/data-dir-source.ts'),
    import('../../backup/transfer/export-point-in-time.ts'),
  ]);
  const location = {
    path: resolve(reference),
    walDir: walDir === undefined ? undefined : resolve(walDir),
    planned: false,
    scanFirst: true,
  } as const;
  const etcd = etcdFor(textOption(invocation, 'etcd'), settingsForFile(loaded), context.config.stateDir);
  const saveAll = async (base?: BaseBackup): Promise<CommandResult> => {
    const source = await openDataDirSource({ ...location, ...etcd }, context, base);
    for (const note of source.notes) printNote(output, note);
    return save(source.databaseBytes, (sink) => exportSource(source, reference, sink, context.signal));
  };
  const onto = textOption(invocation, 'onto');
  if (onto === undefined) return saveAll();
  const { openBase } = await import('../../restore/prepare.ts');
  return withCatalog(
    invocation,
    async ({ stores, settings, catalog }) =>
      saveAll(await openBase(onto, { stores, catalog, identities: await loadIdentities(settings) }, context)),
    { signed: true },
  );
}
