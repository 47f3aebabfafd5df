/** Writes change log segments as the recorder does, but exactly when a test needs them. */
import { zstdCompressSync } from 'node:zlib';
import { RevisionChain } from '../../../src/changes/recorder/revision-chain.ts';
import {
  encodeHash,
  encodeHeader,
  encodeLease,
  encodeTime,
  PREFIX,
  revisionLengthAt,
  SEGMENT_SCHEMA,
} from '../../../src/changes/segments/frames.ts';
import { segmentKey } from '../../../src/changes/segments/segments.ts';
import { SegmentWriter } from '../../../src/changes/segments/signature.ts';
import { withMember } from '../../../src/etcd/client/member-client.ts';
import type { Signer } from '../../../src/format/signatures.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { watchMember } from '../../../src/etcd/client/watch.ts';
import { mainOf } from '../../../src/mvcc/revision.ts';
import { seededBytes } from './manifests.ts';

export interface SegmentContent {
  readonly cluster?: string;
  readonly lineage: string;
  readonly first: bigint;
  readonly last: bigint;
  /** The entries between the header and the end marker. */
  readonly entries: readonly Buffer[];
  readonly records: number;
  readonly signer?: Signer | undefined;
}

export interface WrittenSegment {
  readonly key: string;
  readonly body: Buffer;
}

const random = seededBytes(11);

/**
 * Options for a cluster whose daemon only records the change log. Leader election is off, because it would wait for a
 * killed daemon's lease to expire.
 */
export function recordsOnly(directory: string) {
  const [off, never] = [{ schedule: 'off' }, { enabled: false }];
  return {
    coordinate: false,
    backup: { ...off, stores: ['local'] },
    index: never,
    proof: never,
    verify: off,
    doctor: off,
    maintenance: never,
    changes: { keep: '1h', every: '1s', folder: directory },
  };
}

export function writeSegment({ cluster = 'default', lineage, first, last, entries, records, signer }: SegmentContent): WrittenSegment {
  const header = { schema: SEGMENT_SCHEMA, tool: 'test', cluster, clusterId: '1', lineage, first: String(first) };
  const parts: Buffer[] = [];
  const writer = new SegmentWriter({ write: (part) => void parts.push(part) }, signer);
  for (const part of [encodeHeader(header), ...entries]) void writer.write(part);
  void writer.end(last, records);
  const plain = Buffer.concat(parts);
  return { key: segmentKey(cluster, { generationId: lineage, first, last, encrypted: false }, random), body: zstdCompressSync(plain) };
}

/** Reads the changes after `from` from a member's history, as if the newest had just arrived. */
export async function recordChanges(
  access: ClusterAccess,
  {
    from,
    lineage,
    leases = [],
    isLive = false,
    ...signing
  }: Pick<SegmentContent, 'cluster' | 'signer'> & {
    readonly from: bigint;
    readonly lineage: string;
    /** Gives the first revision a time mark of its own, as a recorder does that was not away. */
    readonly isLive?: boolean;
    readonly leases?: readonly (readonly [bigint, bigint])[];
  },
): Promise<WrittenSegment & { readonly last: bigint }> {
  const endpoint = access.endpoints[0]!;
  const { revision, clusterId } = await withMember(access, endpoint, (client) => client.status());
  const chain = new RevisionChain(clusterId, from);
  const entries: Buffer[] = [];
  let records = 0;
  await watchMember(access, {
    endpoint,
    from: from + 1n,
    signal: AbortSignal.timeout(60_000),
    progressIntervalMs: 10_000,
    onResponse(response) {
      const taken = chain.take(response);
      if (taken.broken !== undefined) throw new Error(`the chain of changes is broken: ${taken.broken.reason}`);
      entries.push(...taken.entries);
      records += taken.records;
      return taken.last >= revision ? 'stop' : undefined;
    },
  });
  const { hash } = await withMember(access, endpoint, (client) => client.hashKv(revision, { timeoutMs: 5000 }));
  if (isLive) {
    const second = entries.findIndex((entry) => revisionLengthAt(entry, 0) > 0 && mainOf(entry.subarray(PREFIX)) > from + 1n);
    if (second !== -1) entries.splice(second, 0, encodeTime(Date.now(), from + 1n));
  }
  entries.push(...leases.map(([id, ttl]) => encodeLease(id, ttl)), encodeTime(Date.now(), revision), encodeHash(revision, -1n, hash));
  return { last: revision, ...writeSegment({ ...signing, lineage, first: from + 1n, last: revision, entries, records }) };
}
