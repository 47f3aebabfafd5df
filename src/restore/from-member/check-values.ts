/**
 * A disk that has lost the raft log, or its end, may have torn a value in the database too, and pages have no checksum.
 * So the records are compared with the newest backup, and wrong ones are replaced in a copy.
 */
import { hash } from 'node:crypto';
import { join } from 'node:path';
import { makeDrillDirectory } from '../../data-dir/drill-directory.ts';
import { asError, refused, WardenError } from '../../errors.ts';
import { openRecords } from '../../mvcc/records.ts';
import { UntrustedLinkError } from '../../util/links.ts';
import type { SourceContext } from '../build/snapshot-source.ts';
import type { RestoreSource } from '../build/types.ts';
import { compareRecords, type LogCoverage, NO_RECORDS, type RecordComparison, withBackupValues } from './compare-records.ts';
import type { BaseBackup } from './data-dir-source.ts';
import { readFile, writeBase } from './read-database.ts';
import type { ValueCheck, ValueCheckOptions } from './value-check.ts';
import { withDatabase, writeDatabase } from './replay.ts';

interface DoubtfulDatabase<Source> {
  readonly source: Source;
  /** The file that the source reads. */
  readonly database: string;
  readonly covered: LogCoverage | undefined;
  readonly options: ValueCheckOptions;
}

type Subject = DoubtfulDatabase<RestoreSource> & { readonly context: SourceContext };

/** What changes in a source. */
type Checked = Partial<Pick<RestoreSource, 'identity' | 'databaseBytes' | 'readInto' | 'close'>> & { readonly valueCheck: ValueCheck };

/**
 * Takes over the source, and closes it after an error.
 * @throws WardenError `refused` if the backup of `correctedBy` cannot be compared again
 */
export async function withCheckedValues<Source extends RestoreSource>(
  doubtful: DoubtfulDatabase<Source>,
  withBases: WithBases,
  context: SourceContext,
): Promise<Source> {
  const { source } = doubtful;
  try {
    return { ...source, ...(await checkValues({ ...doubtful, context }, withBases)) };
  } catch (error) {
    await source.close();
    throw error;
  }
}

async function checkValues(subject: Subject, withBases: WithBases): Promise<Checked> {
  const { source, options, context } = subject;
  const { correctedBy } = options;
  const skipped: string[] = [];
  let bases: readonly StoredBase[] | undefined;
  let checked: Checked | undefined;
  try {
    await withBases(async (all) => {
      bases = correctedBy === undefined ? newestOfCluster(all, source.clusterId) : all.filter(({ id }) => id === correctedBy);
      for (const base of bases) checked ??= await checkAgainst(base, subject, skipped);
    });
  } catch (error) {
    if (bases !== undefined) throw error;
    skipped.push(`the backups cannot be listed: ${reasonOf(error, context.signal)}`);
  }
  if (checked !== undefined) return checked;
  if (correctedBy !== undefined)
    throw refused(
      [`${options.path} has damaged values, and backup ${correctedBy} is needed to correct them`, ...skipped].join('; '),
      'make that backup available, and run the same command again. Otherwise run `etcd-warden recover --undo`',
    );
  if (bases?.length === 0) skipped.push('no backup of its cluster was found');
  const comparison = await compareWith(undefined, subject);
  return { valueCheck: { backup: null, skipped, corrected: null, unchecked: uncheckedIn(comparison) } };
}

/** @returns undefined if the backup is of no use, with the reason in `skipped` */
async function checkAgainst(base: StoredBase, subject: Subject, skipped: string[]): Promise<Checked | undefined> {
  const { context } = subject;
  const copy = await download(base, subject).catch((error: unknown) => {
    skipped.push(`backup ${base.id} cannot be read: ${reasonOf(error, context.signal)}`);
    return undefined;
  });
  if (copy === undefined) return undefined;
  try {
    const comparison = await compareWith(copy.path, subject);
    if (comparison.kind === 'other-history') {
      skipped.push(`backup ${base.id} has other writes at the same revisions`);
      return undefined;
    }
    const { corrected, unchecked } = comparison;
    const correction = corrected === null ? {} : await correctCopy(copy.path, base.id, subject);
    return { ...correction, valueCheck: { backup: base.id, skipped, corrected, unchecked } };
  } finally {
    await copy.remove();
  }
}

async function download(base: StoredBase, { options, context }: Subject): Promise<{ readonly path: string; remove(): Promise<void> }> {
  context.progress({ step: 'check', message: `comparing the values in ${options.path} with backup ${base.id}` });
  const scratch = await makeDrillDirectory(options.directory, base.databaseBytes, { what: 'the copy of the backup' });
  try {
    const { source } = await base.open();
    try {
      const path = await writeBase(source, join(scratch.path, 'backup.db'), context.signal);
      return { path, remove: () => scratch.remove() };
    } finally {
      await source.close();
    }
  } catch (error) {
    await scratch.remove();
    throw scratch.explain(error);
  }
}

function compareWith(backup: string | undefined, { database, covered, context: { signal } }: Subject): Promise<RecordComparison> {
  return withDatabase(database, signal, async (db) => {
    const own = await openRecords(db, signal);
    if (backup === undefined) return compareRecords(own, NO_RECORDS, covered, signal);
    return withDatabase(backup, signal, async (stored) => compareRecords(own, await openRecords(stored, signal), covered, signal));
  });
}

function uncheckedIn(comparison: RecordComparison): ValueCheck['unchecked'] {
  if (comparison.kind !== 'compared') throw new TypeError('a database differs from no records');
  return comparison.unchecked;
}

/** The log ends before the database, so no entry is left to apply. */
async function correctCopy(
  backup: string,
  backupId: string,
  { source, database, options, context }: Subject,
): Promise<Omit<Checked, 'valueCheck'>> {
  const { signal } = context;
  const scratch = await makeDrillDirectory(options.directory, source.databaseBytes, { what: 'the corrected copy of the database' });
  try {
    const file = join(scratch.path, 'corrected.db');
    await withDatabase(database, signal, (db) =>
      withDatabase(backup, signal, async (stored) => {
        const records = withBackupValues(await openRecords(db, signal), await openRecords(stored, signal), signal);
        await writeDatabase(file, { records, buckets: [], rest: db }, signal);
      }),
    );
    const databaseBytes = await withDatabase(file, signal, async (db) => db.length);
    return {
      // A host that cannot read the backup builds other data, and must not join the same cluster.
      identity: hash('sha256', `${source.identity} ${backupId}`),
      databaseBytes,
      readInto: (sink, readSignal) => readFile(file, { path: options.path }, sink, { ...context, signal: readSignal }),
      async close() {
        await scratch.remove();
        await source.close();
      },
    };
  } catch (error) {
    await scratch.remove();
    throw scratch.explain(error);
  }
}

/** A store or a backup that fails must not stop a recovery from the member's own data. */
function reasonOf(error: unknown, signal: AbortSignal): string {
  signal.throwIfAborted();
  if (!(error instanceof WardenError) || error instanceof UntrustedLinkError) throw asError(error);
  return error.message;
}

export interface StoredBase {
  readonly id: string;
  readonly clusterId: string;
  readonly databaseBytes: number;
  open(): Promise<BaseBackup>;
}

/** Provides the usable backups, newest first. It is called only for damaged data, and the stores are open only during `work`. */
export type WithBases = (work: (bases: readonly StoredBase[]) => Promise<void>) => Promise<void>;

/** If the member's data continues none of the newest backups, it continues no older one. */
const MAX_BACKUPS = 3;

/** @param clusterId undefined if it was lost with the raft log. Only the records can then show which backup fits. */
export function newestOfCluster(bases: readonly StoredBase[], clusterId: string | undefined): StoredBase[] {
  return bases.filter((base) => clusterId === undefined || base.clusterId === clusterId).slice(0, MAX_BACKUPS);
}
