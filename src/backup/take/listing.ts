/** Lists the stores before a backup, and updates that listing afterwards. */
import { withNewBackup } from '../../catalog/assemble.ts';
import { detectGeneration } from '../../catalog/generations/continuity.ts';
import { catalogCache, readTrustedCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { storesText } from '../../util/names.ts';
import { SLOW_STORE_GRACE_MS } from './stores/destinations.ts';
import { learnSuccessions, runningRelatives, supersededWarning } from './succession.ts';
import type { BackupRun, SnapshotRun } from './backup-run.ts';
import type { PublishedBackup, UnpublishedBackup } from './publish-backup.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';

/** Longer than {@link SLOW_STORE_GRACE_MS}, because a backup that does not find its history would start a new one. */
const HISTORY_LISTING_TIMEOUT_MS = 30_000;

/**
 * Reads the catalog, with the recoveries that only etcd knows of. Unreachable stores are dropped from the destinations.
 * @throws WardenError when no store is left
 */
export async function listStores(run: BackupRun, view: ClusterView): Promise<Catalog> {
  const { cluster, access, stores, destinations, context } = run;
  context.progress({ step: 'choose', message: `listing ${storesText(stores)}` });
  const listed = await readTrustedCatalog(stores, cluster.name, context, {
    cache: catalogCache(context.config),
    awaitsRecovery: true,
    timeoutMs(soFar) {
      // If the fast stores know this history, the slow ones add nothing.
      const isHistoryKnown = detectGeneration(soFar, observedClusterOf(view)).kind === 'same';
      return isHistoryKnown ? SLOW_STORE_GRACE_MS : HISTORY_LISTING_TIMEOUT_MS;
    },
  });
  destinations.dropUnreachable(listed);
  context.progress({ step: 'choose', message: 'comparing the members with the backups in the stores' });
  const catalog = await learnSuccessions(listed, view, { cluster, stores: destinations.responsive }, context);
  run.hooks.onRelatives?.(runningRelatives(catalog, view, access));
  return catalog;
}

export function warnIfSuperseded(run: BackupRun, catalog: Catalog, view: ClusterView): void {
  const warning = supersededWarning(catalog, view);
  if (warning !== undefined) run.warn('superseded', warning);
}

/**
 * Adds the new backup to the earlier listing. Retention may use that, because this verified backup justifies each removal.
 * @returns undefined if the backup or the listing has a flaw, so that retention lists the stores again
 */
export function catalogForRetention(
  { catalog }: SnapshotRun,
  { manifest, signer, snapshot }: UnpublishedBackup,
  { result, facts }: PublishedBackup,
): Catalog | undefined {
  const isSigned = signer !== undefined;
  const isTrusted = isSigned || catalog.trust === undefined;
  const hasAllStores = result.outcome === 'complete' && catalog.unreachable.length === 0;
  const isDamaged = 'failure' in snapshot.streamed.attempt.scanResult;
  const lacksFiles = result.warnings.some(({ code }) => code === 'files-missing');
  const isIntact = !isDamaged && !lacksFiles && result.suspect === undefined;
  if (!isTrusted || !hasAllStores || !isIntact) return undefined;
  return withNewBackup(catalog, manifest, facts, isSigned);
}
