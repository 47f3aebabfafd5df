/** Opens the snapshot that the user names: a backup by ID, ID prefix, `latest` or time, or a snapshot file. */
import { findBackup, periodOf } from '../catalog/find.ts';
import { usageError } from '../errors.ts';
import { openCopies } from './copies.ts';
import { openSnapshotFile } from './snapshot-file.ts';
import type { OpenedSnapshot, OpenSnapshotOptions } from './types.ts';

/** Matches snapshot names from RKE2 and k3s (`etcd-snapshot-NODE-1763805600`) and from RKE (`2021-01-08T21:16:56Z_etcd`). */
const NAMED_BY_RANCHER = /-\d{10}$|_etcd$/;

/**
 * Whether the reference names a file rather than a backup. A file reference has a slash, a dot that is not part of a
 * time, or a name from another tool. For any other file, the user writes `./snapshot`.
 */
export function isFileReference(reference: string): boolean {
  if (reference.includes('/') || NAMED_BY_RANCHER.test(reference)) return true;
  return reference.includes('.') && periodOf(reference) === undefined;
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
