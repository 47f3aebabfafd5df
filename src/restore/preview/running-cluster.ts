/** Reads the running cluster as one side of a comparison. */
import { openBolt } from '../../boltdb/bolt.ts';
import { TAIL_REVISIONS } from '../../changes/segments/frames.ts';
import { WardenError } from '../../errors.ts';
import { MemberClient } from '../../etcd/client/member-client.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { type ComparisonRead, readComparisonPages, spanOf } from '../../etcd/kv/live-range.ts';
import { keyText, type LiveKey } from '../../etcd/kv/keys-client.ts';
import { isAnyPageBounded, NUL, type Page, type Range, readPages } from '../../etcd/kv/pages.ts';
import type { PageRequest, RangePage } from '../../etcd/transport/codecs.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { DiffSide } from '../../inspect/diff.ts';
import { withFallbackOnTimeout } from '../../inspect/live.ts';
import type { SameEtcdRequest } from '../../inspect/same-etcd.ts';
import type { OpenedSnapshot } from '../../inspect/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { encodeRevision, isRevision, isTombstone, mainOf } from '../../mvcc/revision.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { digestOf, type PreviewKey } from './compare.ts';

export interface RunningCluster {
  readonly clusterId: bigint;
  readonly revision: bigint;
  /** Without quorum, a single member responds, and it may be missing the latest writes. */
  readonly quorum: boolean;
  readonly live: SameEtcdRequest['live'];
  /** Checks whether the cluster has different changes at the backup's revisions, which means that it was rolled back. */
  readonly hasDiverged: (backup: OpenedSnapshot, revision: bigint) => Promise<boolean>;
  /**
   * @param values whether to read the values too, which puts much more load on the cluster
   * @param other the data with which the cluster is compared
   */
  side(values: boolean, other: DiffSide): DiffSide<PreviewKey>;
  close(): void;
}

interface PinnedMember extends Pick<RangePage, 'clusterId' | 'revision'> {
  readonly member: MemberClient;
  readonly allowsLargePages: boolean;
}

/** A plan should not wait for a cluster that has lost quorum. */
const PROBE_TIMEOUT_MS = 2_500;

/** @throws WardenError if no member responds, or if the endpoints belong to different clusters */
export async function openRunningCluster(access: ClusterAccess, signal: AbortSignal): Promise<RunningCluster> {
  const probeAccess: ClusterAccess = { ...access, requestTimeoutMs: PROBE_TIMEOUT_MS, dialTimeoutMs: PROBE_TIMEOUT_MS, discover: false };
  const { members, quorum } = await probeCluster(probeAccess, { signal, reads: true });
  const [best] = members
    .filter(({ status }) => status !== undefined)
    .toSorted((a, b) => Number(a.readMs === undefined) - Number(b.readMs === undefined) || Number(b.status!.revision - a.status!.revision));
  const member = new MemberClient(access, best?.endpoint ?? '');
  try {
    const request = { key: NUL, rangeEnd: NUL, limit: 1n, keysOnly: true, serializable: !quorum };
    const { clusterId, revision } = await withTimeout(PROBE_TIMEOUT_MS, signal, (deadline) => member.page(request, deadline));
    // The size from the probe may lack the latest writes. Without a size, the comparison is only slower.
    const status = await withTimeout(PROBE_TIMEOUT_MS, signal, (deadline) => member.status(deadline)).catch(() => undefined);
    const allowsLargePages = status !== undefined && isAnyPageBounded(status, revision);
    const pinned: PinnedMember = { member, clusterId, revision, allowsLargePages };
    const hasDiverged = async (snapshot: OpenedSnapshot, last: bigint): Promise<boolean> => {
      const range = rangeOf(pinned, {}, signal);
      return haveLastWritesChanged(snapshot, last, range, signal).catch(() => {
        signal.throwIfAborted();
        return false;
      });
    };
    return { ...clusterReader(pinned, signal), hasDiverged, quorum, close: () => member.close() };
  } catch (error) {
    member.close();
    throw error;
  }
}

/** One member serves all reads from its local data, without contacting the other members. */
function clusterReader(pinned: PinnedMember, signal: AbortSignal): Omit<RunningCluster, 'hasDiverged' | 'quorum' | 'close'> {
  const { member, clusterId, revision } = pinned;
  return {
    clusterId,
    revision,
    live: {
      async read(keys) {
        const pages = await Promise.all(keys.map((key) => member.page({ key, revision, serializable: true }, signal)));
        const found = pages.flatMap(({ records }) => records.map(parseKeyValue));
        return new Map<string, LiveKey>(found.map((each) => [keyText(each.key), each]));
      },
    },
    side: (values, other) => sideOf(pinned, values, other),
  };
}

function sideOf(pinned: PinnedMember, values: boolean, other: DiffSide): DiffSide<PreviewKey> {
  const common = { revision: pinned.revision, keysOnly: !values };
  const fast: DiffSide<PreviewKey> = {
    keys(bounds, signal) {
      const read: ComparisonRead = {
        range: (request, requestSignal) => rangeOf(pinned, common, requestSignal)(request),
        span: spanOf(bounds),
        expected: other.keys(bounds, signal),
        allowsLargePages: pinned.allowsLargePages,
      };
      return parsePages(readComparisonPages(read, signal), values);
    },
  };
  const slow: DiffSide<PreviewKey> = {
    keys: (bounds, signal) => parsePages(readPages(rangeOf(pinned, common, signal), spanOf(bounds)), values),
  };
  return withFallbackOnTimeout(fast, slow);
}

async function* parsePages(pages: AsyncIterable<Page>, values: boolean): AsyncGenerator<PreviewKey, void, undefined> {
  for await (const { records } of pages) {
    for (const record of records) {
      const { key, createRevision, modRevision, version, lease, value } = parseKeyValue(record);
      const common = { createRevision, modRevision, version, lease, value: notRead };
      if (!values) yield { ...common, key, valueBytes: undefined };
      // Copy the key, because a view would retain all values in its page.
      else yield { ...common, key: Buffer.from(key), valueBytes: value.length, digest: digestOf(value) };
    }
  }
}

function notRead(): never {
  throw new Error('the value was not read');
}

function rangeOf({ member, clusterId }: PinnedMember, common: PageRequest, signal: AbortSignal): Range {
  return async (request) => {
    const page = await member.page({ ...common, ...request, serializable: true }, signal);
    if (page.clusterId !== clusterId)
      throw new WardenError('cluster-ids-disagree', `${member.endpoint} now belongs to a different cluster`);
    return page;
  };
}

// Detects a rollback, after which etcd has reused the revisions of a backup for other writes. It reads single keys at
// those revisions, because a watch would make etcd load everything that was written since.

interface Write {
  readonly revision: bigint;
  readonly record: Buffer;
  readonly isDeletion: boolean;
}

/** A revision that is compacted or cannot be read shows no difference. */
async function haveLastWritesChanged({ file }: OpenedSnapshot, last: bigint, range: Range, signal: AbortSignal): Promise<boolean> {
  const bucket = await (await openBolt(file, signal)).bucket('key', signal);
  if (bucket === undefined) return false;
  const writes: Write[] = [];
  for (let main = last; main > 1n && main > last - BigInt(TAIL_REVISIONS); main--) {
    const from = encodeRevision({ main, sub: 0n, tombstone: false });
    for await (const [first] of bucket.batches({ from, signal })) {
      if (first === undefined) continue;
      // A compaction may have removed the record.
      const isWrite = isRevision(first.key) && mainOf(first.key) === main;
      if (isWrite) writes.push({ revision: main, record: Buffer.from(first.value), isDeletion: isTombstone(first.key) });
      break;
    }
  }
  // One difference proves a rollback, even if another read fails.
  const results = await Promise.allSettled(writes.map((write) => differs(range, write)));
  signal.throwIfAborted();
  return results.some((result) => result.status === 'fulfilled' && result.value);
}

async function differs(range: Range, { revision, record, isDeletion }: Write): Promise<boolean> {
  const { key, value } = parseKeyValue(record);
  // A revision bump writes a record without a key.
  if (key.length === 0) return false;
  const [found] = (await range({ key, revision })).records.map(parseKeyValue);
  if (isDeletion) return found !== undefined;
  return found?.modRevision !== revision || !found.value.equals(value);
}
