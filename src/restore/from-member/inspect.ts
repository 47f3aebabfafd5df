/**
 * Inspects the data directory of a member: which cluster it belongs to, how recent its data is, and whether its Raft
 * log continues its database. This module only reads, so etcd may use the directory concurrently.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { refuseUntrustedDataLinks } from '../../data-dir/paths.ts';
import { findMemberDirectory } from '../../data-dir/moved-away.ts';
import { setTimeout as delay } from 'node:timers/promises';
import { openFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { asError, usageError, WardenError } from '../../errors.ts';
import { findNearbyDataDirs, walDirectoryOf } from '../../data-dir/data-dir.ts';
import { hex } from '../../etcd/ids.ts';
import type { Head } from '../../mvcc/head.ts';
import { type SnapshotSummary, summarizeSnapshot } from '../build/snapshot-source.ts';
import { type LogPoint, type RaftLog, readRaftLog } from './raft-log.ts';
import { diskError } from '../../archive/disk-errors.ts';
import { maximum } from '../../util/values.ts';
import { isDenied } from '../../util/permission.ts';

export interface DataDirectory {
  readonly path: string;
  /** The path of the member's newest database. Undefined if the log is applied to a backup instead. */
  readonly database: string | undefined;
  readonly databaseBytes: number;
  readonly summary: SnapshotSummary;
  /** The last log entry that is applied to the database. */
  readonly applied: LogPoint;
  /** Undefined if the log is unreadable or does not continue the database. The last element of `warnings` then gives the reason. */
  readonly log: RaftLog | undefined;
  /** Sentences that describe what is missing or damaged. */
  readonly warnings: readonly string[];
  /** When etcd last wrote to the directory. */
  readonly writtenMs: number;
}

/** The database shows no damage, but its raft log does not continue it. Another base may do. */
export class UnusableDatabase extends WardenError {}

/** A running etcd can write to the pages that are being read. */
const MAX_READ_ATTEMPTS = 5;
const RETRY_DELAY_MS = 100;

/** Entries 1 and 2 of every log add the first member and make it the leader. */
const FIRST_DATA_INDEX = 3;

/**
 * @param walDir the `--wal-dir` directory, if etcd used one
 * @throws WardenError `usage` if the path is not a data directory; `bolt-damaged` and others if its database cannot be
 *   read
 */
export async function inspectMemberData(
  path: string,
  walDir: string | undefined,
  signal: AbortSignal,
): Promise<DataDirectory & { readonly database: string }> {
  await refuseUntrustedDataLinks({ dataDir: path, walDir });
  const snap = join(findMemberDirectory(path), 'snap');
  const wal = walDirectoryIn({ path, walDir });
  const own = join(snap, 'db');
  if (!(await isFile(own)))
    throw (await listWalFiles(wal)).length > 0 ? new WardenError('not-bolt', `${own} is missing`) : await diagnoseMissingDatabase(path);
  const first = await readDatabase(own, signal);
  let found = { database: own, ...first, log: await readRaftLog(wal, first.applied, signal) };
  const warnings: string[] = [];
  if (typeof found.log !== 'string' && found.log.snapshot.index > found.applied) {
    // The leader sent a snapshot, and etcd was killed before it moved the snapshot into place.
    const received = join(snap, `${found.log.snapshot.index.toString(16).padStart(16, '0')}.snap.db`);
    if (await isFile(received)) {
      const newer = await readDatabase(received, signal);
      found = { database: received, ...newer, log: await readRaftLog(wal, newer.applied, signal) };
    } else warnings.push(`the snapshot that the leader sent is missing: ${received}`);
  }
  const { database, summary, applied, databaseBytes } = found;
  const evaluated = evaluateLog(found.log, applied);
  return {
    path,
    database,
    databaseBytes,
    summary,
    applied: { index: applied, term: termOf(summary.head, evaluated.log) },
    log: evaluated.log,
    warnings: [...warnings, ...evaluated.warnings],
    writtenMs: await readNewestMtimeMs([database, ...(await listWalFiles(wal))]),
  };
}

/** Inspects only the raft log. If a member's database is damaged, its log can still be applied to a backup of the same cluster. */
export async function inspectRaftLog(
  path: string,
  walDir: string | undefined,
  { summary, databaseBytes }: Pick<DataDirectory, 'summary' | 'databaseBytes'>,
  signal: AbortSignal,
): Promise<DataDirectory> {
  const wal = walDirectoryIn({ path, walDir });
  const applied = appliedIn(summary.head);
  const { log, warnings } = evaluateLog(await readRaftLog(wal, applied, signal), applied);
  return {
    path,
    database: undefined,
    databaseBytes,
    summary,
    applied: { index: applied, term: termOf(summary.head, log) },
    log,
    warnings,
    writtenMs: await readNewestMtimeMs(await listWalFiles(wal)),
  };
}

export function walDirectoryIn({ path, walDir }: { readonly path: string; readonly walDir: string | undefined }): string {
  return walDirectoryOf({ dataDir: path, walDir });
}

function evaluateLog(log: RaftLog | string, applied: number): Pick<DataDirectory, 'log' | 'warnings'> {
  if (typeof log === 'string') return { log: undefined, warnings: [`${log}, so the member's latest writes are missing`] };
  if (log.entries.length > 0 && log.first !== applied + 1) {
    const warning = `the database ends at raft log entry ${applied}, but the log starts at entry ${log.first}: the changes in between are lost`;
    return { log: undefined, warnings: [warning] };
  }
  const damaged = `the raft log is damaged and only usable up to entry ${log.last.index}: ${log.flaw?.message}`;
  return { log, warnings: log.flaw?.kind === 'damaged' ? [damaged] : [] };
}

/** Returns the position at which the member's data ends: the last entry in its log, or else the last entry applied to its database. */
export function lastPoint({ log, applied }: Pick<DataDirectory, 'log' | 'applied'>): LogPoint {
  return log === undefined || log.last.index < applied.index ? applied : log.last;
}

interface DatabaseInfo {
  readonly summary: SnapshotSummary;
  readonly applied: number;
  readonly databaseBytes: number;
}

async function readDatabase(path: string, signal: AbortSignal): Promise<DatabaseInfo> {
  for (let attempt = 1; ; attempt += 1) {
    const file = await openFile(path);
    try {
      const summary = await summarizeSnapshot(file, signal);
      return { summary, applied: appliedIn(summary.head), databaseBytes: (await openBolt(file, signal)).length };
    } catch (error) {
      signal.throwIfAborted();
      if (attempt === MAX_READ_ATTEMPTS) throw asError(error);
    } finally {
      await file.close();
    }
    await delay(RETRY_DELAY_MS, undefined, { signal });
  }
}

/** Whether the database has applied entries that the log has lost. */
export function endsBefore({ last }: Pick<RaftLog, 'last'>, { consistentIndex }: Pick<Head, 'consistentIndex'>): boolean {
  return consistentIndex !== undefined && BigInt(last.index) < consistentIndex;
}

export function appliedIn({ consistentIndex }: Pick<Head, 'consistentIndex'>): number {
  return Math.max(Number(consistentIndex ?? 0n), FIRST_DATA_INDEX - 1);
}

/** etcd 3.4 does not store the term in the database. */
function termOf({ term }: Head, log: RaftLog | undefined): number {
  return log?.termBefore ?? (term === undefined ? (log?.entries[0]?.term ?? 1) : Number(term));
}

async function diagnoseMissingDatabase(path: string): Promise<WardenError> {
  const names = await readdir(path).catch((error: NodeJS.ErrnoException) => error);
  if (names instanceof Error)
    return names.code === 'ENOENT'
      ? new WardenError('nothing-found', `directory ${path} does not exist`, {
          hint: 'specify the data directory of a member, such as /var/lib/etcd',
        })
      : new WardenError('disk-failed', `cannot read ${path}: ${names.message}`, { hint: 'run this command as root or as the etcd user' });
  const nearby = await findNearbyDataDirs(path);
  return usageError(
    `${path} is not an etcd data directory: it has no member/snap/db`,
    nearby.length === 0 ? "specify the directory from etcd's --data-dir flag" : `did you mean ${nearby.join(' or ')}?`,
  );
}

async function listWalFiles(directory: string): Promise<string[]> {
  return (await readdir(directory).catch(() => [])).filter((name) => name.endsWith('.wal')).map((name) => join(directory, name));
}

async function readNewestMtimeMs(paths: readonly string[]): Promise<number> {
  const stats = await Promise.all(paths.map((path) => stat(path).catch(() => undefined)));
  return maximum(stats.map((each) => each?.mtimeMs ?? 0));
}

/** @throws WardenError `disk-failed` if this user may not look for the file */
async function isFile(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isFile();
  } catch (error) {
    if (isDenied(error)) throw await diskError(error, 'read', path, 0);
    return false;
  }
}

export function ownerText({ clusterId, memberId }: Pick<RaftLog, 'clusterId' | 'memberId'>): string {
  return `member ${hex(memberId)} of cluster ${hex(clusterId)}`;
}
