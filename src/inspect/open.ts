/** Opens the snapshot that the user names: a backup by ID, ID prefix, `latest` or time, or a snapshot file. */
import { existsSync } from 'node:fs';
import { findBackup, periodOf } from '../catalog/find.ts';
import { usageError } from '../errors.ts';
import { openCopies } from './copies.ts';
import { openSnapshotFile } from './snapshot-file.ts';
import type { OpenedSnapshot, OpenSnapshotOptions } from './types.ts';

/** Matches snapshot names from RKE2 and k3s (`etcd-snapshot-NODE-1763805600`) and from RKE (`2021-01-08T21:16:56Z_etcd`). */
const NAMED_BY_RANCHER = /-\d{10}$|_etcd$/;
/** Matches the words for the newest backup and the running cluster, and every prefix of an ID. */
const BACKUP_NAME = /^(?:latest|live|\d{1,8}|\d{8}T\d{0,9}|\d{8}T\d{9}Z(?:-\w*)?)$/;

/**
 * Whether the reference names a file rather than a backup. A file reference has a slash, a dot that is not part of a
 * time, or a name from another tool. Any other word, such as `db`, names a file if that exists and no backup can have
 * this name. So a file never takes the place of a backup.
 */
export function isFileReference(reference: string): boolean {
  if (reference.includes('/') || NAMED_BY_RANCHER.test(reference)) return true;
  if (periodOf(reference) !== undefined) return false;
  if (reference.includes('.')) return true;
  return !BACKUP_NAME.test(reference) && existsSync(reference);
}

/**
 * @throws WardenError `nothing-found`, `ambiguous` or `usage` for an invalid reference; `key-missing`, `object-missing`,
 *   `verification-failed`, `not-bolt` and errors of the store or disk for an unreadable snapshot
 */
export async function openSnapshot(reference: string, options: OpenSnapshotOptions): Promise<OpenedSnapshot> {
  if (isFileReference(reference)) return openSnapshotFile(reference, options);
  if (options.catalog === undefined)
    throw usageError(
      `${JSON.stringify(reference)} is not a file, and no store was specified`,
      'pass a file path, such as ./snapshot.db, or name a store with --from',
    );
  return openCopies(findBackup(options.catalog, reference), options);
}
