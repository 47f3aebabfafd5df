/** Reads a source once, writes its bytes to a file, and scans them in passing as thoroughly as `verify --level proved`. */
import { createHash, randomInt } from 'node:crypto';
import { readBlocks } from '../../../archive/file-access.ts';
import { createSweeper } from '../../../archive/free-memory.ts';
import { createHashThread } from '../../../archive/hash-thread.ts';
import { type Bolt, openBolt } from '../../../boltdb/bolt.ts';
import type { RandomAccess } from '../../../boltdb/random-access.ts';
import { WardenError } from '../../../errors.ts';
import { isComparable } from '../../../format/proof.ts';
import { inspectScratch } from '../../../inspect/scratch.ts';
import { hashKv } from '../../../mvcc/hash-kv.ts';
import type { Head } from '../../../mvcc/head.ts';
import type { IntegrityScan, IntegrityScanResult } from '../../../mvcc/integrity-scan/types.ts';
import { openRecords } from '../../../mvcc/records.ts';
import type { Scratch } from '../../../mvcc/scratch.ts';
import { release } from '../../../store/release-buffer.ts';
import type { DatabaseRead, DatabaseSink, InPlaceDatabase, RestoreContext, RestoreSource } from '../types.ts';
import type { DatabaseFile } from './file.ts';

export interface PlainFile {
  readonly ahead?: number;
  /** `write` accepts any offset, and `access` returns a new buffer for each read. */
  readonly anyOrder?: boolean;
  write(offset: number, bytes: Buffer): Promise<void>;
  clear(): Promise<void>;
  access(size: number): RandomAccess;
}

/**
 * The number of blocks (8 MiB in total) that may wait for the disk while the next blocks are decoded and scanned. A
 * disk occasionally takes ten times as long for a block. With 3 blocks ahead, both CPUs were idle a third of the time,
 * and with 8 a tenth.
 */
const WRITES_AHEAD = 8;

export function plainFileOf(file: DatabaseFile): PlainFile {
  return {
    ahead: WRITES_AHEAD,
    anyOrder: true,
    write: (offset, bytes) => file.write(offset, bytes),
    clear: () => file.truncate(0),
    access: (size) => file.access(size),
  };
}

interface SinkListener {
  /** Called while the block is being written. */
  onBlock(block: Buffer): void;
  onRestart(): Promise<void>;
}

export function sinkOf(file: PlainFile, listener?: SinkListener): DatabaseSink {
  let at = 0;
  return {
    ahead: file.ahead,
    write(block) {
      const writing = file.write(at, block);
      at += block.length;
      listener?.onBlock(block);
      return writing;
    },
    async restart() {
      await listener?.onRestart();
      at = 0;
      await file.clear();
    },
  };
}

export interface Verified {
  readonly read: DatabaseRead;
  readonly db: Bolt;
  readonly scanned: IntegrityScanResult;
  readonly scratch: Scratch;
}

/**
 * The source checks length and SHA-256. This function checks pages, records and history, and compares HashKV with the
 * hash that the members reported.
 * @param use may use the verified database only until it resolves
 * @throws WardenError the errors of the source and of the integrity scan; `verification-failed` if the content does not
 *   match what was recorded
 */
export async function withVerified<Result>(
  { source, file, scratchDirectory }: { readonly source: RestoreSource; readonly file: PlainFile; readonly scratchDirectory: string },
  context: RestoreContext,
  use: (verified: Verified) => Promise<Result>,
): Promise<Result> {
  const { signal, progress } = context;
  const scratch = inspectScratch(scratchDirectory, { encrypted: source.encrypted });
  const repairs: string[] = [];
  const onCleared = (warning: string): void => void repairs.push(warning);
  const { createIntegrityScan } = await import('../../../mvcc/integrity-scan/integrity-scan.ts');
  const startScan = (): Promise<IntegrityScan> =>
    createIntegrityScan({ scratch, seed: randomInt(2 ** 32), freeMemory: () => sweep(Infinity), onCleared });
  const sweep = createSweeper();
  let scan = await startScan();
  try {
    const onBlock = (block: Buffer): void => scan.write(block);
    async function onRestart(): Promise<void> {
      await scan.close();
      scan = await startScan();
    }
    const build = file.anyOrder === true ? source.buildInto : undefined;
    const sink = sinkOf(file, { onBlock, onRestart });
    const read = build === undefined ? await source.readInto(sink, signal) : await buildAndRead(build, file, onBlock, signal);
    progress({ step: 'check', message: `proving ${source.name}` });
    const scanned = await scan.finish(file.access(read.databaseBytes), signal);
    // Use a separate accessor, because a read invalidates the previous buffer of the same accessor.
    const verified = { read: withRepairs(read, repairs), db: await openBolt(file.access(read.databaseBytes), signal), scanned, scratch };
    compareWithManifest(source, scanned.head, scanned.keyCount);
    await compareWithMembers(source, verified, signal);
    return await use(verified);
  } finally {
    await scan.close();
  }
}

/** A copy keeps the layout of a repaired page, which a new backup does not accept. */
export function withRepairs(read: DatabaseRead, repairs: readonly string[]): DatabaseRead {
  if (repairs.length === 0) return read;
  return { ...read, doubts: [...(read.doubts ?? []), ...repairs, 'defragment the new cluster, or its backups may be marked as suspect'] };
}

/** The source has relied on the manifest's compact revision when it decided which hashes to compute. */
export function compareWithManifest({ name, backup }: RestoreSource, head: Head, keyCount?: number): void {
  const manifest = backup?.manifest;
  for (const [what, found, expected] of [
    ['revision', head.revision, manifest?.revision],
    ['compact revision', head.compactRevision, manifest?.compactRevision],
    ['number of keys', keyCount, manifest?.keyCount],
  ] as const)
    if (found !== undefined && expected !== undefined && String(found) !== String(expected))
      throw mismatchError(`the ${what} of ${name} is ${found}, but its manifest says ${expected}`);
}

async function compareWithMembers({ name, proof }: RestoreSource, { scanned, db, scratch }: Verified, signal: AbortSignal): Promise<void> {
  const { head } = scanned;
  if (proof === undefined) return;
  const compactRevision = BigInt(proof.compactRevision);
  if (!isComparable(proof, head) || (await scanned.hashKv(compactRevision, signal)) === proof.hash) return;
  // The integrity scan distinguishes keys by seeded digests. Recompute the hash with a different seed, in case two keys collided.
  const { revision, compactionFinished } = head;
  const options = { revision, compactRevision, compactionFinished, scratch, seed: randomInt(2 ** 32), signal };
  const hash = await hashKv(await openRecords(db, signal), options);
  if (hash !== proof.hash)
    throw mismatchError(
      `HashKV of ${name} at revision ${proof.revision} with compact revision ${proof.compactRevision} is ${hash}, but ${proof.members.join(', ')} reported ${proof.hash}`,
    );
}

function mismatchError(message: string): WardenError {
  return new WardenError('verification-failed', message, {
    hint: "restore another backup: this backup does not match its cluster's data",
  });
}

/** Starting a thread costs as much as hashing 50 MiB. */
const HASH_THREAD_MIN_BYTES = 256 * 2 ** 20;

/** @param onBlock receives the bytes in file order, and must not keep them */
async function buildAndRead(
  build: NonNullable<RestoreSource['buildInto']>,
  file: InPlaceDatabase,
  onBlock: (block: Buffer) => void,
  signal: AbortSignal,
): Promise<DatabaseRead> {
  const built = await build(file, signal);
  const { databaseBytes } = built;
  const access = file.access(databaseBytes);
  const sha256 = databaseBytes < HASH_THREAD_MIN_BYTES ? undefined : createHashThread();
  const inlineHash = createHash('sha256');
  const sweep = createSweeper();
  try {
    for await (const block of readBlocks(access, signal)) {
      onBlock(block);
      sweep(block.length);
      if (sha256 === undefined) {
        inlineHash.update(block);
        release(block);
      } else await sha256.update(block as Buffer<ArrayBuffer>);
    }
    return { ...built, databaseSha256: sha256 === undefined ? inlineHash.digest('hex') : await sha256.digest(), compared: true };
  } finally {
    await sha256?.close();
  }
}
