/** Verifies a snapshot file. Without a manifest, only its own trailer can be compared. */
import { randomInt } from 'node:crypto';
import { openBolt } from '../boltdb/bolt.ts';
import type { RandomAccess } from '../boltdb/random-access.ts';
import { asError, type ErrorCode, errorDetails, provesDamage } from '../errors.ts';
import { openSnapshotFile } from '../inspect/snapshot-file.ts';
import { inspectScratch } from '../inspect/scratch.ts';
import { readAuth } from '../mvcc/auth.ts';
import type { IntegrityScan } from '../mvcc/integrity-scan/types.ts';
import { readHead, type Head } from '../mvcc/head.ts';
import { readLeaseIds } from '../mvcc/leases.ts';
import { readStoredMembers } from '../mvcc/members.ts';
import { requireKnownSchema } from '../mvcc/schema.ts';
import { databaseOf, readSnapshot } from './read-snapshot.ts';
import type { VerifyLevel } from './reread.ts';
import { scratchDirectory } from '../config/scratch-directory.ts';
import type { JobContext } from '../context.ts';

export interface VerifiedFile {
  readonly file: string;
  readonly level: Extract<VerifyLevel, 'content'>;
  readonly outcome: 'ok' | 'failed';
  readonly reason?: string;
  readonly code?: ErrorCode;
  /** The size of the plain file. */
  readonly bytes?: number;
  readonly trailer?: boolean;
  readonly revision?: string;
  readonly compactRevision?: string;
  readonly keyCount?: number;
  readonly recordCount?: number;
  readonly contents?: FileContents;
  /** As `etcdctl endpoint hashkv --rev` shows it, if the cluster has the same compact revision. */
  readonly hash?: number;
}

export interface FileContents {
  /** Present since etcd 3.6. */
  readonly storageVersion: string | null;
  /** Names, or hex IDs of members that have not started yet. */
  readonly members: readonly string[];
  readonly leaseCount: number;
  readonly authEnabled: boolean;
  readonly users: readonly string[];
  readonly roles: readonly string[];
}

/**
 * Damage is reported in the result, not thrown.
 * @throws WardenError when the file cannot be read, for example `key-missing`
 */
export async function verifyFile(path: string, identities: readonly string[] | undefined, context: JobContext): Promise<VerifiedFile> {
  const { config, signal, progress } = context;
  const directory = scratchDirectory(config);
  const result = { file: path, level: 'content' } as const;
  try {
    const snapshot = await openSnapshotFile(path, { identities, signal, progress, scratchDirectory: directory });
    let scan: IntegrityScan | undefined;
    try {
      // A newer etcd may write data that looks damaged to this version.
      requireKnownSchema(await readHead(await openBolt(snapshot.file, signal), signal), `verifying ${snapshot.name}`);
      const { createIntegrityScan } = await import('../mvcc/integrity-scan/integrity-scan.ts');
      const scratch = inspectScratch(directory, { encrypted: snapshot.file.encrypted });
      const warnings: string[] = [];
      const onCleared = (warning: string): void => void warnings.push(warning);
      const opened = (scan = await createIntegrityScan({ scratch, seed: randomInt(2 ** 32), onCleared }));
      const plain = await readSnapshot(snapshot.file, path, (block) => opened.write(block), context);
      progress({ step: 'check', message: `checking the structure of ${path}` });
      const database = databaseOf(snapshot.file, plain);
      const scanResult = await opened.finish(database, signal);
      const { head, keyCount, recordCount } = scanResult;
      if (!plain.trailer) warnings.push('it has no trailer, so changed bytes inside values cannot be detected');
      return {
        ...result,
        outcome: 'ok',
        ...(warnings.length === 0 ? {} : { reason: warnings.join('; ') }),
        bytes: snapshot.file.size,
        trailer: plain.trailer,
        revision: String(head.revision),
        compactRevision: String(head.compactRevision),
        keyCount,
        recordCount,
        contents: await readContents(database, head, signal),
        hash: await scanResult.hashKv(head.compactRevision, signal),
      };
    } finally {
      await scan?.close();
      await snapshot.close();
    }
  } catch (thrown) {
    signal.throwIfAborted();
    const error = asError(thrown);
    const { code } = errorDetails(error);
    if (!isFileDamage(code)) throw error;
    return { ...result, outcome: 'failed', reason: error.message, code };
  }
}

async function readContents(database: RandomAccess, { storageVersion }: Head, signal: AbortSignal): Promise<FileContents> {
  const db = await openBolt(database, signal);
  const { members } = await readStoredMembers(db, signal);
  const { enabled, users, roles } = await readAuth(db, signal);
  let leaseCount = 0;
  for await (const _ of readLeaseIds(db, signal)) leaseCount += 1;
  return {
    storageVersion: storageVersion ?? null,
    members: members.map(({ id, name }) => (name === '' ? id.toString(16) : name)),
    leaseCount,
    authEnabled: enabled,
    users,
    roles,
  };
}

function isFileDamage(code: ErrorCode): boolean {
  return provesDamage(code) || code === 'snapshot-wrong-length' || code === 'snapshot-hash-mismatch';
}
