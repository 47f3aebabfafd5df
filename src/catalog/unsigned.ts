/** Finds the backups that a catalog leaves out for their signature. Pure. */
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { parseKey } from '../format/object-keys.ts';
import { clusterText } from '../util/names.ts';
import { plural } from '../util/words.ts';
import type { Catalog } from './types.ts';

export function idOfManifest(key: string): string | undefined {
  const parsed = parseKey(key);
  return parsed?.type === 'manifest' ? parsed.id : undefined;
}

/** @returns undefined unless there are backups, and none has a trusted signature */
export function allRejectedText(catalog: Pick<Catalog, 'cluster' | 'backups' | 'anomalies' | 'trust'>): string | undefined {
  const { length } = unsignedBackups(catalog);
  if (catalog.backups.length > 0 || length === 0) return undefined;
  const keys =
    catalog.trust?.hostFile === undefined
      ? 'the keys in signing.trusted'
      : `the trusted keys of ${DEFAULT_FILE}, which --no-config ignores,`;
  return `${keys} have not signed ${plural(length, 'the only backup', `any of the ${length} backups`)} of ${clusterText(catalog.cluster)}`;
}

/** Returns the IDs of backups that are ignored because no trusted key has signed them. */
export function unsignedBackups({ backups, anomalies }: Pick<Catalog, 'backups' | 'anomalies'>): string[] {
  const ids = anomalies.flatMap(({ kind, key }) => (kind === 'not-signed' ? (idOfManifest(key) ?? []) : []));
  const signed = new Set(backups.map(({ id }) => id));
  return [...new Set(ids)].filter((id) => !signed.has(id)).sort();
}
