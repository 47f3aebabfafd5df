/** Reads the running cluster as one side of a comparison, with as little load on the cluster as possible. */
import { WardenError } from '../../errors.ts';
import { findLiveDifference } from '../../changes/recorder/live-records.ts';
import type { Manifest } from '../../format/types.ts';
import { keyText, type LiveKey } from '../../etcd/kv/keys-client.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { MemberClient } from '../../etcd/client/member-client.ts';
import type { RangePage } from '../../etcd/transport/range-page.ts';
import { withTimeout } from '../../util/timeouts.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { DiffSide } from '../../inspect/diff.ts';
import type { SameEtcdRequest } from '../../inspect/same-etcd.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import { digestOf, type PreviewKey } from './compare.ts';

export interface RunningCluster {
  readonly clusterId: bigint;
  readonly revision: bigint;
  /** Without quorum, a single member responds, and it may be missing the latest writes. */
  readonly quorum: boolean;
  readonly live: SameEtcdRequest['live'];
  /** Checks whether the cluster has different changes at the backup's revisions, which means that it was rolled back. */
  readonly hasDiverged: (manifest: Manifest) => Promise<boolean>;
  /** @param values whether to read the values too, which puts much more load on the cluster */
  side(values: boolean): DiffSide<PreviewKey>;
  close(): void;
}

interface PinnedMember extends Pick<RangePage, 'clusterId' | 'revision'> {
  readonly member: MemberClient;
}

/** A plan should not wait for a cluster that has lost quorum. */
const PROBE_TIMEOUT_MS = 2_500;

/** For etcd this is the lowest key, and as a range end it means "to the last key". */
const NUL = Buffer.alloc(1);

/** @throws WardenError if no member responds, or if the endpoints belong to different clusters */
export async function openRunningCluster(access: ClusterAccess, signal: AbortSignal): Promise<RunningCluster> {
  const probeAccess: ClusterAccess = { ...access, requestTimeoutMs: PROBE_TIMEOUT_MS, dialTimeoutMs: PROBE_TIMEOUT_MS, discover: false };
  const { members, quorum } = await probeCluster(probeAccess, { signal, reads: true });
  const [best] = members
    .filter(({ status }) => status !== undefined)
    .toSorted((a, b) => Number(a.readMs === undefined) - Number(b.readMs === undefined) || Number(b.status!.revision - a.status!.revision));
  const member = new MemberClient(access, best?.endpoint ?? '');
  const { endpoint } = member;
  try {
    const request = { key: NUL, rangeEnd: NUL, limit: 1n, keysOnly: true, serializable: !quorum };
    const { clusterId, revision } = await withTimeout(PROBE_TIMEOUT_MS, signal, (deadline) => member.page(request, deadline));
    const hasDiverged = async (manifest: Manifest): Promise<boolean> => {
      const differing = await withTimeout(PROBE_TIMEOUT_MS, signal, (deadline) =>
        findLiveDifference(access, endpoint, manifest, deadline),
      ).catch(() => undefined);
      signal.throwIfAborted();
      return differing !== undefined;
    };
    return { ...clusterReader({ member, clusterId, revision }, signal), hasDiverged, quorum, close: () => member.close() };
  } catch (error) {
    member.close();
    throw error;
  }
}

/** One member serves all reads from its local data, without contacting the other members. */
function clusterReader(
  { member, clusterId, revision }: PinnedMember,
  signal: AbortSignal,
): Omit<RunningCluster, 'hasDiverged' | 'quorum' | 'close'> {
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
    side: (values) => ({
      async *keys(range, own) {
        for await (const records of readPages({ member, clusterId, revision }, range, !values, own)) {
          for (const record of records) {
            const { key, createRevision, modRevision, version, lease, value } = parseKeyValue(record);
            const common = { createRevision, modRevision, version, lease, value: notRead };
            if (!values) yield { ...common, key, valueBytes: undefined };
            // Copy the key, because a view would retain all values in its page.
            else yield { ...common, key: Buffer.from(key), valueBytes: value.length, digest: digestOf(value) };
          }
        }
      },
    }),
  };
}

function notRead(): never {
  throw new Error('the value was not read');
}

/** The target size of the values in one page. A member reads the values even if it sends only the keys. */
const PAGE_BYTES = 4 * 2 ** 20;
const FIRST_PAGE_KEYS = 16;
/** The page size that API servers use. */
const MAX_PAGE_KEYS = 500;

/** Prefetches the next page while the caller processes the current one. */
async function* readPages(
  { member, clusterId, revision }: PinnedMember,
  { from, to }: KeyRange,
  keysOnly: boolean,
  signal: AbortSignal,
): AsyncGenerator<readonly Buffer[], void, undefined> {
  const fetchPage = (key: Buffer, limit: number): Promise<RangePage> => {
    const pending = member.page({ key, rangeEnd: to ?? NUL, revision, limit: BigInt(limit), keysOnly, serializable: true }, signal);
    pending.catch(() => undefined); // awaited below, unless the caller has stopped
    return pending;
  };
  for (let next: Promise<RangePage> | undefined = fetchPage(from ?? NUL, keysOnly ? MAX_PAGE_KEYS : FIRST_PAGE_KEYS); next !== undefined;) {
    const { records, more, clusterId: other }: RangePage = await next;
    if (other !== clusterId) throw new WardenError('cluster-ids-disagree', `${member.endpoint} now belongs to a different cluster`);
    const last = records.at(-1);
    const bytes = records.reduce((sum, record) => sum + record.length, 0);
    const fitting = Math.max(1, Math.min(MAX_PAGE_KEYS, Math.floor((PAGE_BYTES * records.length) / Math.max(1, bytes))));
    next =
      more && last !== undefined ? fetchPage(Buffer.concat([parseKeyValue(last).key, NUL]), keysOnly ? MAX_PAGE_KEYS : fitting) : undefined;
    yield records;
  }
}
