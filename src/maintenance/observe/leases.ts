/** Finds the shortest lease of the cluster's clients, which limits how long the whole cluster may pause. */
import { ownKey, ownRange } from '../../etcd/kv/own-keys.ts';
import { type MemberClient, withMember } from '../../etcd/client/member-client.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { parseKeyValue } from '../../mvcc/key-value.ts';
import type { ClusterState } from '../planner/types.ts';
import { minimum } from '../../util/arrays.ts';

/** The leader lists the leases in the order of their expiry (Leases in lease/lessor.go), so the short ones come first. */
const MAX_LEASES = 100;

/** @returns undefined if the leases cannot be read */
export async function fetchLeases(
  access: ClusterAccess,
  keyPrefix: string,
  { members }: Pick<ClusterState, 'members'>,
  signal: AbortSignal,
): Promise<ClusterState['leases']> {
  const leader = members.find((member) => member.id === member.leader);
  if (leader === undefined) return undefined;
  try {
    return await withMember(access, leader.endpoint, async (client) => {
      const ids = await client.leases(MAX_LEASES, signal);
      const own = await fetchOwnLeases(client, keyPrefix, signal);
      const leases = await Promise.all(ids.filter((id) => !own.has(id)).map((id) => client.leaseTtl(id, signal)));
      const ttlsMs = leases.filter(({ left }) => left >= 0n).map(({ granted }) => Number(granted) * 1000);
      return { shortestTtlMs: ttlsMs.length === 0 ? undefined : minimum(ttlsMs) };
    });
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** The lock's lease is chosen to outlast the pause, and a daemon that loses its lease campaigns again. */
async function fetchOwnLeases(client: MemberClient, prefix: string, signal: AbortSignal): Promise<ReadonlySet<bigint>> {
  const [key, rangeEnd] = ownRange(prefix, 'leader');
  const pages = await Promise.all([
    client.page({ key: Buffer.from(ownKey(prefix, 'lock')) }, signal),
    client.page({ key, rangeEnd, limit: BigInt(MAX_LEASES) }, signal),
  ]);
  return new Set(pages.flatMap(({ records }) => records.map((record) => parseKeyValue(record).lease)));
}
