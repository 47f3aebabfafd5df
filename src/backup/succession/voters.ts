/** Compares the size of a restored cluster with its size before. The size that an operator accepted is in `<prefix>/voters`. */
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import { FailoverClient } from '../../etcd/kv/failover-client.ts';
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { writeKey } from '../../etcd/kv/single-key.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { hexId, integer, record } from '../../format/json-readers.ts';
import { parseJson } from '../../format/manifest.ts';
import type { Succession } from '../../format/succession.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import type { KeyOptions } from './in-etcd.ts';

export interface AcceptedSize {
  readonly clusterId: string;
  readonly voters: number;
}

interface KnownSizes {
  /** The size before a restore, for a cluster that no recovery created. */
  readonly restored?: number | undefined;
  readonly accepted?: AcceptedSize | undefined;
  /** The largest size since the restore, by cluster ID. */
  readonly reached?: Readonly<Record<string, number>> | undefined;
}

/** Returns 0 once the cluster has regained its size. A second recovery before that does not lower the expectation. */
export function expectedVoters(records: readonly Succession[], clusterId: string, { restored = 0, accepted, reached }: KnownSizes): number {
  const own = records.findLast(({ successor }) => successor === clusterId);
  const earlier = records.filter((each) => each !== own);
  const before = own === undefined ? restored : Math.max(own.voters, expectedVoters(earlier, own.predecessor, { accepted, reached }));
  if ((reached?.[clusterId] ?? 0) >= before) return 0;
  return accepted?.clusterId === clusterId ? accepted.voters : before;
}

/** Returns undefined if the key is missing or cannot be read. */
export async function readAcceptedSize(access: ClusterAccess, endpoint: string, options: KeyOptions): Promise<AcceptedSize | undefined> {
  try {
    const request = { key: Buffer.from(ownKey(options.keyPrefix, 'voters')), serializable: true };
    const [found] = (await withMember(access, endpoint, (client) => client.page(request, options.signal))).records;
    return found && record<AcceptedSize>({ clusterId: hexId, voters: integer })(parseJson(parseKeyValue(found).value), '');
  } catch {
    return undefined;
  }
}

/** @throws WardenError if the cluster does not accept the write */
export async function acceptSize(
  access: ClusterAccess,
  { clusterId, voters }: ClusterView,
  { keyPrefix, signal }: KeyOptions,
): Promise<void> {
  const key = ownKey(keyPrefix, 'voters');
  const client = new FailoverClient(access, { clusterId });
  try {
    await client.run(`recording ${key}`, signal, (attempt) =>
      writeKey(attempt, key, JSON.stringify({ clusterId: hex(clusterId), voters })),
    );
  } finally {
    client.close();
  }
}
