/** Finds the backups that a catalog leaves out for their signature. Pure. */
import { parseKey } from '../format/object-keys.ts';
import type { Catalog } from './types.ts';

export function idOfManifest(key: string): string | undefined {
  const parsed = parseKey(key);
  return parsed?.type === 'manifest' ? parsed.id : undefined;
}

/** Returns the IDs of backups that are ignored because no trusted key has signed them. */
export function unsignedBackups({ backups, anomalies }: Pick<Catalog, 'backups' | 'anomalies'>): string[] {
  const ids = anomalies.flatMap(({ kind, key }) => (kind === 'not-signed' ? (idOfManifest(key) ?? []) : []));
  const signed = new Set(backups.map(({ id }) => id));
  return [...new Set(ids)].filter((id) => !signed.has(id)).sort();
}
