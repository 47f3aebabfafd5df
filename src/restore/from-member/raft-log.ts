/**
 * Reads the raft log in a member's data directory: which entries it still has, and up to which index the member knew
 * them to be committed. As in etcd, a later entry replaces the entries with the same or a higher index.
 */
import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { openFile, withFile } from '../../archive/file-access.ts';
import { ENTRY, type Flaw, HARD_STATE, METADATA, numbersIn, readLogFile, SNAPSHOT } from '../../data-dir/wal.ts';
import { asError } from '../../errors.ts';
import { ignoreErrno } from '../../util/errno.ts';
import { readAhead } from '../build/database/build.ts';

export interface EntryLocation {
  readonly term: number;
  readonly path: string;
  readonly at: number;
  readonly bytes: number;
}

export interface LogPoint {
  readonly index: number;
  readonly term: number;
}

export interface RaftLog {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  /** The member has everything up to this index, either in its database or as a log entry. */
  readonly last: LogPoint;
  /** The highest index that the member knew to be committed. etcd does not fsync every update of this index. */
  readonly commit: number;
  /** The newest snapshot that the member received or wrote. The member's database has at least this index. */
  readonly snapshot: LogPoint;
  /** A restore wrote the start of the log, so the data before its first entry is only in the database. */
  readonly isRestored: boolean;
  /** The index of the first element of `entries`. */
  readonly first: number;
  readonly entries: readonly EntryLocation[];
  /** The term of the entry before the first one, if the log still has that entry. */
  readonly termBefore: number | undefined;
  /** Where the last record ends. */
  readonly end: Pick<EntryLocation, 'path' | 'at'>;
  /** Why the log ends early. */
  readonly flaw: Flaw | undefined;
}

const FILE_NAME = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/;

/**
 * @param applied only the entries after this index are returned
 * @returns an error message if there is no readable log
 */
export async function readRaftLog(directory: string, applied: number, signal: AbortSignal): Promise<RaftLog | string> {
  const names = await readdir(directory).catch(ignoreErrno('ENOENT', 'ENOTDIR')).catch(asError);
  if (names instanceof Error) return `the write-ahead log cannot be read: ${names.message}`;
  const files = logFiles(names ?? []);
  if (files.length === 0) return `${directory} has no write-ahead log`;
  const containingFile = files.findLastIndex(({ index }) => index <= applied);
  const start = Math.max(0, containingFile);
  const log = new RaftLogBuilder(applied);
  let before: number | undefined;
  let end: RaftLog['end'] | undefined;
  for (const [position, { name, sequence }] of files.entries()) {
    if (position < start) continue;
    if (position > start && sequence !== files[position - 1]!.sequence + 1) {
      log.flaw = { kind: 'damaged', message: `the file before ${name} is missing` };
      break;
    }
    const path = join(directory, name);
    const file = await openFile(path);
    try {
      const isLast = position === files.length - 1;
      const read = await readLogFile(file, { before, isLast, signal }, (record) =>
        log.take(record.type, record.data, { path, at: record.at }),
      );
      before = read.crc;
      end = { path, at: read.end };
      if (read.flaw !== undefined) log.flaw = { ...read.flaw, message: `${read.flaw.message} of ${name}` };
    } finally {
      await file.close();
    }
    if (log.flaw !== undefined) break;
  }
  const result = log.result();
  return result === undefined || end === undefined
    ? `the write-ahead log in ${directory} cannot be read: ${log.flaw?.message ?? 'it is empty'}`
    : { ...result, end, flaw: log.flaw };
}

/** Yields the entries from index `from` to `to`, as far as the log has them. The bytes are valid until the next entry. */
export async function* readEntries(
  { first, entries }: RaftLog,
  { from = first, to = Infinity }: { readonly from?: number; readonly to?: number },
  signal: AbortSignal,
): AsyncGenerator<{ readonly index: number; readonly bytes: Buffer }> {
  const locationAt = (index: number): EntryLocation | undefined => (index <= to ? entries[index - first] : undefined);
  for (let index = Math.max(from, first); locationAt(index) !== undefined;) {
    const { path } = locationAt(index)!;
    const file = await openFile(path);
    try {
      const ahead = readAhead(file);
      for (let entry = locationAt(index); entry?.path === path; entry = locationAt((index += 1)))
        yield { index, bytes: await ahead.read(entry.at, entry.bytes, signal) };
    } finally {
      await file.close();
    }
  }
}

interface LogFile {
  readonly name: string;
  readonly sequence: number;
  /** The index of the first entry that the file can hold. */
  readonly index: number;
}

export function logFiles(names: readonly string[]): LogFile[] {
  return names.toSorted().flatMap((name) => {
    const [, sequence, index] = FILE_NAME.exec(name) ?? [];
    return sequence === undefined || index === undefined
      ? []
      : [{ name, sequence: Number.parseInt(sequence, 16), index: Number.parseInt(index, 16) }];
  });
}

class RaftLogBuilder {
  flaw: Flaw | undefined;
  readonly #applied: number;
  readonly #entries: EntryLocation[] = [];
  #first: number;
  #ids: Pick<RaftLog, 'clusterId' | 'memberId'> | undefined;
  #commit = 0;
  #isRestored = false;
  #snapshot: LogPoint = { index: 0, term: 0 };
  #last: LogPoint = { index: 0, term: 0 };
  #termBefore: number | undefined;

  constructor(applied: number) {
    this.#applied = applied;
    this.#first = applied + 1;
  }

  take(type: number, data: Buffer, location: Pick<EntryLocation, 'path' | 'at'>): void {
    if (this.flaw !== undefined) return;
    const fields = numbersIn(data);
    const number = (field: number): number => Number(fields?.get(field) ?? 0n);
    if (fields === undefined) this.flaw = { kind: 'damaged', message: `a record of type ${type} cannot be read` };
    else if (type === METADATA) this.#ids = { memberId: fields.get(1) ?? 0n, clusterId: fields.get(2) ?? 0n };
    else if (type === HARD_STATE) this.#commit = number(3);
    else if (type === SNAPSHOT) this.#takeSnapshot({ index: number(1), term: number(2) });
    else if (type === ENTRY) this.#append({ index: number(3), term: number(2) }, { ...location, term: number(2), bytes: data.length });
  }

  result(): Omit<RaftLog, 'end' | 'flaw'> | undefined {
    return (
      this.#ids && {
        ...this.#ids,
        last: this.#last,
        commit: this.#commit,
        snapshot: this.#snapshot,
        isRestored: this.#isRestored,
        first: this.#first,
        entries: this.#entries,
        termBefore: this.#termBefore,
      }
    );
  }

  #takeSnapshot(point: LogPoint): void {
    // A running cluster has elected a leader, so its snapshots have a higher term.
    if (point.term === 1) this.#isRestored = true;
    if (point.index === this.#applied) this.#termBefore = point.term;
    if (point.index > this.#snapshot.index) this.#snapshot = point;
    // The leader sent this snapshot because the member was too far behind. The log continues after it.
    if (point.index > this.#last.index) {
      this.#last = point;
      this.#entries.length = 0;
    }
  }

  #append(point: LogPoint, entry: EntryLocation): void {
    const { index } = point;
    if (index === this.#applied) this.#termBefore = entry.term;
    if (index <= this.#applied || index < this.#first) this.#entries.length = 0;
    if (index > this.#applied) {
      if (this.#entries.length === 0) this.#first = index;
      if (index > this.#first + this.#entries.length) {
        this.flaw = { kind: 'damaged', message: `the entries before ${index} are missing` };
        return;
      }
      this.#entries.length = index - this.#first;
      this.#entries.push(entry);
    }
    this.#last = point;
  }
}

// Looks for signs that a raft log once went on after its last readable record. etcd preallocates the file that it
// writes to, so only zeros follow the real end.

const CHUNK_BYTES = 2 ** 20;

/** A crash can leave the same signs, so they are no proof of damage. */
export function findLostLogEnd({ end }: RaftLog, signal: AbortSignal): Promise<string | undefined> {
  const name = basename(end.path);
  return withFile(end.path, async (file) => {
    if (end.at >= file.size) return `the raft log seems to be cut off at byte ${file.size} of ${name}`;
    const zeros = Buffer.alloc(CHUNK_BYTES);
    for (let at = end.at; at < file.size; at += CHUNK_BYTES) {
      const chunk = await file.read(at, Math.min(CHUNK_BYTES, file.size - at), signal);
      const isEmpty = chunk.equals(zeros.subarray(0, chunk.length));
      if (!isEmpty) return `the raft log has unreadable records after byte ${end.at} of ${name}`;
    }
    return undefined;
  });
}
