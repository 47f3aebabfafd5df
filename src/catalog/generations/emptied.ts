/**
 * An etcd that has lost its volumes starts empty, and the next scheduled backup stores that. Such a backup is intact,
 * but restoring it brings nothing back.
 */
import { refused } from '../../errors.ts';
import type { Manifest } from '../../format/types.ts';
import { count } from '../../util/plural.ts';
import { command } from '../../util/quote.ts';
import { type Backup, type Catalog, isImported } from '../types.ts';

/** Clients refill an empty cluster in part: a Kubernetes API server creates hundreds of objects when it starts. */
const MAX_REFILLED_SHARE = 0.9;

/**
 * Sets `emptiedAfter`.
 * @param backups oldest first
 * @param confirmed the generations that are known to be the right cluster, however few keys they have
 */
export function withEmptiedMarked(backups: readonly Backup[], confirmed: ReadonlySet<string>): Backup[] {
  const withData: Backup[] = [];
  return backups.map((backup) => {
    const { generationId } = backup;
    if (isImported(backup)) return backup;
    const before = confirmed.has(generationId) ? undefined : withData.findLast((backup) => backup.generationId !== generationId);
    if (before !== undefined && hasLostData(backup.manifest, before.manifest)) return { ...backup, emptiedAfter: before.id };
    if (isRestorable(backup)) withData.push(backup);
    return { ...backup, emptiedAfter: undefined };
  });
}

function hasLostData(later: Manifest, earlier: Manifest): boolean {
  if (earlier.empty === true) return false;
  if (later.empty === true) return true;
  if (later.keyCount === undefined || earlier.keyCount === undefined) return false;
  const share = later.keyCount / earlier.keyCount;
  return share < (hasRestartedRevisions(later, earlier) ? MAX_REFILLED_SHARE : 0.5);
}

function hasRestartedRevisions(later: Manifest, earlier: Manifest): boolean {
  return BigInt(later.revision) * 2n < BigInt(earlier.revision);
}

function isRestorable({ supersededBy, behind, copies }: Backup): boolean {
  return supersededBy === undefined && behind === undefined && copies.some(({ verified }) => verified);
}

export interface DataLoss {
  readonly emptied: Backup;
  readonly lastWithData: Backup;
}

/** @returns undefined unless this backup is of an emptied cluster */
export function dataLossOf({ backups }: Pick<Catalog, 'backups'>, emptied: Backup | undefined): DataLoss | undefined {
  const lastWithData = backups.find(({ id }) => id === emptied?.emptiedAfter);
  return emptied && lastWithData && { emptied, lastWithData };
}

/** A cluster that has kept its revisions may have been restored, and have lost only keys whose leases expired since. */
export function mayBeExpiredLeases({ emptied, lastWithData }: DataLoss): boolean {
  return emptied.manifest.empty !== true && !hasRestartedRevisions(emptied.manifest, lastWithData.manifest);
}

/**
 * Going back would undo good writes if only leases have expired, so the comparison comes first.
 * @param goBack how to use the earlier backup
 */
export function howToRuleOutExpiry({ emptied, lastWithData }: DataLoss, acceptCommand: string, goBack: string): string {
  const diff = command('etcd-warden', 'diff', lastWithData.id, emptied.id);
  return [
    `see which keys are missing: \`${diff}\``,
    `If they are only keys whose leases have expired, such as Kubernetes Events after a restore, or you deleted them, run \`${acceptCommand}\``,
    `Otherwise go back, which gives up all later writes: ${goBack}`,
  ].join('. ');
}

export function describeDataLoss({ emptied, lastWithData }: DataLoss): string {
  return `backup ${describeKeys(emptied)}, but the earlier backup ${describeKeys(lastWithData)}`;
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
  const newest = catalog.backups.findLast((backup) => !isImported(backup) && isRestorable(backup));
  const loss = dataLossOf(catalog, newest);
  if (loss === undefined) return;
  // A member that kept its data is still the newest source, even if the others have started empty.
  if (survivor !== undefined && !mayBeEmptied(survivor, loss)) return;
  const accept = command('etcd-warden', 'accept-cluster', '--cluster', catalog.cluster);
  const goBack = `rerun the command with ${loss.lastWithData.id} instead of --latest or latest`;
  if (mayBeExpiredLeases(loss))
    throw refused(
      `the latest backup is of a cluster that may have lost its data: ${describeDataLoss(loss)}`,
      howToRuleOutExpiry(loss, accept, goBack),
    );
  throw refused(
    `the latest backup was taken after the cluster had lost its data: ${describeDataLoss(loss)}`,
    `to get the data back, ${goBack}. If you emptied the cluster on purpose, run \`${accept}\``,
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
