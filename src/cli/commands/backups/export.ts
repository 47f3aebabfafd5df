import { loadIdentities } from '../../../archive/age/age.ts';
import type { ExportResult, ExportSink } from '../../../restore/export/export.ts';
import type { ExportFile } from '../../../restore/export/file.ts';
import { possibleSourcesOf } from '../../../catalog/copies.ts';
import { findAcceptedBackup, laterInMinuteNote } from '../../../catalog/find.ts';
import { count, shortList } from '../../../util/words.ts';
import { formatBytes } from '../../../util/units.ts';
import { usageError } from '../../../errors.ts';
import { command } from '../../../util/quote.ts';
import { ACCEPT_MISSING_WRITES, ACCEPT_UNSIGNED, WAL_REPLAY_ETCD, AT, FROM_WAL_DIR, ONTO_BACKUP, SALVAGE } from '../../flags.ts';
import { printNote } from '../../output/terminal.ts';
import { settingsForFile, withCatalog } from '../../selection.ts';
import { defineCommand, firstGiven, revisionOption, type CommandResult, type Invocation } from '../../command.ts';
import { nullable } from '../../../util/values.ts';
import { rerunWithSource } from '../../rerun.ts';

const STDOUT = '-';
/** Other tools restore what this command exports, so the backup must have a trusted signature. */
const CATALOG_OPTIONS = { signed: true, notesUnreachable: true };

const FLAGS = [
  ['--files <directory>', 'export the files that were stored with the backup to this directory'],
  ['--keep-setuid', 'with --files: also keep the setuid and setgid bits (needs root)'],
  ['--force', 'replace existing files'],
  ACCEPT_UNSIGNED,
  AT,
  ['--revision <revision>', 'export the data as of this revision'],
  FROM_WAL_DIR,
  WAL_REPLAY_ETCD,
  ONTO_BACKUP,
  SALVAGE,
  ACCEPT_MISSING_WRITES,
] as const;

const exportCommand = (...source: string[]): string => command('etcd-warden', 'export', ...source);

type ExportInvocation = Invocation<typeof FLAGS>;

export const definition = defineCommand({
  description:
    'Exports a backup as a plain snapshot file, like that of `etcdctl snapshot save`. The file appears only after the whole snapshot has been verified. With `-` or /dev/stdout, the snapshot goes to standard output. A character device, or a FIFO that has a reader, is written to directly.\nID can also be a file, such as ./snapshot.db.zst, which is decrypted and decompressed.\nID can also be the data directory of a stopped member: its WAL is replayed onto a copy of its database.\nWith --files, the command exports the files of `backup --backup-files` instead, with their owner and mode. Only root can set the owner. With `-`, it prints them as a tar archive.',
  exitCodes: {
    3: 'the data directory is exported, but some of its values cannot be checked',
    12: 'the key for encrypted backups is missing or wrong',
    13: 'no intact copy exists; discard anything written to standard output',
  },
  examples: [
    ['etcd-warden export latest ./snapshot.db', 'for `etcdutl snapshot restore`'],
    ['etcd-warden export latest - | ssh restore-host "cat > snapshot.db"', 'to another host'],
    ['etcd-warden export latest --files ./host-files', 'certificates, keys and manifests, if the backup has them'],
    ['etcd-warden export latest ./snapshot.db --at 2026-11-22T10:05:30Z', 'the data at this point in time (needs the change log)'],
    ['etcd-warden export latest --files - | tar --list --verbose', 'only list the files'],
  ],
  mainFlags: ['files', 'at', 'force', 'from', 'identity-file', 'cluster'],
  options: FLAGS,
  shows: ['include-deleted', 'identity-file', 'signing-trusted'],
  outputs: ([, file], { files }) => ({ files: [file], directories: files === STDOUT ? [] : [files] }),
  async run(invocation) {
    const { json, output, context, loaded } = invocation;
    const [reference = '', file = ''] = invocation.arguments;
    const path = await resolveOutput(file);
    const directory = invocation.options.files;
    if (directory !== undefined) return saveFiles(invocation, reference, await resolveOutput(directory));
    if (invocation.options.keepSetuid === true) throw usageError('--keep-setuid works only with --files');
    if (path === '')
      throw usageError(
        'the name of the output file is missing',
        `for example: \`${command('etcd-warden', 'export', reference, './snapshot.db')}\``,
      );
    if (path === STDOUT && json)
      throw usageError('--json does not work with `-`', 'standard output can carry either the snapshot or the JSON document');
    if (path === STDOUT && output.terminal)
      throw usageError(
        'refusing to write a binary snapshot to a terminal',
        `${command('etcd-warden', 'export', reference, '-')} > snapshot.db`,
      );
    const { isFileReference } = await import('../../../inspect/open.ts');
    const { exportBackup, exportFile } = await import('../../../restore/export/export.ts');
    const selection = { at: invocation.options.at, revision: revisionOption(invocation, 'revision') };
    const isDisk = isFileReference(reference) && (await (await import('../../restore/export.ts')).isDataDir(reference));
    if (invocation.options.salvage === true && !isDisk)
      throw usageError(`--salvage needs a data directory, and ${reference} is none`, "specify the directory from etcd's --data-dir flag");
    const diskFlag = isDisk ? undefined : firstGiven(invocation.options, ['fromWalDir', 'etcd', 'onto', 'acceptMissingWrites']);
    if (diskFlag !== undefined) printNote(output, `${diskFlag} has no effect without a data directory`, 'warning');
    if (isFileReference(reference)) {
      if (selection.at !== undefined || selection.revision !== undefined) throw usageError('--at and --revision do not work with a file');
      if (isDisk)
        return (await import('../../restore/export.ts')).exportDataDir(invocation, FLAGS, reference, (bytes, work, assurance) =>
          save(invocation, path, { bytes, suspect: undefined, assurance }, work),
        );
      const identities = await loadIdentities(settingsForFile(loaded));
      return save(invocation, path, { bytes: 0, suspect: undefined }, (sink) => exportFile(reference, sink, identities, context));
    }
    return withCatalog(
      invocation,
      async (backupSource) => {
        const { stores, settings, catalog } = backupSource;
        if (selection.at !== undefined || selection.revision !== undefined) {
          const { exportRecoveryPoint } = await import('../../restore/export.ts');
          return exportRecoveryPoint(invocation, backupSource, reference, selection, (bytes, work) =>
            save(invocation, path, { bytes, suspect: undefined }, work),
          );
        }
        const backup = findAcceptedBackup(catalog, reference, rerunWithSource(invocation) ?? exportCommand);
        const late = laterInMinuteNote(reference, backup);
        if (late !== undefined) printNote(output, late);
        const { id, suspect, manifest } = backup;
        const identities = await loadIdentities(settings);
        if (suspect !== undefined) printNote(output, `${id} is suspect: ${suspect}`);
        const { readStoredManifest } = await import('../../../backup/transfer/copy.ts');
        const holder = stores.find(({ name }) => name === possibleSourcesOf(backup)[0]);
        const savesSignature = path !== STDOUT && manifest.signature !== undefined && holder !== undefined;
        const signed = savesSignature ? await readStoredManifest(manifest, holder, context.signal) : undefined;
        return save(invocation, path, { bytes: manifest.plain.bytes, suspect, signed }, (sink) =>
          exportBackup(backup, stores, sink, identities, context),
        );
      },
      CATALOG_OPTIONS,
    );
  },
});

/** Returns `-` for every name of standard output, such as /dev/stdout. */
async function resolveOutput(path: string): Promise<string> {
  const { readSpecialKind } = await import('../../../disk/special-file.ts');
  return (await readSpecialKind(path)) === 'standard output' ? STDOUT : path;
}

interface SnapshotToSave {
  readonly bytes: number;
  readonly suspect: string | undefined;
  /** How far the data can be trusted, if no hash verifies it. */
  readonly assurance?: string | undefined;
  /** The signed manifest, which is saved next to the snapshot and contains the snapshot's SHA-256. */
  readonly signed?: Buffer | undefined;
}

async function save(
  { output, options, context: { signal } }: ExportInvocation,
  path: string,
  { bytes: expectedBytes, suspect, signed, assurance = 'verified' }: SnapshotToSave,
  work: (sink: ExportSink) => Promise<ExportResult>,
): Promise<CommandResult> {
  if (path === STDOUT && output.isDiscarded?.() === true) {
    await work((await import('../../../restore/export/export.ts')).DISCARDING_SINK);
    return {};
  }
  const { createExportFile, streamTo, findEvictionWarning, withCopyOutHint } = await import('../../../restore/export/file.ts');
  const force = options.force === true;
  const stdout = { write: (block: Buffer) => output.write(block), close: () => Promise.resolve() };
  const createFile = (): Promise<ExportFile> =>
    createExportFile(path, { force, expectedBytes, signal }).catch((error: unknown) => {
      throw withCopyOutHint(error);
    });
  const file = path === STDOUT ? streamTo(stdout) : await createFile();
  const manifestPath = signed === undefined || file.isStream ? undefined : `${path}.manifest.json`;
  try {
    const eviction = file.isStream ? undefined : await findEvictionWarning(path, expectedBytes);
    if (eviction !== undefined) printNote(output, eviction, 'warning');
    const exported = await work(file);
    if (path === STDOUT) return {};
    if (signed !== undefined && manifestPath !== undefined) {
      const manifest = await createExportFile(manifestPath, { force, expectedBytes: signed.length, signal });
      try {
        await manifest.write(signed);
        await manifest.commit();
      } finally {
        await manifest.close();
      }
    }
    await file.commit();
    const { source, store, bytes, sha256 } = exported;
    return {
      json: nullable({ ...exported, store, file: path, suspect, manifest: manifestPath }),
      text: [
        `saved ${source}${store === undefined ? '' : ` from ${store}`} to ${path}: ${formatBytes(bytes)}, ${assurance}`,
        `SHA-256 ${sha256}`,
        manifestPath !== undefined && `the signature is in ${manifestPath}`,
      ],
    };
  } catch (error) {
    const hasReachedReader = file.isStream && !(await file.restart());
    if (hasReachedReader) output.err('do not use the output: the snapshot is incomplete or damaged');
    throw error;
  } finally {
    await file.close();
  }
}

const COMPARE_FILES = 'compare the files with those on the host before you copy them into place: some are specific to one host';

async function saveFiles(invocation: ExportInvocation, reference: string, directory: string): Promise<CommandResult> {
  const { json, output, context, options } = invocation;
  if (invocation.arguments.length > 1 || options.at !== undefined || options.revision !== undefined)
    throw usageError('--files takes only a backup ID', 'export the snapshot with a separate command');
  const { isFileReference } = await import('../../../inspect/open.ts');
  const { openFiles, unpackArchive } = await import('../../../backup/files/export.ts');
  if (isFileReference(reference)) throw usageError('--files needs a backup ID: a snapshot file contains no other files');
  if (directory === STDOUT && (json || output.terminal))
    throw usageError(
      '`--files -` prints a binary archive',
      `${command('etcd-warden', 'export', reference, '--files', '-')} | tar --list --verbose`,
    );
  return withCatalog(
    invocation,
    async ({ stores, settings, catalog }) => {
      const backup = findAcceptedBackup(catalog, reference, rerunWithSource(invocation) ?? exportCommand);
      const archive = await openFiles(backup, stores, await loadIdentities(settings), context);
      if (directory === STDOUT) {
        for await (const block of archive.stream()) await output.write(block);
        printNote(output, COMPARE_FILES);
        return {};
      }
      const done = await unpackArchive(archive, directory, {
        force: options.force === true,
        keepSetuid: options.keepSetuid === true,
        signal: context.signal,
      });
      const { files, bytes, notOwned, withoutSetuid } = done;
      return {
        json: { source: backup.id, store: archive.store, folder: directory, ...done },
        text: [
          `saved ${count(files, 'file')} of ${backup.id} from ${archive.store} to ${directory}: ${formatBytes(bytes)}, verified`,
          notOwned > 0 &&
            `the owner of ${count(notOwned, 'file or directory', 'files and directories')} could not be set: run this command as root`,
          withoutSetuid.length > 0 &&
            `saved without their setuid and setgid bits: ${shortList(withoutSetuid, MAX_LISTED_NAMES)}. Check that you need these bits, then add them with chmod${options.keepSetuid === true ? '' : ', or export the files with --keep-setuid'}`,
          COMPARE_FILES,
        ],
      };
    },
    CATALOG_OPTIONS,
  );
}

const MAX_LISTED_NAMES = 10;
