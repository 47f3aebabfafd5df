/** Gathers the facts about the backups for `status` and `doctor`, from the same inventory that the daemon takes. */
import { hostname } from 'node:os';
import type { LastListing } from '../../backup/inventory/last-listing.ts';
import type { Listing } from '../../backup/inventory/losses.ts';
import { type ReviewedListing, reviewListing } from '../../backup/inventory/take-inventory.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { foreignHistoryReason } from '../../catalog/generations/continuity.ts';
import { restoredMismatchOf } from '../../catalog/generations/restored.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { describeHolder, type Holder, isOnHost, wouldStopBackups } from '../../etcd/coordination/leased-key.ts';
import { unrepaired } from '../../etcd/hashkv/recorded-difference.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { listedFactsOf } from '../assessment/backups.ts';
import type { BackupTaker, HostBackupFacts } from '../assessment/facts.ts';
import type { WorkReport } from '../holders.ts';
import { recheckEphemeralStores } from './ephemeral-stores.ts';
import { findServiceFailures } from './service-failures.ts';

export interface BackupSources extends Listing {
  readonly cluster: ClusterConfig;
  /** Must have been read before the change log was listed. */
  readonly last: LastListing;
  /** Undefined if no member responds. */
  readonly view: ClusterView | undefined;
  readonly probedAtMs: number;
  /** Undefined without coordination, or if no member responds. */
  readonly work: WorkReport | undefined;
}

export interface GatheredBackups extends ReviewedListing {
  readonly facts: HostBackupFacts;
}

export async function gatherBackupFacts(sources: BackupSources, context: JobContext): Promise<GatheredBackups> {
  const { cluster, catalog, last, view, probedAtMs, work } = sources;
  const { file, clusters, stores } = context.config;
  const { inventory: listed, notes } = await reviewListing(sources, last, cluster, context, { clusterId: view && hex(view.clusterId) });
  const inventory = file === undefined ? await recheckEphemeralStores(listed, Object.values(stores)) : listed;
  const isOnlyCluster = file !== undefined && Object.keys(clusters).length === 1;
  // Without a configuration file, no daemon follows the default schedule.
  const areDrillsScheduled = file !== undefined && cluster.drill.schedule.cron !== undefined;
  const observed = view && observedClusterOf(view);
  const mismatch = (observed && restoredMismatchOf(catalog, observed)) ?? inventory.mismatch;
  const facts: HostBackupFacts = {
    ...listedFactsOf({ ...inventory, mismatch }),
    cluster: isOnlyCluster ? undefined : catalog.cluster,
    takenBy: backupTakerOf(work?.elected),
    idleDaemon: file === undefined ? undefined : idleDaemonOf(work?.elected, cluster),
    disagreement: unrepaired(inventory.proof.disagreement, view),
    foreign: observed && foreignHistoryReason(catalog, observed, probedAtMs),
    changesKeepMs: cluster.changes.keepMs,
    drills: { enabled: areDrillsScheduled, maxAgeMs: cluster.drill.maxAgeMs, stores: inventory.drills },
  };
  const serviceFailures = await findServiceFailures(catalog.cluster, { ...facts, lastServedMs: work?.lastServedMs }, context);
  return { facts: { ...facts, serviceFailures }, inventory, notes };
}

function idleDaemonOf(elected: Holder | undefined, { backup }: ClusterConfig): HostBackupFacts['idleDaemon'] {
  if (elected === undefined || !wouldStopBackups(elected.settings, backup.schedule)) return undefined;
  return { name: describeHolder(elected), hasStandby: false };
}

function backupTakerOf(elected: Holder | undefined): BackupTaker {
  if (elected === undefined) return { kind: 'unknown' };
  return isOnHost(elected, hostname()) ? { kind: 'this-host' } : { kind: 'other-host', daemon: describeHolder(elected) };
}
