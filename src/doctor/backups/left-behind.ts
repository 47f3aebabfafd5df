/** Finds writes that the stores have and the running cluster lacks, as after a rollback of all its VMs. */
import { withSuccessions } from '../../catalog/assemble.ts';
import { isAnnounced } from '../../catalog/generations/announcements.ts';
import { emptiedClusterOf, isEmptyAfterData, newestDataLossOf, restoredPointOf } from '../../catalog/generations/emptied.ts';
import { describeHosts, emptiedMismatchOf } from '../../catalog/generations/mismatch.ts';
import { generationFor, isIdentifiedAs } from '../../catalog/generations/owner.ts';
import { unseenBackupsOf } from '../../catalog/generations/unseen-backups.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { newestPointAfter } from '../../changes/newest-point.ts';
import type { StoredChanges } from '../../changes/segments/segments.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { openMaintenanceClient } from '../../etcd/kv/maintenance-client.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { noQuorumWarningOf } from '../../format/backup-warnings.ts';
import { DEFAULT_REVISION_BUMP } from '../../restore/build/database/revision-bump.ts';
import { compareRunningCluster, withStoredData } from '../../restore/loss/acceptance.ts';
import { lastRevisionOf, openBackupsOf, type StoredData } from '../../restore/loss/stored.ts';
import { successionVerdictOf } from '../../backup/succession/verdict.ts';
import { findFormerDataSteps } from '../host/former-data.ts';
import { reportOf } from '../report.ts';
import type { OpenedBackups } from '../stored-backups.ts';
import type { CheckContext, CheckReport, Finding } from '../types.ts';
import { identifyOwnerForReport } from '../../changes/probe-owner.ts';
import { observedClusterOf } from '../../changes/observed-cluster.ts';
import { entriesUpTo } from '../../mvcc/raft-index.ts';

/** To replay an old revision, etcd reads all later ones. `status` and the daemon run too often for a long replay. */
const MAX_ROUTINE_REVISIONS = 20_000n;

const EMPTIED_BACKUP_REMEDY =
  'Do not go back to this backup: its cluster had lost its data. Copy any key that you need with `get --put`. Once the data is restored, run `etcd-warden backup --accept-cluster`.';

type Subject = Pick<CheckContext, 'cluster' | 'view' | 'access' | 'succession' | 'context'>;

/** @param backups with `changes` if the caller has listed the change log */
export async function findWritesLeftBehind(
  subject: Subject,
  backups: OpenedBackups & { readonly changes?: StoredChanges | undefined },
  effort: 'routine' | 'full',
): Promise<Finding[]> {
  const { cluster, view, access, context } = subject;
  const isMeasured = backups.catalog.owner.kind !== 'assumed';
  const catalog = isMeasured ? backups.catalog : await identifyOwnerForReport(backups.catalog, subject, context.signal);
  const isCurrent = catalog.owner.kind === 'assumed' || isIdentifiedAs(catalog.owner, catalog.generations.at(-1)?.id);
  // A clone and its original both lack the writes of the other, and neither should go back to them.
  if (!isCurrent) return [];
  const open = openBackupsOf(catalog);
  // A restore or `accept-cluster` has shown its own account.
  const isExplained = isAnnounced(catalog, hex(view.clusterId));
  if (open.length === 0 || isExplained || !hasOneHistory(subject)) return [];
  return withStoredData({ ...backups, settings: cluster }, context, async (stored) => {
    if (effort === 'routine' && open.every((backup) => isFarPastOwn(backup, stored, view))) return [];
    const { loss } = await compareRunningCluster(stored, view, access, context.signal);
    const findings = open.map(async (backup): Promise<Finding[]> => {
      const lacking = loss.givenUp.find(({ name }) => name === backup.id);
      if (lacking === undefined) return [];
      // Compaction often prevents the comparison with the cluster's own backups, and with those of a cluster that it has replaced.
      const needsProof = isOwn(backup, catalog, view) || unseenBackupsOf(catalog).includes(backup);
      if (lacking.certainty === 'unknown' && needsProof) return [];
      if (lacking.certainty === 'unknown' && (await isSafetyBackup(backup, lastRevisionOf(backup, stored), subject))) return [];
      const measured = lacking.certainty === 'lost' ? `the cluster lacks ${lacking.message}` : `it is ${lacking.message}`;
      const adviceFacts = adviceFactsOf(backup, stored, view);
      const steps = adviceFacts.newerData === undefined ? [] : await findFormerDataSteps(backup, context.signal);
      return [{ code: 'writes-left-behind', subject: backup.id, measured, steps, ...adviceFacts }];
    });
    return (await Promise.all(findings)).flat();
  });
}

/**
 * The daemon's form of the check. It lists the stores only in its first run, after a backup or an election, if the raft
 * index has gone back, and while the finding lasts.
 * @returns no report unless writes are left behind
 */
export async function checkForRollback(checkContext: CheckContext): Promise<CheckReport[]> {
  const { view, state, stored, newestBackup, succession, context } = checkContext;
  const previous = state.compared;
  state.compared = undefined;
  if (newestBackup === undefined || !hasOneHistory(checkContext)) return [];

  const { clusterId, raftTerm, raftIndex } = observedClusterOf(view);
  const current = { epoch: `${newestBackup} ${clusterId} ${raftTerm}`, raftIndex: String(raftIndex) };
  const hasContinued = previous?.epoch === current.epoch && entriesUpTo(BigInt(previous.raftIndex)) <= entriesUpTo(raftIndex);
  const compare = async (): Promise<Finding[]> => {
    const backups = await stored.read();
    if (backups === undefined) return [];
    const catalog = withSuccessions(backups.catalog, succession?.records ?? []);
    return findWritesLeftBehind(checkContext, { ...backups, catalog }, 'routine');
  };
  const findings = hasContinued ? [] : await compare().catch(asError);
  context.signal.throwIfAborted();
  // The inventory reports a store that cannot be read.
  if (findings instanceof Error) return [];
  if (findings.length > 0) return [reportOf('backups', { measured: 'compared with the cluster', findings, gaps: [] })];
  state.compared = current;
  return [];
}

/** An emptied backup may have writes of its own, but is never the way back. */
function adviceFactsOf(backup: Backup, { catalog, segments }: StoredData, view: ClusterView): Partial<Finding> {
  const { clusterId, revision } = backup.manifest;
  const newest = newestPointAfter(backup, segments);
  const hasNoClientWrite = isEmptyAfterData(catalog, backup) && newest.revision === revision;
  const isEmptied = backup.emptiedAfter !== undefined || hasNoClientWrite;
  const newerData = isEmptied ? undefined : newest;

  const loss = newestDataLossOf(catalog);
  if (loss !== undefined) {
    const { remedy } = emptiedMismatchOf(loss);
    const emptied = { ...emptiedClusterOf(loss), restoredPoint: restoredPointOf(catalog.facts, loss) };
    return { newerData, remedy: `${remedy}.`, emptied };
  }
  if (isEmptied) return { remedy: EMPTIED_BACKUP_REMEDY };
  // A copied VM has the cluster ID of its original.
  const mayBeFromCopy = clusterId === hex(view.clusterId);
  return { newerData, backupHosts: mayBeFromCopy ? describeHosts(catalog, clusterId) : undefined };
}

function isOwn({ generationId, manifest }: Backup, catalog: Catalog, view: ClusterView): boolean {
  const clusterId = hex(view.clusterId);
  return manifest.clusterId === clusterId && generationId === generationFor(catalog, clusterId)?.id;
}

/**
 * A plan backs up a member without quorum, and then restores that member's data with a bump, which prevents the comparison.
 * Only the bump compacts to exactly that revision: a cluster with older data can pass it later. Either way, the cluster is
 * reported until it is accepted.
 */
async function isSafetyBackup({ manifest }: Backup, revision: bigint, { cluster, view, access, context }: Subject): Promise<boolean> {
  if (noQuorumWarningOf(manifest) === undefined) return false;
  const client = openMaintenanceClient(access, { keyPrefix: cluster.keyPrefix, clusterId: view.clusterId });
  const compacted = await client.compactRevision(context.signal).finally(() => client.close());
  return compacted === revision + DEFAULT_REVISION_BUMP;
}

function isFarPastOwn(backup: Backup, stored: StoredData, view: ClusterView): boolean {
  const distance = observedClusterOf(view).revision - lastRevisionOf(backup, stored);
  return distance > MAX_ROUTINE_REVISIONS && isOwn(backup, stored.catalog, view);
}

/** Other findings cover members that lag or differ, and a cluster that is superseded. */
function hasOneHistory({ view, succession }: Subject): boolean {
  if (!view.quorum || view.divergence !== undefined) return false;
  if (succession === undefined) return true;
  const verdict = successionVerdictOf(succession);
  return verdict.kind === 'settled' && verdict.winner === succession.clusterId;
}
