/** Finds the stored data behind a result that no key in `signing.trusted` has signed. It reads nothing. */
import { idOfManifest } from '../catalog/find.ts';
import type { Catalog } from '../catalog/types.ts';
import { listText, plural } from '../util/plural.ts';

export interface ReadData {
  /** Undefined for a file. */
  readonly backupId: string | undefined;
  readonly isIndexUnsigned?: boolean | undefined;
  readonly isChangeLogUnsigned?: boolean | undefined;
}

/** @returns undefined if everything is signed, or signatures are not checked */
export function describeUnsigned(catalog: Pick<Catalog, 'anomalies'> | undefined, read: ReadData): string | undefined {
  const { backupId: id, isIndexUnsigned, isChangeLogUnsigned } = read;
  if (catalog === undefined || id === undefined) return undefined;
  const isBackupUnsigned = catalog.anomalies.some(({ kind, key }) => kind === 'not-signed' && idOfManifest(key) === id);
  const parts = [
    isBackupUnsigned && `the backup ${id}`,
    !isBackupUnsigned && isIndexUnsigned === true && `the key index of ${id}`,
    isChangeLogUnsigned === true && `the change log after ${id}`,
  ].filter((part) => part !== false);
  return parts.length === 0 ? undefined : `${listText(parts)} ${plural(parts.length, 'has', 'have')} no trusted signature`;
}
