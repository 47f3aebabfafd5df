/** Reads a finished database and computes the stats that a started member reports. */
import { randomInt } from 'node:crypto';
import { dirname } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { readBlocks } from '../../../archive/file-access.ts';
import { createSweeper } from '../../../archive/free-memory.ts';
import { openBolt } from '../../../boltdb/bolt.ts';
import type { RandomAccess } from '../../../boltdb/random-access.ts';
import { editBuckets } from '../../../boltdb/write/edit.ts';
import { inspectScratch } from '../../../inspect/scratch.ts';
import type { IntegrityScanResult } from '../../../mvcc/integrity-scan/types.ts';
import { release } from '../../../store/release-buffer.ts';
import type { BuiltDatabase, NewCluster, RestoreContext } from '../types.ts';
import { readBucketEntries, membershipEdits, type SmallBucket } from './cluster.ts';
import { openDatabaseFile, type DatabaseFile } from './file.ts';

export type DatabaseStats = Pick<BuiltDatabase, 'revision' | 'compactRevision' | 'hash' | 'keyCount' | 'kubernetes'>;

/**
 * Measures a database that etcdutl built, and repairs it: etcdctl 3.4 leaves the members of the old cluster in it, and
 * every release leaves alarms and an unfinished downgrade.
 */
export async function measureDatabase(
  path: string,
  cluster: NewCluster,
  { signal, progress }: RestoreContext,
  onCleared?: (warning: string) => void,
): Promise<DatabaseStats & Pick<BuiltDatabase, 'bytes'>> {
  const file = await openDatabaseFile(path);
  try {
    const bytes = await correctBuckets(file, cluster, signal);
    const stats = await scanDatabaseFile(file.access(bytes), {
      scratchDirectory: dirname(path),
      // Whether the backup was encrypted is unknown here.
      encrypted: true,
      onCleared,
      signal,
      onBytes: (done) => progress({ step: 'measure', message: `re-reading ${path}`, bytes: done, totalBytes: bytes }),
    });
    await file.finish();
    return { ...stats, bytes };
  } catch (error) {
    await file.discard();
    throw error;
  }
}

async function correctBuckets(file: DatabaseFile & { readonly size: number }, cluster: NewCluster, signal: AbortSignal): Promise<number> {
  const access = file.access(file.size);
  const db = await openBolt(access, signal);
  const edits: SmallBucket[] = [];
  for (const edit of await membershipEdits(db, cluster, signal))
    if (!isDeepStrictEqual(await readBucketEntries(db, edit.name, signal), edit.entries)) edits.push(edit);
  if (edits.length === 0) return db.length;
  const { bytes } = await editBuckets(access, edits, file, signal);
  // bbolt preallocates space after the last page. It may stay, but a file that is too short cannot be opened.
  if (bytes > file.size) await file.truncate(bytes);
  return bytes;
}

export interface DatabaseScanOptions {
  readonly scratchDirectory: string;
  readonly encrypted: boolean;
  readonly signal: AbortSignal;
  readonly onCleared?: ((warning: string) => void) | undefined;
  readonly onBytes?: (done: number) => void;
}

/**
 * Scans a database in file order.
 * @param file must return a new buffer for each read
 */
export async function scanDatabaseFile(file: RandomAccess, options: DatabaseScanOptions): Promise<DatabaseStats> {
  const { scratchDirectory, encrypted, signal, onBytes, onCleared } = options;
  const { createIntegrityScan } = await import('../../../mvcc/integrity-scan/integrity-scan.ts');
  const scan = await createIntegrityScan({ scratch: inspectScratch(scratchDirectory, { encrypted }), seed: randomInt(2 ** 32), onCleared });
  try {
    const sweep = createSweeper();
    let done = 0;
    for await (const block of readBlocks(file, signal)) {
      scan.write(block);
      done += block.length;
      sweep(block.length);
      release(block);
      onBytes?.(done);
    }
    return await computeStats(await scan.finish(file, signal), undefined, signal);
  } finally {
    await scan.close();
  }
}

/** @param bumped the revision that the scanned database is bumped to; undefined if it keeps its revision */
export async function computeStats(scanned: IntegrityScanResult, bumped: bigint | undefined, signal: AbortSignal): Promise<DatabaseStats> {
  const { head, keyCount, kubernetes } = scanned;
  const compactRevision = bumped ?? (head.compactRevision > 0n ? head.compactRevision : -1n);
  const hash = await scanned.hashKv(compactRevision, signal);
  return { revision: bumped ?? head.revision, compactRevision, hash, keyCount, kubernetes };
}
