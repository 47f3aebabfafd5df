/** Gathers the evidence for the account: compares the last records that two histories should have in common. */
import { withFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { fingerprintOf } from '../../catalog/history/fingerprints.ts';
import { firstRecordOf } from '../../changes/recorder/revision-chain.ts';
import { TAIL_REVISIONS } from '../../changes/segments/frames.ts';
import { asError } from '../../errors.ts';
import { watchMember } from '../../etcd/client/watch.ts';
import type { WatchResponse } from '../../etcd/transport/watch-parser.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { type HistoryComparison, parseFingerprint, SAME_HISTORY, unknownBecause } from '../../format/history-comparison.ts';
import { encodeRevision, isRevision, mainOf, subOf } from '../../mvcc/revision.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { accountOf } from './account/account.ts';
import { compareDigests, type Digests, evidenceOf } from './account/evidence.ts';
import type { LossAccount, Omission, OtherHistory } from './account/types.ts';

const COMPARE_TIMEOUT_MS = 5_000;
/** Revision 1 has no record. */
const FIRST_WRITE = 2n;
/** The default of etcd's `--max-txn-ops`. One deletion can have millions of records. */
const MAX_RECORDS_PER_REVISION = 128;

type ReadableRecords = Exclude<Records, { kind: 'unreadable' }>;

/** The revisions to compare. Both ends are inclusive. */
interface Sample {
  readonly first: bigint;
  readonly last: bigint;
  readonly salt: string;
}

/** @throws only when the signal aborts */
export async function readAccount(
  kept: DataCopy,
  others: readonly DataCopy[],
  signal: AbortSignal,
  omissions: readonly Omission[] = [],
): Promise<LossAccount> {
  return accountOf(kept.history, await compareCopies(kept, others, signal), omissions);
}

/** @throws only when the signal aborts */
export function compareCopies(kept: DataCopy, others: readonly DataCopy[], signal: AbortSignal): Promise<OtherHistory[]> {
  return Promise.all(others.map(async (other) => ({ ...other.history, evidence: evidenceOf(await compareCopy(kept, other, signal)) })));
}

/**
 * Fingerprints the first record of each of the last revisions.
 * @returns nothing if they cannot be read
 * @throws only when the signal aborts
 */
export async function readNewestFingerprints(copy: DataCopy, salt: string, signal: AbortSignal): Promise<string[]> {
  const { records } = copy;
  const sample = sampleOf(copy, copy);
  if (sample === undefined || records.kind === 'unreadable') return [];
  try {
    const digests = await withTimeout(COMPARE_TIMEOUT_MS, signal, (limited) => readDigests(records, { ...sample, salt }, limited));
    return [...digests.values()].flatMap(([first]) => first ?? []);
  } catch {
    signal.throwIfAborted();
    return [];
  }
}

async function compareCopy(kept: DataCopy, other: DataCopy, signal: AbortSignal): Promise<HistoryComparison> {
  const [ours, theirs] = [kept.records, other.records];
  if (theirs.kind === 'unreadable') return unknownBecause('unreadable', theirs.reason);
  if (ours.kind === 'unreadable') return unknownBecause('unreadable', `the kept data cannot be compared: ${ours.reason}`);
  if (ours.kind === 'stored' && theirs.kind === 'stored') {
    if (ours.branch === theirs.branch) return SAME_HISTORY;
    if (ours.salt !== theirs.salt) return unknownBecause('not-compared', 'it is of another cluster');
  }
  const sample = sampleOf(kept, other);
  if (sample === undefined) return unknownBecause('no-overlap', 'they have no revision in common');
  try {
    const [ourDigests, theirDigests] = await withTimeout(COMPARE_TIMEOUT_MS, signal, (limited) =>
      Promise.all([readDigests(ours, sample, limited), readDigests(theirs, sample, limited)]),
    );
    return compareDigests(ourDigests, theirDigests, sample.last);
  } catch (error) {
    signal.throwIfAborted();
    return unknownBecause('unreadable', `the comparison failed: ${asError(error).message}`);
  }
}

function sampleOf(one: DataCopy, other: DataCopy): Sample | undefined {
  if (one.history.revision === undefined || other.history.revision === undefined) return undefined;
  const ends = [BigInt(one.history.revision), BigInt(other.history.revision)] as const;
  const last = ends[0] < ends[1] ? ends[0] : ends[1];
  if (last < FIRST_WRITE) return undefined;
  const first = last - BigInt(TAIL_REVISIONS);
  // Stored fingerprints have their salt already.
  const stored = [one.records, other.records].find((records) => records.kind === 'stored');
  return { first: first < FIRST_WRITE ? FIRST_WRITE : first, last, salt: stored?.salt ?? '' };
}

async function readDigests(records: ReadableRecords, sample: Sample, signal: AbortSignal): Promise<Digests> {
  if (records.kind === 'database') return readFromDatabase(records.path, sample, signal);
  if (records.kind === 'member') return readFromMember(records, sample, signal);
  const digests = new Map<bigint, string[]>();
  for (const text of records.fingerprints) {
    const fingerprint = parseFingerprint(text);
    if (fingerprint !== undefined) addDigest(digests, fingerprint, () => text);
  }
  return digests;
}

function addDigest(
  digests: Map<bigint, string[]>,
  { main, sub }: { readonly main: bigint; readonly sub: bigint },
  digest: () => string,
): void {
  if (sub >= MAX_RECORDS_PER_REVISION) return;
  const ofRevision = digests.get(main) ?? [];
  ofRevision[Number(sub)] = digest();
  digests.set(main, ofRevision);
}

function readFromDatabase(path: string, { first, last, salt }: Sample, signal: AbortSignal): Promise<Digests> {
  return withFile(path, async (file) => {
    const digests = new Map<bigint, string[]>();
    const bucket = await (await openBolt(file, signal)).bucket('key', signal);
    if (bucket === undefined) return digests;
    const from = encodeRevision({ main: first, sub: 0n, tombstone: false });
    for await (const batch of bucket.batches({ from, signal })) {
      for (const record of batch) {
        if (!isRevision(record.key) || mainOf(record.key) > last) return digests;
        addDigest(digests, { main: mainOf(record.key), sub: subOf(record.key) }, () => fingerprintOf(record, salt));
      }
    }
    return digests;
  });
}

/** A watch replays old revisions, also on a member without a quorum. */
async function readFromMember(member: Extract<Records, { kind: 'member' }>, sample: Sample, signal: AbortSignal): Promise<Digests> {
  const digests = new Map<bigint, string[]>();
  let compacted = 0n;
  const onResponse = ({ events, canceled, compactRevision, fragment }: WatchResponse): 'stop' | undefined => {
    compacted = compactRevision;
    for (const event of events) {
      const { main, value } = firstRecordOf(event);
      if (main > sample.last) return 'stop';
      // The events of a revision arrive in the order of their sub-revisions.
      const revision = { main, sub: BigInt(digests.get(main)?.length ?? 0), tombstone: event.deleted };
      addDigest(digests, revision, () => fingerprintOf({ key: encodeRevision(revision), value }, sample.salt));
    }
    const isComplete = digests.has(sample.last) && !fragment;
    return isComplete || canceled ? 'stop' : undefined;
  };
  const { access, endpoint } = member;
  // etcd may have only a part of the revision at which it compacted, so the watch starts one revision early.
  const from = sample.first - 1n;
  await watchMember(access, { endpoint, from, signal, onResponse, progressIntervalMs: COMPARE_TIMEOUT_MS, needsLeader: false });
  if (compacted > from && compacted < sample.last) return readFromMember(member, { ...sample, first: compacted + 1n }, signal);
  digests.delete(from);
  return digests;
}

/** Where the records of a history can be read. */
type Records =
  | { readonly kind: 'database'; readonly path: string }
  | { readonly kind: 'member'; readonly access: ClusterAccess; readonly endpoint: string }
  /** A backup, with or without the change log after it. `branch` is equal for those that were checked to continue each other. */
  | { readonly kind: 'stored'; readonly branch: string; readonly salt: string; readonly fingerprints: readonly string[] }
  /** `reason` completes "because ...". */
  | { readonly kind: 'unreadable'; readonly reason: string };

/** A history that has yet to be compared. */
export interface DataCopy {
  readonly history: Omit<OtherHistory, 'evidence'>;
  readonly records: Records;
}
