/** Checks that the first backup after a restore has the restored data. Key counts decide nothing, because leases expire. */
import type { Bolt } from '../../../boltdb/bolt.ts';
import type { GenerationAssignment } from '../../../catalog/generations/assignment.ts';
import { generationsWithLostRestore, pendingRestoredDataOf, type RestoredData } from '../../../catalog/generations/restored-data.ts';
import { isAccepted } from '../../../catalog/generations/states.ts';
import { compareFingerprints, saltOf } from '../../../catalog/history/fingerprints.ts';
import type { Catalog } from '../../../catalog/types.ts';

interface Snapshot {
  readonly db: Bolt;
  readonly clusterId: string;
  readonly revision: bigint;
  /** The revision of a damaged snapshot may be wrong. */
  readonly isIntact: boolean;
  /** It has no record of a client. */
  readonly isEmpty: boolean;
}

/** @returns how the snapshot shows that the restored data is lost; undefined if it does not */
export async function findRestoreLoss(
  catalog: Catalog,
  assignment: GenerationAssignment,
  snapshot: Snapshot,
  signal: AbortSignal,
): Promise<string | undefined> {
  if (continuesLoss(catalog, assignment)) return 'its first backup lacked that data';
  const restored = assignment.announced ? pendingRestoredDataOf(catalog, snapshot.clusterId) : undefined;
  if (restored === undefined || !snapshot.isIntact) return undefined;
  if (snapshot.revision < restored.revision) return `it is at revision ${snapshot.revision}, but was restored at ${restored.revision}`;
  const lacksWrites = snapshot.isEmpty && (await lacksRestoredWrites(catalog, restored, snapshot, signal));
  return lacksWrites ? 'no client has written to it' : undefined;
}

/** Retention may remove the first backup of the generation, so each one repeats the mark until an operator accepts it. */
function continuesLoss({ backups, generations }: Catalog, { generationId, accepts }: GenerationAssignment): boolean {
  const isUnaccepted = accepts === undefined && generations.some((each) => each.id === generationId && !isAccepted(each));
  return isUnaccepted && generationsWithLostRestore(backups).has(generationId);
}

/**
 * A filter, or a compaction after all leases have expired, also leaves no record of a client. But neither puts another
 * record at a restored revision, as etcd-warden's own writes to an empty cluster do.
 */
async function lacksRestoredWrites({ backups }: Catalog, restored: RestoredData, { db }: Snapshot, signal: AbortSignal): Promise<boolean> {
  const source = backups.find(({ id }) => id === restored.sourceId)?.manifest;
  const records = await db.bucket('key', signal);
  if (source?.history === undefined || source.empty === true || records === undefined) return false;
  // With this compact revision, a missing record counts as no difference.
  const range = { revision: restored.sourceRevision, compactRevision: restored.sourceRevision };
  const comparison = await compareFingerprints(source.history.records, records, range, { salt: saltOf(source), signal });
  return comparison.kind === 'other';
}
