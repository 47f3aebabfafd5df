/**
 * Builds the database of a restored cluster without etcdutl. Usually the bytes are copied and a few buckets are
 * replaced. The database is rewritten if records are excluded.
 */
import { dirname } from 'node:path';
import { openBolt } from '../../../boltdb/bolt.ts';
import type { RandomAccess } from '../../../boltdb/random-access.ts';
import { editBuckets } from '../../../boltdb/write/edit.ts';
import { createBoltWriter } from '../../../boltdb/write/writer.ts';
import { readNearestFreeBytes } from '../../../disk/free-space.ts';
import { refused, WardenError } from '../../../errors.ts';
import { displayKey } from '../../../inspect/display/text.ts';
import { inspectScratch } from '../../../inspect/scratch.ts';
import { keyOf } from '../../../mvcc/key-value.ts';
import { WAIT_LEASE, WAIT_LEASE_TTL } from '../../../mvcc/patroni.ts';
import { copyBucket } from '../../../mvcc/records.ts';
import { writeLeases } from '../../../mvcc/leases.ts';
import type { Scratch, ScratchFile } from '../../../mvcc/scratch.ts';
import { release } from '../../../store/release-buffer.ts';
import { command } from '../../../util/quote.ts';
import type { BuiltDatabase, Content, DatabaseRequest, RestoreContext } from '../types.ts';
import { clusterEdits, readLogOffset, requireStartable } from './cluster.ts';
import { createDatabaseFile, type DatabaseFile, HOST_ORDER } from './file.ts';
import { computeStats, type DatabaseStats, scanDatabaseFile } from './measure.ts';
import { type CopiedSource, copyWithoutScan, recordedStatsOf } from './recorded.ts';
import { type CopiedRecords, copyRecords, excludesKeys, findOrphans, select } from './records.ts';
import { bumpedRevision, mustCompact } from './revision-bump.ts';
import { type PlainFile, plainFileOf, type Verified, withVerified } from './verified.ts';

/**
 * Resolves when the database is complete, proved and synced. A failure leaves no file behind.
 * @throws WardenError the errors of the source; `bolt-damaged`, `not-etcd`, `history-broken`, `verification-failed` for a bad source;
 *   `newer-schema`, `refused`, `revision-compacted`, `revision-future`, `usage` for an impossible request; `disk-full`, `disk-failed`
 */
export async function buildDatabase(request: DatabaseRequest, context: RestoreContext): Promise<BuiltDatabase> {
  const file = await createDatabaseFile(request.path, request.source.databaseBytes);
  try {
    const built = needsRewriting(request.content) ? await rewrite(request, file, context) : await copy(request, file, context);
    context.signal.throwIfAborted();
    await file.finish();
    return built;
  } catch (error) {
    await file.discard();
    throw error;
  }
}

export function needsRewriting(content: Content): boolean {
  const { revision, defragmented } = content;
  return revision !== undefined || excludesKeys(content) || defragmented || mustCompact(content);
}

async function copy(request: DatabaseRequest, file: DatabaseFile, context: RestoreContext): Promise<BuiltDatabase> {
  const { source, content, scratchDirectory } = request;
  const { signal } = context;
  const plain = plainFileOf(file);
  const recorded = recordedStatsOf(source, content);
  if (recorded !== undefined) return replaceCluster(request, file, await copyWithoutScan(source, plain, signal), recorded, context);
  return withVerified({ source, file: plain, scratchDirectory }, context, async ({ read, db, scanned }) => {
    const { head, kubernetes } = scanned;
    const stats = await computeStats(scanned, bumpedRevision(head.revision, content, kubernetes), signal);
    return replaceCluster(request, file, { read, db, head }, stats, context);
  });
}

/** Turns the copy into the database of the new cluster. */
async function replaceCluster(
  request: DatabaseRequest,
  file: DatabaseFile,
  { read, db, head }: CopiedSource,
  stats: DatabaseStats,
  { signal, progress }: RestoreContext,
): Promise<BuiltDatabase> {
  const { cluster, minor } = request;
  const order = db.meta.order.name;
  if (order !== HOST_ORDER)
    throw refused(
      `the snapshot was written on a ${order} host, but this host is ${HOST_ORDER}`,
      '`restore --defragmented` rewrites the database in the byte order of this host',
    );
  await requireStartable(db, head, request, signal);
  progress({ step: 'build', message: `writing the members into ${request.path}` });
  const bumped = stats.revision > head.revision ? stats.revision : undefined;
  const logOffset = await readLogOffset(db, { ...head, bumped }, request, signal);
  const edits = await clusterEdits(db, { cluster, minor, compacted: bumped, logOffset }, signal);
  const { bytes } = await editBuckets(file.access(read.databaseBytes), edits, file, signal);
  await file.truncate(bytes);
  return {
    ...stats,
    source: read,
    bytes,
    raisedFrom: bumped === undefined ? undefined : head.revision,
    logOffset,
    droppedAlarms: head.alarms.length,
    orphanedLeases: 0,
    builder: 'native',
  };
}

// Writes a new database, for a restore that excludes records or removes free pages. The source is first written to a
// temporary file and proved there. Then its records are copied in order.

export async function rewrite(request: DatabaseRequest, file: DatabaseFile, context: RestoreContext): Promise<BuiltDatabase> {
  const { source, scratchDirectory } = request;
  const plain = await createSourceCopy(request);
  try {
    return await withVerified({ source, file: plain, scratchDirectory }, context, async (verified) => {
      const db = await openBolt(readAhead({ size: verified.read.databaseBytes, read: plain.read }), context.signal);
      return build(request, { ...verified, db }, { file, read: plain.read }, context);
    });
  } finally {
    await plain.close();
  }
}

/** The copy goes to the disk that has more room for it: that of the scratch directory, or that of the new database. */
async function createSourceCopy({ source, scratchDirectory, path }: DatabaseRequest): Promise<PlainScratch> {
  const scratch = inspectScratch(scratchDirectory, source);
  const roomBeside = ((await readNearestFreeBytes(dirname(path))) ?? 0) - source.databaseBytes;
  const scratchRoom = await readRoom(scratch).catch(() => -Infinity);
  if (scratchRoom >= roomBeside) return createPlainScratch(scratch);
  const file = await createDatabaseFile(`${path}.source`, source.databaseBytes, { isScratch: true });
  return { ...plainFileOf(file), read: (offset, length) => file.access(Infinity).read(offset, length), close: () => file.discard() };
}

async function readRoom(scratch: Scratch): Promise<number> {
  const file = await scratch.create();
  try {
    return (await file.readFreeBytes?.()) ?? 0;
  } finally {
    await file.close();
  }
}

/** The number of blocks that may wait for the disk while the next blocks are decoded and scanned. */
const WRITES_AHEAD = 3;

type Read = (offset: number, length: number) => Promise<Buffer>;

async function build(
  request: DatabaseRequest,
  verified: Verified,
  { file, read }: { readonly file: DatabaseFile; readonly read: Read },
  context: RestoreContext,
): Promise<BuiltDatabase> {
  const { path, cluster, content, minor, scratchDirectory } = request;
  const { signal, progress } = context;
  const { db, scanned } = verified;
  const { head } = scanned;
  await requireStartable(db, head, request, signal);
  const selection = await select(content, verified, signal);
  const orphans = content.revision === undefined ? undefined : await findOrphans(verified, selection, signal);

  const writer = createBoltWriter(file, { pageSize: db.meta.pageSize, order: HOST_ORDER, signal });
  let bytes: number;
  let bumped: bigint | undefined;
  let logOffset: bigint;
  let copied: CopiedRecords;
  try {
    const onRecords = (count: number): void => {
      const bytes = Math.round((db.length * count) / Math.max(1, scanned.recordCount));
      progress({ step: 'build', message: `writing ${path}`, bytes, totalBytes: db.length });
    };
    copied = await copyRecords(verified, selection, writer, { read, signal, onRecords });
    const hasMatch = copied.count + copied.omittedLeaderKeys.size > 0;
    if (!hasMatch && selection.only.length > 0) throw noKeysLeftError(selection.only);
    bumped = bumpedRevision(selection.revision, content, copied.kubernetes);
    // Without history, the restored revision is the oldest one that clients can read.
    const compacted = bumped ?? (selection.live ? selection.revision : undefined);
    logOffset = await readLogOffset(db, { ...head, bumped }, request, signal);
    const edits = await clusterEdits(db, { cluster, minor, compacted, logOffset }, signal);
    for (const { name, entries } of edits) await writer.smallBucket(name, entries);
    const done = new Set(['key', ...edits.map(({ name }) => name)]);
    const addedLeases = new Map(Array.from(orphans?.leases ?? [], (id) => [id, 0n]));
    if (selection.markers.length > 0) addedLeases.set(WAIT_LEASE, WAIT_LEASE_TTL);
    if (addedLeases.size > 0) {
      await writeLeases(writer, db, addedLeases, signal);
      done.add('lease');
    }
    for (const name of await db.bucketKeys(signal)) if (!done.has(name.toString())) await copyBucket(writer, db, name, signal);
    bytes = await writer.finish();
  } catch (error) {
    await writer.settle();
    throw error;
  }

  let stats: DatabaseStats;
  if (selection.everything) {
    if (copied.hash !== (await scanned.hashKv(-1n, signal)))
      throw new WardenError('changed-meanwhile', 'the records in the new database differ from those that were verified', {
        hint: `the disk of ${scratchDirectory} returned different data than was written to it: check the kernel log, and do not trust this disk`,
      });
    stats = await computeStats(scanned, bumped, signal);
  } else if (selection.live) {
    // Every copied record is the last change of its key, so the sum over all of them is HashKV (mvcc/hash-kv.ts).
    const revision = bumped ?? selection.revision;
    stats = { revision, compactRevision: revision, hash: copied.hash, keyCount: copied.count, kubernetes: copied.kubernetes };
  } else {
    const onBytes = (done: number): void => progress({ step: 'measure', message: `re-reading ${path}`, bytes: done, totalBytes: bytes });
    stats = await scanDatabaseFile(file.access(bytes), { scratchDirectory, encrypted: request.source.encrypted, signal, onBytes });
  }
  return {
    ...stats,
    source: verified.read,
    bytes,
    raisedFrom: bumped === undefined ? undefined : selection.revision,
    logOffset,
    droppedAlarms: head.alarms.length,
    orphanedLeases: orphans?.keys ?? 0,
    leftOutKeys: copied.leftOutKeys,
    omittedLeaderKeys: copied.omittedLeaderKeys,
    waitingKeys: selection.markers.map(({ value }) => keyOf(value)),
    unmatched: copied.unmatched,
    builder: 'native',
  };
}

function noKeysLeftError(only: readonly Buffer[]): WardenError {
  const names = only.map(displayKey);
  const [bare] = names.filter((name) => !name.startsWith('/'));
  return refused(
    `no key is left to restore: none starts with ${names.join(' or ')}`,
    bare === undefined
      ? '`etcd-warden keys latest` lists the keys of a backup'
      : `most keys start with a slash: try ${command('--only', `/${bare}`)}, or list them with \`etcd-warden keys latest\``,
  );
}

export interface PlainScratch extends PlainFile {
  readonly read: Read;
  close(): Promise<void>;
}

/** A scratch file for the plain bytes of a database. */
export async function createPlainScratch(scratch: Scratch): Promise<PlainScratch> {
  let file: ScratchFile = await scratch.create();
  const read: Read = (offset, length) => file.read(offset, length);
  return {
    ahead: WRITES_AHEAD,
    write: (_offset, bytes) => file.append(bytes),
    async clear() {
      await file.close();
      file = await scratch.create();
    },
    read,
    access: (size) => readAhead({ size, read }),
    close: () => file.close(),
  };
}

/** Most record leaves are adjacent, and reading a megabyte costs as much as reading a few pages. */
const SEQUENTIAL_BYTES = 2 ** 20;
/** The read size after a seek: one page, and usually its overflow pages. */
const SEEK_BYTES = 2 ** 15;

/** Adds read-ahead for reading a database in tree order. A buffer is valid only until the next read. */
export function readAhead(inner: RandomAccess): RandomAccess {
  let from = 0;
  let held: Buffer = Buffer.alloc(0);
  return {
    size: inner.size,
    async read(offset, length, signal) {
      const at = offset - from;
      if (at >= 0 && at + length <= held.length) return held.subarray(at, at + length);
      signal?.throwIfAborted();
      const sequential = at >= 0 && at <= held.length + SEEK_BYTES;
      const wanted = Math.max(length, sequential ? SEQUENTIAL_BYTES : SEEK_BYTES);
      release(held); // a buffer is valid only until the next read
      held = Buffer.alloc(0); // the read may fail, and a buffer cannot be released twice
      held = await inner.read(offset, Math.max(length, Math.min(wanted, inner.size - offset)));
      from = offset;
      return held.subarray(0, length);
    },
  };
}
