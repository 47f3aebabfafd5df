/** Implements `export` with `--at` or `--revision`, and the export of a data directory. */
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { loadIdentities } from '../../archive/age/age.ts';
import { exportBackup, exportPointInTime, type ExportResult, type ExportSink } from '../../restore/export/export.ts';
import { requireAcceptedPoint } from '../../restore/changes/accepted-point.ts';
import { recordingOf } from '../../restore/changes/gap.ts';
import { namesBackupId } from '../../restore/choose-backup.ts';
import type { Catalog } from '../../catalog/types.ts';
import { asDataDir, isMemberDirectory } from '../../data-dir/moved-away.ts';
import { command } from '../../util/quote.ts';
import { chooseRecoveryPoint } from '../../restore/changes/recovery-point-choice.ts';
import { DEFAULT_REVISION_BUMP } from '../../restore/build/database/revision-bump.ts';
import { reconstructionText } from '../../restore/from-member/reconstruction.ts';
import { hasUncheckedValues } from '../../restore/from-member/value-check.ts';
import type { LossPolicy } from '../../restore/from-member/loss-policy.ts';
import { ERRORS } from '../../errors.ts';
import { etcdFor, lossPolicyOf, salvageOf } from './options.ts';
import { printNote } from '../output/terminal.ts';
import { rerunWithSource } from '../rerun.ts';
import { settingsForFile, withCatalog, withChangeStores, type BackupSource } from '../selection.ts';
import type { CommandResult, Flags } from '../command.ts';
import type { RestoreInvocation } from './flags.ts';
import { backupsOnDemand } from './base-backups.ts';
import { selectorFor, type RecoveryPointSelector } from './recovery-point-selector.ts';

type Save = (expectedBytes: number, work: (sink: ExportSink) => Promise<ExportResult>, assurance?: string) => Promise<CommandResult>;

export async function exportRecoveryPoint(
  invocation: RestoreInvocation,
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
    const choosing = {
      identities,
      signal: context.signal,
      note,
      stores: changeStores,
      now: context.now(),
      command: (...args: readonly string[]): string => command('etcd-warden', 'export', ...args),
      rerun: rerunWithSource(invocation),
      recording: recordingOf(catalog.cluster, context),
    };
    const chosen = await chooseRecoveryPoint(catalog, selector, choosing);
    if (!namesBackupId({ reference })) await requireAcceptedPoint(catalog, selector, chosen, choosing);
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

/** Checks whether the reference is the path of an etcd data directory, or of a `member` directory that was moved aside. */
export async function isDataDir(reference: string): Promise<boolean> {
  if (await isMemberDirectory(reference)) return true;
  return (await stat(join(reference, 'member')).catch(() => undefined))?.isDirectory() === true;
}

export function exportDataDir(invocation: RestoreInvocation, flags: Flags, reference: string, save: Save): Promise<CommandResult> {
  return asDataDir(reference, (dataDir) => exportMemberData(invocation, lossPolicyOf('export', flags, invocation), dataDir, save));
}

async function exportMemberData(invocation: RestoreInvocation, policy: LossPolicy, reference: string, save: Save): Promise<CommandResult> {
  const { context, output, loaded } = invocation;
  const walDir = invocation.options.fromWalDir;
  const { openMember } = await import('../../restore/prepare/open-member.ts');
  const { exportSource } = await import('../../restore/export/export.ts');
  const location = {
    path: resolve(reference),
    walDir: walDir === undefined ? undefined : resolve(walDir),
    planned: false,
    scanFirst: true,
  } as const;
  const etcd = etcdFor(invocation.options.etcd, settingsForFile(loaded), context.config.stateDir);
  const { onto } = invocation.options;
  const saveAll = async (inputs: Parameters<typeof openMember>[1]): Promise<CommandResult> => {
    const salvage = salvageOf(invocation).salvage && { bump: DEFAULT_REVISION_BUMP };
    const source = await openMember({ ...location, ...etcd, ...policy, onto, salvage }, inputs, context);
    const { notes, reconstruction, valueCheck, databaseBytes } = source;
    for (const note of notes) printNote(output, note);
    // A member's disk has no hash that would verify it.
    const isUnchecked = hasUncheckedValues(valueCheck);
    const checked = isUnchecked ? 'some values are unchecked' : 'checked';
    const assurance = reconstruction === undefined ? checked : reconstructionText(reconstruction);
    try {
      const saved = await save(databaseBytes, (sink) => exportSource(source, reference, sink, context.signal), assurance);
      const result = isUnchecked ? { ...saved, exitCode: ERRORS.partial.exit } : saved;
      return saved.json === undefined ? result : { ...result, json: { ...saved.json, notes, reconstruction, valueCheck } };
    } finally {
      await source.close();
    }
  };
  if (onto === undefined)
    return saveAll({ stores: [], catalog: undefined, identities: undefined, withBackups: backupsOnDemand(invocation) });
  return withCatalog(
    invocation,
    async ({ stores, settings, catalog }) => saveAll({ stores, catalog, identities: await loadIdentities(settings) }),
    { signed: true, notesUnreachable: true },
  );
}
