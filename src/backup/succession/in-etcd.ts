/** The succession records in `<prefix>/succession`, and the number of voters that a restored cluster had before. */
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import { FailoverClient } from '../../etcd/kv/failover-client.ts';
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { readKey, swapKey, writeKey } from '../../etcd/kv/single-key.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { hexId, integer, record } from '../../format/json-readers.ts';
import { parseJson } from '../../format/manifest.ts';
import { graphOf } from '../../format/succession-graph.ts';
import { decodeSuccessions, encodeSuccessions, isKnownTo, mergeSuccessions, type Succession } from '../../format/succession.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';

export interface KeyOptions {
  readonly keyPrefix: string;
  readonly signal: AbortSignal;
}

export interface ServedSuccessions {
  /** The cluster that served the key, in hex. */
  readonly clusterId: string;
  /** The recovery that created this cluster, if one did. */
  readonly own: Succession | undefined;
  /** All records that concern this cluster, oldest first. */
  readonly records: readonly Succession[];
}

/**
 * Reads the records from one member. This works without quorum, unless a password is needed.
 * @throws WardenError if the member does not respond, or the user may not read the key
 */
export async function readSuccession(access: ClusterAccess, endpoint: string, options: KeyOptions): Promise<ServedSuccessions> {
  const request = { key: Buffer.from(ownKey(options.keyPrefix, 'succession')), serializable: true };
  const page = await withMember(access, endpoint, (client) => client.page(request, options.signal));
  const clusterId = hex(page.clusterId);
  const found = page.records.flatMap((bytes) => decodeSuccessions(parseKeyValue(bytes).value));
  const records = recordsConcerning(clusterId, found);
  return { clusterId, own: records.findLast(({ successor }) => successor === clusterId), records };
}

/**
 * Adds to the key whatever the records know beyond it. Repeating the call changes nothing.
 * @param clusterId in hex; endpoints of other clusters are not written to
 * @returns the records that concern the cluster, as the key now has them
 * @throws WardenError if that cluster does not accept the write
 */
export async function writeSuccessions(
  access: ClusterAccess,
  clusterId: string,
  records: readonly Succession[],
  { keyPrefix, signal }: KeyOptions,
): Promise<Succession[]> {
  const key = ownKey(keyPrefix, 'succession');
  const client = new FailoverClient(access, { clusterId: BigInt(`0x${clusterId}`) });
  try {
    return await client.run(`recording ${key}`, signal, async (attempt) => {
      // The deadline of the attempt bounds this loop.
      for (let found = await readKey(attempt, key); ;) {
        const present = found === undefined ? [] : decodeSuccessions(found.value);
        const value = encodeSuccessions(recordsConcerning(clusterId, [...present, ...records]));
        const wanted = decodeSuccessions(Buffer.from(value));
        if (wanted.every((each) => isKnownTo(present, each))) return recordsConcerning(clusterId, present);
        const swapped = await swapKey(attempt, { key, value, modRevision: found?.modRevision ?? 0n });
        if (swapped.done) return recordsConcerning(clusterId, wanted);
        found = swapped.found;
      }
    });
  } finally {
    client.close();
  }
}

/** Merges the copies, and leaves out the records of other families. */
export function recordsConcerning(clusterId: string, copies: readonly Succession[]): Succession[] {
  return graphOf(mergeSuccessions(copies)).familyOf(clusterId).records;
}

// Compares the size of a restored cluster with its size before. The size that an operator accepted is in `<prefix>/voters`.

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
