/** Reads a few pages of a snapshot, for the plan and for early refusals. Only a full read proves that the snapshot is intact. */
import { type Bolt, openBolt } from '../../boltdb/bolt.ts';
import type { RandomAccess } from '../../boltdb/random-access.ts';
import { isAuthEnabled, readRootUsers, type RootUser } from '../../mvcc/auth.ts';
import { readHead, type Head } from '../../mvcc/head.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import { isKubernetesKey } from '../../mvcc/kubernetes.ts';
import { readStoredMembers, type StoredMember } from '../../mvcc/members.ts';
import { openRecords } from '../../mvcc/records.ts';
import { mainOf } from '../../mvcc/revision.ts';

export interface SnapshotSummary {
  readonly head: Head;
  readonly kubernetes: boolean;
  readonly auth: boolean;
  /** Empty while authentication is disabled. */
  readonly rootUsers: readonly RootUser[];
  readonly members: readonly StoredMember[];
  readonly hasRemovedMembers: boolean;
}

/**
 * The number of samples after the first. Each may cost a request to a store. In a Kubernetes cluster nearly every
 * record belongs to Kubernetes, so the first sample is enough.
 */
const SAMPLES = 6n;
const PAGE_CACHE_BYTES = 2 << 20;

/**
 * Independent lookups run concurrently, because each page may cost a round trip. Their errors keep a fixed order.
 * @param file must allow concurrent reads
 */
export async function summarizeSnapshot(file: RandomAccess, signal: AbortSignal): Promise<SnapshotSummary> {
  const db = await openBolt(withPageCache(file), signal);
  const [head, auth, first, { members, removed }] = await allInOrder([
    readHead(db, signal),
    isAuthEnabled(db, signal),
    readSample(db, 0n, signal),
    readStoredMembers(db, signal),
  ]);
  const kubernetes = first?.hasKubernetes === true || (await laterSampleHasKubernetes(db, first, head.revision, signal));
  const rootUsers = auth ? await readRootUsers(db, signal) : [];
  return { head, auth, members, hasRemovedMembers: removed.length > 0, kubernetes, rootUsers };
}

/** Like `Promise.all`, but leaves no work running, and throws the error that is first in the list. */
async function allInOrder<const Work extends readonly Promise<unknown>[]>(
  work: Work,
): Promise<{ -readonly [At in keyof Work]: Awaited<Work[At]> }> {
  await Promise.allSettled(work);
  return Promise.all(work);
}

/** All lookups start at the same upper pages, and the frames that they load would evict those from the cache of an archive. */
function withPageCache(file: RandomAccess): RandomAccess {
  const pages = new Map<string, Promise<Buffer>>();
  let cachedBytes = 0;
  return {
    size: file.size,
    read(offset, length, signal) {
      const name = `${offset}+${length}`;
      const known = pages.get(name);
      if (known !== undefined) return known;
      const page = file.read(offset, length, signal).then((bytes) => Buffer.from(bytes));
      cachedBytes += length;
      if (cachedBytes <= PAGE_CACHE_BYTES) pages.set(name, page);
      return page;
    },
  };
}

/** Records are sorted by revision, so samples at equal revision intervals are spread over the file. */
async function laterSampleHasKubernetes(db: Bolt, first: Sample | undefined, end: bigint, signal: AbortSignal): Promise<boolean> {
  if (first === undefined) return false;
  const starts: bigint[] = [];
  for (let sample = 1n; sample <= SAMPLES; sample += 1n) starts.push(first.revision + ((end - first.revision) * sample) / SAMPLES);
  for (const sample of await Promise.allSettled(starts.map((from) => readSample(db, from, signal)))) {
    if (sample.status === 'rejected') throw sample.reason;
    if (sample.value?.hasKubernetes === true) return true;
  }
  return false;
}

interface Sample {
  readonly revision: bigint;
  readonly hasKubernetes: boolean;
}

/** Reads the first leaf that has records from this revision on. */
async function readSample(db: Bolt, from: bigint, signal: AbortSignal): Promise<Sample | undefined> {
  const records = await openRecords(db, signal);
  for await (const batch of records.records({ from, signal }))
    return { revision: mainOf(batch[0]!.key), hasKubernetes: batch.some(({ value }) => hasKubernetesKey(value)) };
  return undefined;
}

function hasKubernetesKey(value: Buffer): boolean {
  const key = keyOf(value);
  return isKubernetesKey(key, 0, key.length);
}
