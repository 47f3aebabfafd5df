/** Implements `export` with `--at` or `--revision`, and the export of a data directory. */
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { identityFor } from '../../archive/identity.ts';
import { type Exported, exportBackup, type ExportSink } from '../../backup/export.ts';
import { exportMoment } from '../../backup/export-moment.ts';
import type { Catalog } from '../../catalog/types.ts';
import { command } from '../../quote.ts';
import { chooseMoment } from '../../restore/changes/choose.ts';
import { textOption } from '../options.ts';
import type { BaseBackup } from '../../restore/from-data/source.ts';
import { printNote } from '../output/terminal.ts';
import { type BackupsRead, settingsForFile, withCatalog } from '../selection.ts';
import type { Answer, Invocation } from '../verb.ts';
import { withChangeStores } from './change-stores.ts';
import { etcdFor } from './order.ts';
import { selectorFor, type MomentSelector } from './moment-selector.ts';

type Save = (expectedBytes: number, work: (sink: ExportSink) => Promise<Exported>) => Promise<Answer>;

export async function chooseForExport(
  invocation: Invocation,
  read: BackupsRead & { readonly catalog: Catalog },
  reference: string,
  selection: MomentSelector,
  save: Save,
): Promise<Answer> {
  const { context, output } = invocation;
  const { stores, settings, catalog } = read;
  return withChangeStores(invocation, read, async (changeStores) => {
    const identities = await identityFor(settings);
    const note = (sentence: string): void => printNote(output, sentence);
    const selector = selectorFor(reference, selection, catalog) ?? { reference, revision: selection.revision };
    const commandFor = (...words: readonly string[]): string => command('etcd-warden', 'export', ...words);
    const reading = { identities, signal: context.signal, note };
    const chosen = await chooseMoment(catalog, selector, { ...reading, stores: changeStores, now: context.now(), command: commandFor });
    for (const each of chosen.notes) note(each);
    const { backup, revision } = chosen;
    const moment = chosen.moment ?? (revision === undefined ? undefined : { backup, segments: [], revision, trust: undefined });
    return save(backup.manifest.plain.bytes, (sink) =>
      moment === undefined
        ? exportBackup(backup, stores, sink, identities, context)
        : exportMoment(moment, { stores, changeStores, identities, note }, sink, context),
    );
  });
}

/** Checks whether the reference is the path of an etcd data directory. */
export async function dataDirNamed(reference: string): Promise<boolean> {
  return (await stat(join(reference, 'member')).catch(() => undefined))?.isDirectory() === true;
}

export async function exportDataDir(invocation: Invocation, reference: string, save: Save): Promise<Answer> {
  const { context, output, loaded } = invocation;
  const walDir = textOption(invocation, 'fromWalDir');
  const [{ sourceOfDataDir }, { exportSource }] = await Promise.all([
    import('../../restore/from-data/source.ts'),
    import('../../backup/export-moment.ts'),
  ]);
  const place = {
    path: resolve(reference),
    walDir: walDir === undefined ? undefined : resolve(walDir),
    planned: false,
    examined: true,
  } as const;
  const etcd = etcdFor(textOption(invocation, 'etcd'), settingsForFile(loaded), context.config.stateDir);
  const saveAll = async (base?: BaseBackup): Promise<Answer> => {
    const source = await sourceOfDataDir({ ...place, ...etcd }, context, base);
    for (const note of source.notes) printNote(output, note);
    return save(source.databaseBytes, (sink) => exportSource(source, reference, sink, context.signal));
  };
  const onto = textOption(invocation, 'onto');
  if (onto === undefined) return saveAll();
  const { openBase } = await import('../../restore/prepare.ts');
  return withCatalog(
    invocation,
    async ({ stores, settings, catalog }) =>
      saveAll(await openBase(onto, { stores, catalog, identities: await identityFor(settings) }, context)),
    { signed: true },
  );
}
