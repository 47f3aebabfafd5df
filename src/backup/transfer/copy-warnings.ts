/** The warnings of a copy that an operator has asked for. */
import { backupsFor } from '../../catalog/choice/selectors.ts';
import { possibleSourcesOf } from '../../catalog/copies.ts';
import { isAccepted } from '../../catalog/generations/states.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { command } from '../../util/quote.ts';

export function doubtfulSourceWarning(backup: Backup, unnamedSources: readonly string[]): string {
  const from = possibleSourcesOf(backup).filter((name) => unnamedSources.includes(name));
  const verify = command('etcd-warden', 'verify', backup.id, ...from.flatMap((name) => ['--from', name]));
  const withKey = isEncrypted(backup) ? ' with the identity' : '';
  return `${backup.id} was not copied, because every copy has a failed check. A mirror may have only the synced failure of its original. Run \`${verify}\`${withKey}, and then copy again`;
}

/** Different clusters often have the same name, such as `default`. */
export function foreignClusterWarning(
  { backups, generations }: Catalog,
  { id, generationId, manifest }: Backup,
  store: string,
): string | undefined {
  const backupsOnStore = backupsFor('own', backups).filter((backup) => backup.copies.some((copy) => copy.store === store));
  const generationIds = new Set(backupsOnStore.map((backup) => backup.generationId));
  if (generationIds.size === 0 || generationIds.has(generationId) || generationId === IMPORTED_GENERATION) return undefined;
  const later = generations.findLast((each) => each.id === generationId || generationIds.has(each.id));
  if (later === undefined || isAccepted(later)) return undefined;
  return `${store} has backups of a different cluster with the same name, and ${id} belongs to cluster ${manifest.clusterId}. If the copy does not belong there, delete it: \`restore --latest\` uses the newest backup`;
}
