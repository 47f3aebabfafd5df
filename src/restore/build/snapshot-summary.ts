/** Reads a few pages of a snapshot, for the plan and for early refusals. Only a full read proves that the snapshot is intact. */
import { openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { isAuthEnabled, readRootUsers, type RootUser } from '../../mvcc/auth.ts';
import { readHead, type Head } from '../../mvcc/head.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { isKubernetesKey } from '../../mvcc/kubernetes.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { openRecords } from '../../mvcc/records.ts';
import { mainOf } from '../../mvcc/revision.ts';
import type { RecordSource } from '../../mvcc/record-source.ts';
import { findLeasedKeys } from './leased-keys.ts';

export interface SnapshotSummary {
  readonly head: Head;
  readonly kubernetes: boolean;
  readonly auth: boolean;
  /** Empty while authentication is disabled. */
  readonly rootUsers: readonly RootUser[];
  readonly members: readonly StoredMember[];
  /** One key for each lease. Undefined if unknown. They are not read for Kubernetes, which elects no leader by a lease. */
  readonly leasedKeys: readonly Buffer[] | undefined;
}

/**
 * The number of samples after the first. Each may cost a request to a store. In a Kubernetes cluster nearly every
 * record belongs to Kubernetes, so the first sample is enough.
 */
const SAMPLES = 6n;

export async function summarizeSnapshot(file: RandomAccess, signal: AbortSignal): Promise<SnapshotSummary> {
  const db = await openBolt(file, signal);
  const head = await readHead(db, signal);
  const auth = await isAuthEnabled(db, signal);
  const kubernetes = await sampleHasKubernetes(await openRecords(db, signal), head.revision, signal);
  return {
    head,
    kubernetes,
    auth,
    rootUsers: auth ? await readRootUsers(db, signal) : [],
    members: (await readStoredMembers(db, signal)).members,
    leasedKeys: kubernetes ? undefined : await findLeasedKeys(db, head.revision, signal),
  };
}

/** Records are sorted by revision, so samples at equal revision intervals are spread over the file. */
async function sampleHasKubernetes(records: RecordSource, end: bigint, signal: AbortSignal): Promise<boolean> {
  let begin = 0n;
  for (let sample = 0n; sample <= SAMPLES; sample += 1n) {
    const from = begin + ((end - begin) * sample) / SAMPLES;
    for await (const batch of records.records({ from, signal })) {
      if (batch.some(({ value }) => hasKubernetesKey(value))) return true;
      if (sample === 0n) begin = mainOf(batch[0]!.key);
      break;
    }
  }
  return false;
}

function hasKubernetesKey(value: Buffer): boolean {
  const key = keyOf(value);
  return isKubernetesKey(key, 0, key.length);
}
