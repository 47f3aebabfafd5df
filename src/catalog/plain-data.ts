/** Decides whether a cluster may store plain data: snapshots, change log segments and key indexes without encryption. Pure. */
import type { ClusterConfig } from '../config/types.ts';
import { backupsFor } from './choice.ts';
import { hasLapse, isEncrypted } from './safeguards.ts';
import type { Backup, Catalog, PlainDataBan } from './types.ts';

export type EncryptionSettings = Pick<ClusterConfig, 'encryption'> & { readonly backup: Pick<ClusterConfig['backup'], 'baseStores'> };

export function plainDataBanOf(settings: EncryptionSettings | undefined, backups: readonly Backup[]): PlainDataBan | undefined {
  if (settings?.encryption.hasEmptyRecipientsFlag === true) return { reason: 'empty-flag' };
  if (settings !== undefined && hasConfiguredKey(settings)) return { reason: 'key' };
  const newest = newestOfEachStore(backups, settings?.backup.baseStores);
  const evidence = newest.findLast((backup) => isEncrypted(backup) || hasLapse(backup, 'encryption-stopped'));
  return evidence && { reason: 'earlier-backup', id: evidence.id, isEncrypted: isEncrypted(evidence) };
}

/** An identity that nobody has named may be a leftover credential, which must not start to encrypt. */
export function hasConfiguredKey({ encryption }: Pick<ClusterConfig, 'encryption'>): boolean {
  return encryption.recipients.length > 0 || encryption.identityOrigin === 'named';
}

export function mayBeCopied({ plainDataBan }: Pick<Catalog, 'plainDataBan'>, isObjectEncrypted: boolean): boolean {
  return isObjectEncrypted || plainDataBan === undefined;
}

/** Returns the catalog as a copy sees it that accepts plain data. */
export function withoutBan(catalog: Catalog): Catalog {
  return { ...catalog, plainDataBan: undefined };
}

/**
 * Returns the newest backup of each store, oldest first. Imported snapshots count only where there are no others.
 * @param baseStores they get only copies, so the plain backup that ends the encryption would never reach them
 */
function newestOfEachStore(backups: readonly Backup[], baseStores: readonly string[] = []): Backup[] {
  const own = backupsFor('own', backups);
  const candidates = own.length > 0 ? own : backups;
  const byStore = new Map<string, Backup>();
  for (const backup of candidates) {
    const holding = backup.copies.filter(({ store, manifest }) => manifest === 'present' && !baseStores.includes(store));
    for (const { store } of holding) byStore.set(store, backup);
  }
  const newest = new Set([...byStore.values(), candidates.at(-1)]);
  return candidates.filter((backup) => newest.has(backup));
}
