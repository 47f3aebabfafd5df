/** Makes the account of keeping a running cluster: beside the backups that it does not continue, or beside another cluster. */
import { loadIdentities } from '../../archive/age/age.ts';
import { newestFor } from '../../catalog/choice.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { withChangesStores } from '../../changes/cluster-changes.ts';
import { newestBackupOf } from '../../changes/newest-point.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import type { LossAccount } from './account/types.ts';
import type { Store } from '../../store/types.ts';
import { overruledBy, type SuccessionState } from '../../backup/succession/verdict.ts';
import { compareBigints, pushAll } from '../../util/values.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { type DataCopy, readAccount } from './compare.ts';
import { endingAt, readClusterCopy, readMemberCopy, unreadableCopy, withHistory } from './copies.ts';
import { listStoredData, openBackupsOf, readStoredCopies, readStoredCopy, type StoredData, type StoreInputs } from './stored.ts';

const STORES_TIMEOUT_MS = 20_000;

export interface ListedStores extends Pick<StoreInputs, 'changes'> {
  readonly stores: readonly Store[];
  readonly catalog: Catalog;
  readonly settings: ClusterConfig | undefined;
}

/** Also opens the stores that have only the change log. */
export async function withStoredData<T>(
  { stores, catalog, settings, changes }: ListedStores,
  context: JobContext,
  work: (stored: StoredData) => Promise<T>,
): Promise<T> {
  // Without the key, only the revisions of an encrypted change log are known.
  const identities = await loadIdentities(settings).catch(() => undefined);
  return withChangesStores(stores, catalog.cluster, context, async (all) =>
    work(await listStoredData(catalog, { stores: all, identities, changes }, context.signal)),
  );
}

export interface RunningComparison {
  /** The cluster as it was compared. */
  readonly running: DataCopy;
  readonly loss: LossAccount;
}

/** Compares the running cluster with every stored history that no operator has given up. */
export async function compareRunningCluster(
  stored: StoredData,
  view: ClusterView,
  access: ClusterAccess,
  signal: AbortSignal,
): Promise<RunningComparison> {
  const inStores = await readStoredCopies(stored, openBackupsOf(stored.catalog), signal);
  // The cluster is read last. Otherwise the change log could be ahead of it.
  const running = await readClusterCopy(view, access, signal);
  return { running, loss: await readAccount(running, inStores, signal) };
}

/** @param newest the newest backup of the generation that is accepted */
export async function readGenerationLoss(stored: StoredData, newest: Backup, signal: AbortSignal): Promise<LossAccount> {
  const { catalog } = stored;
  const earlier = openBackupsOf(catalog).filter((backup) => backup.generationId !== newest.generationId);
  const readBackup = (backup: Backup): Promise<DataCopy> => readStoredCopy(stored, backup, BigInt(backup.manifest.revision), signal);
  const beforeDiscontinuities = await Promise.all(backupsBeforeDiscontinuities(catalog).map(readBackup));
  return readAccount(await readBackup(newest), [...(await readStoredCopies(stored, earlier, signal)), ...beforeDiscontinuities], signal);
}

/** At a discontinuity, it is unknown whether a backup continues the one before it. */
function backupsBeforeDiscontinuities({ discontinuities, backups }: Catalog): Backup[] {
  const open = discontinuities.filter(({ accepted }) => !accepted);
  const before = open.flatMap(
    ({ generationId, asOfMs }) =>
      newestFor('cluster-data', backups, (each) => each.generationId === generationId && each.asOfMs < asOfMs) ?? [],
  );
  return [...new Set(before)];
}

type ClusterStores = Omit<ListedStores, 'catalog'> & { readonly cluster: string };

export interface Choice extends Pick<SuccessionState, 'records' | 'sides'> {
  /** The cluster to keep. The records do not have this choice yet. */
  readonly winner: string;
  readonly access: ClusterAccess;
}

/** Compares one cluster of a recovery with the others, and with their backups. */
export async function readChoiceLoss(choice: Choice, stores: ClusterStores, context: JobContext): Promise<LossAccount> {
  const { winner, records, sides } = choice;
  const { signal } = context;
  const losers = overruledBy(winner, { records, running: sides.map(({ clusterId }) => clusterId) });
  const others = await Promise.all(losers.map((clusterId) => readSideCopy(clusterId, choice, signal)));
  pushAll(others, await readBackupsOf(losers, stores, context));
  const running = await readSideCopy(winner, choice, signal);
  // A successor shares only its source with the clusters before it, however high its revision is by now.
  const origin = records.findLast(({ successor }) => successor === winner);
  const hasSuccessor = records.some(({ predecessor }) => predecessor === winner);
  const kept = origin === undefined || hasSuccessor ? running : endingAt(running, origin.source.revision);
  return readAccount(kept, others, signal);
}

/** The host of a contested recovery is often cut off from the stores, which must not prevent the choice. */
async function readBackupsOf(
  clusterIds: readonly string[],
  { stores, cluster, settings }: ClusterStores,
  context: JobContext,
): Promise<DataCopy[]> {
  if (stores.length === 0) return [];
  try {
    return await withTimeout(STORES_TIMEOUT_MS, context.signal, async (signal) => {
      const limited = { ...context, signal };
      const catalog = await readTrustedCatalog(stores, cluster, limited);
      const backups = clusterIds.flatMap((clusterId) => newestBackupOf(catalog, clusterId) ?? []);
      return withStoredData({ stores, catalog, settings }, limited, (stored) => readStoredCopies(stored, backups, signal));
    });
  } catch {
    context.signal.throwIfAborted();
    return stores.map(({ name }) => unreadableCopy('store', name, 'the stores cannot be listed'));
  }
}

async function readSideCopy(clusterId: string, { sides, access }: Choice, signal: AbortSignal): Promise<DataCopy> {
  const members = sides.find((side) => side.clusterId === clusterId)?.members ?? [];
  const copies = await Promise.all(members.map(({ endpoint }) => readMemberCopy(clusterId, access, endpoint, signal)));
  const [newest] = copies.toSorted((a, b) => compareBigints(BigInt(b.history.revision ?? 0), BigInt(a.history.revision ?? 0)));
  return newest === undefined ? unreadableCopy('cluster', clusterId, 'it does not respond') : withHistory(newest, { kind: 'cluster' });
}
