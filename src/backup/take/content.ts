/** Checks that a snapshot has the data that is expected: that of a restore, and that of the clients. */
import { createScratch } from '../../archive/scratch.ts';
import type { Bolt } from '../../boltdb/bolt.ts';
import type { GenerationAssignment } from '../../catalog/generations/assignment.ts';
import { generationsWithLostRestore, pendingRestoredDataOf, type RestoredData } from '../../catalog/generations/restored-data.ts';
import { isAccepted } from '../../catalog/generations/states.ts';
import { compareFingerprints, saltOf } from '../../catalog/history/fingerprints.ts';
import type { Catalog } from '../../catalog/types.ts';
import { hasOnlyV2Directories, probeV2Api, type V2Api } from '../../etcd/client/http-json.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { isOwnLease, ownKeys } from '../../etcd/kv/own-keys.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { readLeaseIds } from '../../mvcc/leases.ts';
import { openRecords } from '../../mvcc/records.ts';
import { isRevision } from '../../mvcc/revision.ts';
import { liveRecords } from '../../mvcc/state.ts';
import { count } from '../../util/words.ts';
import type { SnapshotRun } from './backup-run.ts';
import type { AttemptResult } from './snapshot.ts';

// Checks that the first backup after a restore has the restored data. Key counts decide nothing, because leases expire.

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

/** Whether a client has written to this database. The key count cannot show that, because it includes etcd-warden's own keys. */
export async function hasClientRecords(db: Bolt, keyPrefix: string, signal: AbortSignal): Promise<boolean> {
  const isOwn = ownKeys(keyPrefix);
  const records = await db.bucket('key', signal);
  if (records === undefined) return false;
  for await (const batch of records.batches({ signal })) {
    if (batch.some(({ key, value }) => isRevision(key) && !isOwn(keyOf(value)))) return true;
  }
  return false;
}

export async function countClientLeases(db: Bolt, signal: AbortSignal): Promise<number> {
  let leases = 0;
  for await (const id of readLeaseIds(db, signal)) if (!isOwnLease(id)) leases += 1;
  return leases;
}

// A snapshot contains only the v3 data. Up to etcd 3.5, clients such as older Patroni and flannel can use the v2 store instead.

export interface V2Data extends V2Api {
  /** A member that serves the data. */
  readonly endpoint: string;
}

/** etcd-warden keeps a few keys for each cluster name and host. A database with more has keys of clients, and needs no search. */
const MAX_OWN_KEYS = 1000;

/** Queries all members, because each has its own `--enable-v2` flag. */
export async function warnOfV2Data({ access, view, warn }: SnapshotRun, signal: AbortSignal): Promise<V2Data | undefined> {
  const old = statusesOf(view).filter(({ version }) => /^3\.[0-5]\./.test(version));
  const probes = old.map(async ({ endpoint }) => {
    const api = await probeV2Api(access, endpoint, signal).catch(() => undefined);
    return api && { ...api, endpoint };
  });
  const data = (await Promise.all(probes)).find((each) => each !== undefined && each.entries !== 0);
  if (data === undefined) return undefined;
  warn(
    'v2-data-not-backed-up',
    data.entries === undefined
      ? 'the v2 API is enabled and its keys cannot be listed; the backup contains no data of the v2 store'
      : `the v2 store has ${count(data.entries, 'top-level entry', 'top-level entries')}; the backup contains none of that data`,
  );
  return data;
}

/**
 * Beside v3 data, v2 keys are often leftovers of a migration. Without v3 data, they are all that the cluster has.
 * @param directory for temporary files
 */
export async function warnIfOnlyV2Data(
  { access, cluster, warn }: SnapshotRun,
  { endpoint }: V2Data,
  { db, head, scanResult }: AttemptResult,
  directory: string,
  signal: AbortSignal,
): Promise<void> {
  if ('failure' in scanResult || scanResult.keyCount > MAX_OWN_KEYS) return;
  const isOwn = ownKeys(cluster.keyPrefix);
  const scratch = createScratch(directory, { encrypted: true });
  for await (const batch of liveRecords(await openRecords(db, signal), head, head.revision, { scratch, signal }))
    if (batch.some(({ value }) => !isOwn(keyOf(value)))) return;
  if (await hasOnlyV2Directories(access, endpoint, signal)) return;
  warn(
    'only-v2-data',
    "the backup has none of the clients' data, because they use only the v2 API: move them to the v3 API, or delete v2 keys that are no longer used. Until then, save the output of `curl ENDPOINT/v2/keys?recursive=true`",
  );
}
