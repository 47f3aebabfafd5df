/**
 * Reads what earlier runs of `restore` and `recover` have left of a data directory. Changes nothing.
 *
 * After a `recover`, and then a `restore` whose member was never started:
 *
 *     etcd.before-restore-T1   the original data
 *     etcd.before-restore-T2   built by `recover`; etcd has run on it
 *     etcd                     built by `restore`; etcd has not run on it
 *
 * A rollback moves only data. Records and journals are therefore matched to data by its cluster ID, not by their names.
 */
import { realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { type DataPaths, hasData, readWalIdentity, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { readFileHead } from '../../data-dir/files.ts';
import { type MoveReason, moveReasonOf } from '../../data-dir/moved-away.ts';
import { resolveLinks } from '../../data-dir/paths.ts';
import { listNames, locateAllSetAside, stampIn } from '../../data-dir/set-aside.ts';
import { endsAsRestored } from '../../data-dir/wal.ts';
import { hex } from '../../etcd/ids.ts';
import { decodeRestoreRecord, RESTORE_RECORD_MAX_BYTES } from '../../format/restore-record.ts';
import type { RestoreRecord } from '../../format/types.ts';
import { type JournalHead, type OpenJournal, readJournalsOf } from './journals.ts';

/** More than a restore writes to the WAL. */
const RESTORED_WAL_BYTES = 65_536;

export interface DataVersion extends DataPaths {
  /** In hex. Undefined if its WAL cannot be read. */
  readonly clusterId: string | undefined;
  /** `recover` includes a join. Undefined for the original data. */
  readonly builtBy: 'restore' | 'recover' | undefined;
  readonly record: RestoreRecord | undefined;
  /** False only if etcd-warden built the data, and its WAL shows that etcd has written nothing since. */
  readonly hasRun: boolean;
}

/** On a mount point, `dataDir` is the renamed `member` directory. */
export interface SetAsideData extends DataVersion {
  readonly reason: MoveReason;
  /** The time in its name. */
  readonly stamp: string;
}

export interface Attempts {
  /** Undefined if the directory has no data. */
  readonly current: DataVersion | undefined;
  /** The oldest comes first. */
  readonly setAside: readonly SetAsideData[];
  /** The recovery, join or undo that has not ended. Only root can see it. */
  readonly unfinished: OpenJournal | undefined;
}

/** What this user cannot read counts as absent. */
export async function readAttempts({ dataDir, walDir }: DataPaths, journalDirectory?: string): Promise<Attempts> {
  const paths = { dataDir, walDir };
  const records = await readRecords(dataDir);
  const { all, unfinished } = await readJournalsOf(dataDir, journalDirectory);
  const setAside: SetAsideData[] = [];
  for (const moved of await locateAllSetAside(paths)) {
    const version = await readVersion(moved, records, all);
    setAside.push({ ...version, reason: moveReasonOf(moved.dataDir), stamp: stampIn(moved.dataDir) });
  }
  const isPresent = await hasData(dataDir).catch(() => false);
  return { current: isPresent ? await readVersion(paths, records, all) : undefined, setAside, unfinished };
}

async function readVersion(paths: DataPaths, records: readonly RestoreRecord[], journals: readonly JournalHead[]): Promise<DataVersion> {
  const identity = await readWalIdentity(paths).catch(() => undefined);
  if (identity?.kind !== 'known') return { ...paths, clusterId: undefined, builtBy: undefined, record: undefined, hasRun: true };

  const clusterId = hex(identity.clusterId);
  const record = records.findLast((each) => each.clusterId === clusterId);
  const isRecovered = journals.some(({ successor }) => successor === clusterId);
  const builtBy = isRecovered ? 'recover' : record && 'restore';
  const isUnused = builtBy !== undefined && (await isWalAsRestored(walDirectoryOf(paths)));
  return { ...paths, clusterId, builtBy, record, hasRun: !isUnused };
}

export async function isWalAsRestored(walDir: string): Promise<boolean> {
  const [only, ...later] = (await listNames(walDir)).filter((name) => /^[\da-f-]+\.wal$/.test(name));
  if (only === undefined || later.length > 0) return false;
  return readFileHead(join(walDir, only), RESTORED_WAL_BYTES).then(endsAsRestored, () => false);
}

export const RECORD_SUFFIX = '.restore.json';

/** Includes the records that later restores have moved aside, and skips unreadable ones. Returns the oldest first. */
export async function readRecords(dataDir: string): Promise<RestoreRecord[]> {
  const real = await resolveLinks(dataDir);
  const isRecord = (name: string): boolean => name.startsWith(`${basename(real)}.`) && name.includes(RECORD_SUFFIX);
  const records: RestoreRecord[] = [];
  for (const directory of [dirname(real), real]) {
    for (const name of (await listNames(directory)).filter(isRecord)) {
      const record = await readRecord(join(directory, name)).catch(() => undefined);
      if (record !== undefined) records.push(record);
    }
  }
  return records.toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time));
}

async function readRecord(path: string): Promise<RestoreRecord> {
  return decodeRestoreRecord(await readFileHead(path, RESTORE_RECORD_MAX_BYTES));
}

/**
 * A restore resolves symlinks, and writes the record inside the data directory if the parent directory is read-only.
 * Operators and plans know only the name of the data directory.
 * @param path `NAME.restore.json` next to the data directory
 * @returns the path of the record, or `path` if there is no record
 */
export async function findRecordFile(path: string): Promise<string> {
  if (!path.endsWith(RECORD_SUFFIX)) return path;
  const named = path.slice(0, -RECORD_SUFFIX.length);
  const real = await realpath(named).catch(() => named);
  for (const each of [path, `${real}${RECORD_SUFFIX}`, join(real, `${basename(real)}${RECORD_SUFFIX}`)])
    if ((await stat(each).catch(() => undefined)) !== undefined) return each;
  return path;
}
