/** Says what a requested copy leaves behind, and what may not belong in its destination. */
import { backupsFor } from '../../catalog/choice.ts';
import { isArchivedOn, isRetiredOn, possibleSourcesOf, sourcesOf } from '../../catalog/copies.ts';
import { isAccepted } from '../../catalog/generations/states.ts';
import { isEncrypted } from '../../catalog/safeguards.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { IMPORTED_GENERATION } from '../../format/ids.ts';
import { command } from '../../util/quote.ts';
import { isPresent, unusableManifestsOf } from './missing.ts';

/** A backup that another store has, and that `copy --missing` does not try. plain-copies.ts has the unencrypted ones. */
export interface SkippedBackup {
  readonly id: string;
  readonly to: string;
  /** The cause, and the way on. */
  readonly reason: string;
}

interface SkipRequest {
  /** Whether the destination is meant to have every backup. Otherwise, only those that an operator can rescue count. */
  readonly areDestinationsNamed: boolean;
  readonly unnamedSources: readonly string[];
}

export function skippedBackupsOf(catalog: Catalog, to: string, { areDestinationsNamed, unnamedSources }: SkipRequest): SkippedBackup[] {
  const reasonFor = (backup: Backup): string | undefined => {
    const { id, copies } = backup;
    const isElsewhere = copies.some(({ store, data }) => store !== to && data !== 'missing');
    if (!isElsewhere || isPresent(backup, to) || isArchivedOn(catalog, to, id)) return undefined;
    const hasSource = sourcesOf(backup).length > 0;
    const mayBeIntact = possibleSourcesOf(backup).some((store) => store !== to);
    if (!hasSource && mayBeIntact) return doubtfulSourceReason(backup, unnamedSources);
    if (!areDestinationsNamed) return undefined;
    if (!hasSource) return 'no store has an intact copy. Delete the backup if you can do without it';
    return isRetiredOn(catalog, to, id) ? `${to} expires backups of this age. Keep it elsewhere, or change that store's expiry` : undefined;
  };
  const listed = catalog.backups.flatMap((backup) => {
    const reason = reasonFor(backup);
    return reason === undefined ? [] : { id: backup.id, to, reason };
  });
  const unusable = areDestinationsNamed ? unusableManifestsOf(catalog).filter(({ stores }) => !stores.includes(to)) : [];
  const unlisted = unusable.map(({ id, stores, detail }) => {
    return { id, to, reason: `its manifest on ${stores[0]} cannot be used: ${detail}. Fix that, or keep that store` };
  });
  return [...listed, ...unlisted];
}

function doubtfulSourceReason(backup: Backup, unnamedSources: readonly string[]): string {
  const from = possibleSourcesOf(backup).filter((name) => unnamedSources.includes(name));
  const verify = command('etcd-warden', 'verify', backup.id, ...from.flatMap((name) => ['--from', name]));
  const withKey = isEncrypted(backup) ? ' with the identity' : '';
  return `every copy has a failed check. A mirror may have only the synced failure of its original. Run \`${verify}\`${withKey}, and then copy again`;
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
