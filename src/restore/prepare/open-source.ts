/** Opens the data to restore: a snapshot file, a member's data directory, or a backup with its change log. */
import { dataOfBackup } from '../../backup/series/latest.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { trustedScanOf } from '../../catalog/trusted-scan.ts';
import type { JobContext } from '../../context.ts';
import { usageError, WardenError } from '../../errors.ts';
import { dataKey, indexKey } from '../../format/object-keys.ts';
import { storesInOrder } from '../../inspect/copies.ts';
import { requireRevision } from '../../mvcc/state.ts';
import { startEarlyDownload } from '../../store/read/read-ahead.ts';
import type { Store } from '../../store/types.ts';
import { pushAll } from '../../util/values.ts';
import { shortList } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { type FileSource, openFileSource, sourceOfBackup } from '../build/snapshot-source.ts';
import type { RestoreSource } from '../build/types.ts';
import { factsOf } from '../candidates/collect.ts';
import { requireAcceptedPoint } from '../changes/accepted-point.ts';
import { recordingOf } from '../changes/gap.ts';
import { chooseRecoveryPoint, type ChooseRecoveryPointOptions, type ChosenRecoveryPoint } from '../changes/recovery-point-choice.ts';
import { asksForLatest, asksForLogEnd, type BackupSelector, namesBackupId } from '../choose-backup.ts';
import { findNamedDirectories } from '../disk-clusters.ts';
import { readLoginsWithLog } from '../from-member/logins.ts';
import type { ValueCheckOptions } from '../from-member/value-check.ts';
import type { Survivor } from '../from-member/survivor.ts';
import { flawedBackupNotes, passedOverNotes, unlistedWarnings } from './passed-over.ts';
import { isPlan } from './purpose.ts';
import { summarizeBackup } from './summarize-backup.ts';
import type { FileSelector, MemberSelector, PreparedRestore, RestoreInputs, RestoreOptions } from './types.ts';

const MAX_LISTED_IDS = 3;

export interface OpenedSource extends Pick<PreparedRestore, 'notes' | 'summary' | 'logins'> {
  readonly source: RestoreSource;
  /** Undefined means the newest revision of the source. */
  readonly revision: bigint | undefined;
  /** The newer data in the stores. These are among the notes too. */
  readonly passedOver?: readonly string[];
  readonly warnings?: readonly string[];
  /** Set for a backup. */
  readonly chosen?: ChosenRecoveryPoint | undefined;
  /** The stores of a backup, which may have fetched its key index already. */
  readonly stores?: readonly Store[];
  /** This field and the next are set for a member's data directory. */
  readonly survivor?: Survivor;
  readonly clusterId?: string | undefined;
}

/** The caller must close the source. */
export function openSource(options: RestoreOptions, inputs: RestoreInputs, context: JobContext): Promise<OpenedSource> {
  const { source } = options;
  if ('file' in source) return openSnapshotFile(source, options, inputs, context);
  if ('member' in source) return openSurvivor(source, inputs, context);
  return openBackup(source, options, inputs, context);
}

async function openSnapshotFile(
  { file, revision, withoutLog }: FileSelector,
  { skipHashCheck }: RestoreOptions,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<OpenedSource> {
  const opened = await openFileSource(file, inputs.identities, context, { skipHashCheck });
  const source = withoutLog === undefined ? opened : await compareWithBackups(opened, { ...withoutLog, path: file }, inputs, context);
  const { summary } = source;
  try {
    if (revision !== undefined) requireRevision(summary.head, revision);
  } catch (error) {
    await source.close();
    throw error;
  }

  const notes: string[] = [];
  if (!source.trailer) {
    const flaw = skipHashCheck ? 'does not end with the SHA-256 of its data, and --skip-hash-check ignores that' : 'has no SHA-256 trailer';
    notes.push(`${file} ${flaw}, so corruption may go undetected. Every page and record is still checked`);
  }
  const isNewest = revision === summary.head.revision;
  return { source, summary, revision: isNewest ? undefined : revision, notes };
}

/** The database of a member that has lost its raft log may have values that were never written. */
async function compareWithBackups(
  source: FileSource,
  options: ValueCheckOptions,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<FileSource> {
  const { withCheckedValues } = await import('../from-member/check-values.ts');
  const { basesOf } = await import('./open-member.ts');
  return withCheckedValues({ source, database: options.path, covered: undefined, options }, basesOf(inputs, context), context);
}

async function openSurvivor({ member, revision }: MemberSelector, inputs: RestoreInputs, context: JobContext): Promise<OpenedSource> {
  const { openMember } = await import('./open-member.ts');
  const source = await openMember(member, inputs, context);
  const { summary, notes, directory, usedBy, noEtcd, etcdOrigin, lostEntries, refusal, reconstruction, valueCheck } = source;
  const { name, clusterId } = factsOf(directory);
  const log = { unapplied: directory.log?.entries.length ?? 0, warnings: directory.warnings };
  const survivor = { name, usedBy, noEtcd, etcdOrigin, lostEntries, refusal, log, reconstruction, valueCheck };
  const passedOver = inputs.catalog === undefined ? [] : flawedBackupNotes(inputs.catalog, directory.writtenMs);
  const warnings = unlistedWarnings(inputs, directory.writtenMs);
  const logins = lostEntries > 0 ? summary.logins : await readLoginsWithLog(directory, context.signal);
  return { source, summary, logins, revision, notes: [...notes, ...passedOver], passedOver, warnings, survivor, clusterId };
}

async function openBackup(
  selector: BackupSelector,
  options: RestoreOptions,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<OpenedSource> {
  const { stores, catalog, identities } = inputs;
  const { store } = options;
  if (catalog === undefined) throw usageError('no store was specified', 'specify one with --from');
  const notes: string[] = [];
  if (options.skipHashCheck)
    notes.push(
      '--skip-hash-check applies only to files. The hashes of a stored backup are always checked, because another copy may be intact',
    );

  const changeStores = (inputs.changeStores ?? stores).filter(({ name }) => store === undefined || name === store);
  const candidates = store === undefined ? catalog : onStore(catalog, store);
  const choosing: ChooseRecoveryPointOptions = {
    stores: changeStores,
    identities,
    signal: context.signal,
    note: (message) => void notes.push(message),
    now: context.now(),
    command: (...args) => command('etcd-warden', 'restore', ...args),
    rerun: inputs.rerun,
    recording: recordingOf(catalog.cluster, context, { access: inputs.access, directories: await findNamedDirectories(options) }),
  };
  const chosen = await chooseRecoveryPoint(candidates, selector, choosing).catch((error: unknown) => {
    throw withUnlistedHint(withOtherStores(error, catalog, candidates, store), inputs);
  });
  if (!namesBackupId(selector)) await requireAcceptedPoint(catalog, selector, chosen, choosing);
  const wantsNewest = (asksForLatest(selector) && selector.revision === undefined) || asksForLogEnd(selector);
  const underOtherNames = wantsNewest ? await inputs.guardLatest?.(dataOfBackup(chosen.backup, chosen.recoveryPoint?.revision)) : [];
  const passedOver = [...passedOverNotes(catalog, chosen), ...(underOtherNames ?? [])];
  pushAll(notes, passedOver);

  // The first pages get the open connections, because everything else waits for them.
  const firstPages = readFirstPages(chosen, options, inputs, context);
  const early = downloadEarly(chosen.backup, options, inputs, context.signal);
  const { summary, notes: summaryNotes } = await firstPages.catch(async (error: unknown) => {
    await early.cancel();
    throw error;
  });
  pushAll(notes, summaryNotes);

  const { backup, recoveryPoint, revision } = chosen;
  const kubernetes = summary?.kubernetes;
  let source: RestoreSource;
  if (recoveryPoint === undefined)
    source = { ...sourceOfBackup(backup, early.stores, identities, context, { store, kubernetes }), recordedScan: trustedScanOf(backup) };
  else {
    const { sourceOfRecoveryPoint } = await import('../changes/database.ts');
    source = sourceOfRecoveryPoint(recoveryPoint, { stores: early.stores, changeStores, identities, store }, context, kubernetes);
  }
  const warnings = unlistedWarnings(inputs, chosen.reachedMs ?? backup.timeMs);
  async function close(): Promise<void> {
    await early.cancel();
    await source.close();
  }
  return { source: { ...source, close }, stores: early.stores, chosen, summary, revision, notes, passedOver, warnings };
}

async function readFirstPages(
  chosen: ChosenRecoveryPoint,
  { store, purpose }: RestoreOptions,
  inputs: RestoreInputs,
  context: JobContext,
): Promise<Pick<OpenedSource, 'summary' | 'notes'>> {
  const firstPages = await summarizeBackup(chosen, { store }, inputs, context);
  const { notes } = firstPages;
  if (firstPages.kind === 'read') return { summary: firstPages.summary, notes };
  if (firstPages.kind === 'unreadable') return { summary: undefined, notes };
  // A plan is still useful: the backup can leave the archive tier before its steps run.
  if (!isPlan(purpose)) throw firstPages.error;
  const { message, hint } = firstPages.error;
  return { summary: undefined, notes: [...notes, hint === undefined ? message : `${message}: ${hint}`] };
}

function withUnlistedHint(error: unknown, inputs: RestoreInputs): unknown {
  if (!(error instanceof WardenError) || error.code !== 'nothing-found') return error;
  const [unlisted] = unlistedWarnings(inputs, inputs.catalog?.backups.at(-1)?.timeMs);
  if (unlisted === undefined) return error;
  return new WardenError(error.code, error.message, { hint: [unlisted, error.hint].filter(Boolean).join('. '), cause: error });
}

/** With `--store`, a refusal describes only that store. */
function withOtherStores(error: unknown, all: Catalog, searched: Catalog, store: string | undefined): unknown {
  if (store === undefined || !(error instanceof WardenError) || error.code !== 'nothing-found') return error;
  const elsewhere = all.backups.filter(({ id }) => !searched.backups.some((backup) => backup.id === id)).map(({ id }) => id);
  if (elsewhere.length === 0) return error;
  const hint = `omit --store to search the other stores too. They have ${shortList(elsewhere.toReversed(), MAX_LISTED_IDS)}`;
  return new WardenError(error.code, `in store ${store}, ${error.message}`, { hint, cause: error });
}

function onStore(catalog: Catalog, store: string): Catalog {
  const backups = catalog.backups
    .map((backup) => ({ ...backup, copies: backup.copies.filter((copy) => copy.store === store) }))
    .filter(({ copies }) => copies.length > 0);
  return { ...catalog, backups, unreachable: catalog.unreachable.filter((each) => each.store === store) };
}

/** A smaller backup is read with one request. */
const MIN_STORED_BYTES = 8 << 20;

export interface StoresForBuild {
  readonly stores: readonly Store[];
  readonly cancel: () => Promise<void>;
}

function downloadEarly(
  backup: Backup,
  { purpose, store }: Pick<RestoreOptions, 'purpose' | 'store'>,
  { stores, catalog }: Pick<RestoreInputs, 'stores' | 'catalog'>,
  signal: AbortSignal,
): StoresForBuild {
  const { id, cluster, manifest } = backup;
  const [first] = storesInOrder(backup, { stores, store });
  // Where signatures are required, the checks first hash the entire copy.
  const isBuiltSoon = purpose.kind === 'restore' && catalog?.trust === undefined;
  const isLargeAndRemote = first !== undefined && first.kind !== 'local' && manifest.stored.bytes >= MIN_STORED_BYTES;
  if (!isBuiltSoon || !isLargeAndRemote) return { stores, cancel: () => Promise.resolve() };
  const { encryption } = manifest.stored;
  const early = startEarlyDownload(first, dataKey(cluster, id, encryption), signal, indexKey(cluster, id, encryption));
  return { stores: stores.map((each) => (each === first ? early.store : each)), cancel: early.cancel };
}
