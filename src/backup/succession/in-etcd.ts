/** Reads and writes the succession records in `<prefix>/succession`. */
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import { FailoverClient } from '../../etcd/kv/failover-client.ts';
import { ownKey } from '../../etcd/kv/own-keys.ts';
import { readKey, swapKey } from '../../etcd/kv/single-key.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { decodeSuccessions, encodeSuccessions, isKnownTo, mergeSuccessions, type Succession } from '../../format/succession.ts';
import { graphOf } from '../../format/succession-graph.ts';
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
