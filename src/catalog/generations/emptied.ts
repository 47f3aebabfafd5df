/**
 * An etcd that has lost its volumes starts empty, and the next scheduled backup stores that. Such a backup is intact,
 * but restoring it brings nothing back.
 */
import { refused } from '../../errors.ts';
import { hasLostRestoredData } from '../../format/backup-warnings.ts';
import type { Manifest } from '../../format/types.ts';
import { count } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { countsFor, newestFor } from '../choice.ts';
import { type Backup, type Catalog, isImported } from '../types.ts';
import type { GenerationFact } from './facts.ts';
import { generationsWithLostRestore, restoredDataOf } from './restored-data.ts';

/** Clients refill an empty cluster in part: a Kubernetes API server creates hundreds of objects when it starts. */
const MAX_REFILLED_SHARE = 0.9;

/**
 * Sets `emptiedAfter`.
 * @param backups oldest first
 * @param confirmed the generations that are known to be the right cluster, however few keys they have
 */
export function withEmptiedMarked(backups: readonly Backup[], confirmed: ReadonlySet<string>, facts: readonly GenerationFact[]): Backup[] {
  const withData: Backup[] = [];
  const lostRestoreIds = generationsWithLostRestore(backups);
  const emptiedIds = new Set<string>();

  /** The operator may have had a reason to restore an older backup, so the way back is the same one. */
  function restoredSourceOf({ manifest }: Backup): Backup | undefined {
    const sourceId = restoredDataOf(facts, manifest.clusterId).at(-1)?.sourceId;
    return backups.find(({ id }) => id === sourceId && !emptiedIds.has(id));
  }

  function lastGoodBefore(backup: Backup): Backup | undefined {
    const { generationId } = backup;
    if (confirmed.has(generationId)) return undefined;
    const before = withData.findLast((each) => each.generationId !== generationId);
    if (lostRestoreIds.has(generationId)) return restoredSourceOf(backup) ?? before;
    return before !== undefined && hasLostData(backup.manifest, before.manifest) ? before : undefined;
  }

  return backups.map((backup) => {
    if (isImported(backup)) return backup;
    const emptiedAfter = lastGoodBefore(backup)?.id;
    if (emptiedAfter !== undefined) emptiedIds.add(backup.id);
    else if (countsFor('data-loss', backup)) withData.push(backup);
    return { ...backup, emptiedAfter };
  });
}

export type DataSize = Pick<Manifest, 'empty' | 'keyCount' | 'revision'>;

export function hasLostData(later: DataSize, earlier: DataSize): boolean {
  if (earlier.empty === true) return false;
  if (later.empty === true) return true;
  if (later.keyCount === undefined || earlier.keyCount === undefined) return false;
  const share = later.keyCount / earlier.keyCount;
  return share < (hasRestartedRevisions(later, earlier) ? MAX_REFILLED_SHARE : 0.5);
}

function hasRestartedRevisions(later: DataSize, earlier: DataSize): boolean {
  return BigInt(later.revision) * 2n < BigInt(earlier.revision);
}

export interface DataLoss {
  readonly cluster: string;
  readonly emptied: Backup;
  readonly lastWithData: Backup;
  /** The oldest kept backup of the emptied generation. Clients have refilled the later ones. */
  readonly firstEmptied: Backup;
}

export function dataLossOf({ cluster, backups }: Pick<Catalog, 'backups' | 'cluster'>, emptied: Backup | undefined): DataLoss | undefined {
  const lastWithData = backups.find(({ id }) => id === emptied?.emptiedAfter);
  if (emptied === undefined || lastWithData === undefined) return undefined;
  const firstEmptied = backups.find((each) => each.generationId === emptied.generationId && each.emptiedAfter !== undefined) ?? emptied;
  return { cluster, emptied, lastWithData, firstEmptied };
}

export function newestDataLossOf(catalog: Pick<Catalog, 'backups' | 'cluster'>): DataLoss | undefined {
  const newest = newestFor('current', catalog.backups);
  return dataLossOf(catalog, newest);
}

/** An acceptance removes the mark `emptiedAfter`. A backup without any client's write still brings nothing back. */
export function isEmptyAfterData({ backups }: Pick<Catalog, 'backups'>, { manifest, asOfMs }: Backup): boolean {
  return manifest.empty === true && backups.some((other) => other.asOfMs < asOfMs && other.manifest.empty !== true);
}

export function emptiedClusterOf({ cluster, emptied, lastWithData, firstEmptied }: DataLoss): EmptiedCluster {
  const [before, after] = [lastWithData.manifest, firstEmptied.manifest];
  const hasStartedEmpty = after.empty === true || hasLostRestoredData(after) || hasRestartedRevisions(after, before);
  const mayBeExpiredLeases = !hasStartedEmpty && before.leases !== 0;
  const hasMoved =
    before.host === after.host && before.dataDir !== undefined && after.dataDir !== undefined && before.dataDir !== after.dataDir;
  return { cluster, emptiedId: emptied.id, lastGoodId: lastWithData.id, mayBeExpiredLeases, ...(hasMoved && { hasMoved }) };
}

/** @returns undefined unless the cluster started without the data of a restore from the last good backup */
export function restoredPointOf(facts: readonly GenerationFact[], { emptied, lastWithData }: DataLoss): EmptiedCluster['restoredPoint'] {
  const { id: backupId, manifest } = lastWithData;
  const restored = restoredDataOf(facts, emptied.manifest.clusterId).at(-1);
  if (!hasLostRestoredData(emptied.manifest) || restored?.sourceId !== backupId) return undefined;
  const revision = String(restored.sourceRevision);
  return { backupId, args: revision === manifest.revision ? [backupId] : [backupId, '--revision', revision] };
}

export function describeDataLoss({ emptied, lastWithData }: DataLoss): string {
  const keys = `backup ${describeKeys(emptied)}, but the earlier backup ${describeKeys(lastWithData)}`;
  return hasLostRestoredData(emptied.manifest) ? `the cluster started without the restored data, and ${keys}` : keys;
}

function describeKeys({ id, manifest: { time, keyCount, empty } }: Backup): string {
  const keys = keyCount === undefined ? 'an unknown number of keys' : count(keyCount, 'key');
  return `${id} of ${time} has ${keys}${empty === true ? ' (none from a client)' : ''}`;
}

/**
 * `latest` does not fall back to the earlier backup, because the cluster may have been emptied on purpose.
 * @param survivor the member whose data would be restored instead of a backup
 * @throws WardenError `refused` if the newest backup is of an emptied cluster
 */
export function requireLatestWithData(catalog: Pick<Catalog, 'backups' | 'cluster'>, survivor?: Survivor): void {
  const newest = newestFor('data-loss', catalog.backups);
  const loss = dataLossOf(catalog, newest);
  if (loss === undefined) return;
  // A member that kept its data is still the newest source, even if the others have started empty.
  if (survivor !== undefined && !mayBeEmptied(survivor, loss)) return;
  const emptied = emptiedClusterOf(loss);
  const what = emptied.mayBeExpiredLeases ? 'is of a cluster that may have lost its data' : 'was taken after the cluster had lost its data';
  throw refused(
    `the latest backup ${what}: ${describeDataLoss(loss)}`,
    howToResolveEmptied(emptied, `rerun the command with ${emptied.lastGoodId} instead of the latest backup`),
  );
}

interface Survivor {
  readonly clusterId: string | undefined;
  readonly revision: string | undefined;
}

/** An emptied cluster can keep its ID. Its members then look like survivors once it has passed the old revision. */
function mayBeEmptied({ clusterId, revision = '0' }: Survivor, { emptied, lastWithData }: DataLoss): boolean {
  if (clusterId !== emptied.manifest.clusterId) return false;
  if (clusterId !== lastWithData.manifest.clusterId) return true;
  const emptiedRevision = BigInt(emptied.manifest.revision);
  return emptiedRevision >= BigInt(lastWithData.manifest.revision) && BigInt(revision) >= emptiedRevision;
}

// The advice while the newest backup is emptied. It always has the same order: the way back, then the backup that
// follows a restore, then the acceptance. The last two would confirm a cluster that is still empty.

/** A job sends this to the daemon, so it has only plain values. */
export interface EmptiedCluster {
  readonly cluster: string;
  readonly emptiedId: string;
  readonly lastGoodId: string;
  /** A cluster that has kept its revisions may have been restored, and have lost only keys whose leases expired since. */
  readonly mayBeExpiredLeases: boolean;
  /** etcd uses another data directory than before, so the old one may have newer data than any backup. */
  readonly hasMoved?: true;
  /** What an operator had restored before the cluster started empty. `args` name it for `recover` and `restore`. */
  readonly restoredPoint?: { readonly backupId: string; readonly args: readonly string[] } | undefined;
}

export const EXPIRED_KEYS = 'keys whose leases have expired, such as Kubernetes Events after a restore';

export function emptiedCommandsOf(emptied: EmptiedCluster): Record<'diff' | 'backup' | 'accept', string> {
  const { cluster, emptiedId, lastGoodId, mayBeExpiredLeases } = emptied;
  const reason = mayBeExpiredLeases ? 'keys-not-needed' : 'emptied-on-purpose';
  return {
    diff: command('etcd-warden', 'diff', lastGoodId, emptiedId),
    backup: command('etcd-warden', 'backup', '--accept-cluster', '--cluster', cluster),
    // With a reason, the printed command inherits the endpoints. It needs them to notice a restore.
    accept: command('etcd-warden', 'accept-cluster', '--cluster', cluster, '--reason', reason),
  };
}

/**
 * Starts in lower case, and ends without a period.
 * @param goBack how to use the last good backup
 */
export function howToGetDataBack(emptied: EmptiedCluster, goBack: string): string {
  const { diff, backup } = emptiedCommandsOf(emptied);
  // Going back would undo good writes if only leases have expired, so the comparison comes first.
  const wayBack = emptied.mayBeExpiredLeases
    ? `see which keys are missing: \`${diff}\`. They may be only ${EXPIRED_KEYS}. If you need them, go back, which gives up all later writes: ${goBack}`
    : `to get the data back, ${goBack}`;
  const check =
    emptied.hasMoved === true
      ? 'etcd uses another data directory than before, so first run `etcd-warden doctor` on its host, which looks for the old one. Otherwise, '
      : '';
  return `${check}${wayBack}. Only after another tool has restored the data, check the endpoints, and run \`${backup}\``;
}

/** Like {@link howToGetDataBack}, followed by the way to give the data up. */
export function howToResolveEmptied(emptied: EmptiedCluster, goBack: string): string {
  return `${howToGetDataBack(emptied, goBack)}. Only if ${whenToAccept(emptied)}, run \`${emptiedCommandsOf(emptied).accept}\``;
}

export function whenToAccept({ mayBeExpiredLeases }: EmptiedCluster): string {
  return mayBeExpiredLeases ? 'the missing keys have expired, or you deleted them' : 'you emptied the cluster on purpose';
}
