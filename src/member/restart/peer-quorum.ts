/** Finds out whether the other members have a quorum, if the restarted member is the only endpoint and does not respond. */
import { readDatabaseFacts } from '../../data-dir/database-facts.ts';
import { accessThrough, withoutLogin } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { hex } from '../../etcd/ids.ts';
import { dialRefusalReason } from '../../etcd/transport/endpoint.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { orUndefined } from '../../util/fallback.ts';
import { checkDirectly } from './direct-check.ts';

/** Queries the voters that the database of the member lists. It sends no password and no token. */
export async function peersHaveQuorum({ identity, effective }: EtcdInstance, access: ClusterAccess, signal: AbortSignal): Promise<boolean> {
  if (!access.discover || identity === undefined || effective.readAt === undefined) return false;
  const { clusterId, memberId } = identity;
  const credentials = credentialsOf(access);
  const mayDial = (url: string): boolean =>
    orUndefined(() => dialRefusalReason(credentials.parse(url), credentials.endpoints) === undefined) === true;
  async function servesReads({ id, clientUrls }: StoredMember): Promise<boolean> {
    const accesses = clientUrls.filter(mayDial).map((url) => accessThrough(withoutLogin(access), [url]));
    const { state } = await checkDirectly(accesses, { identity: { clusterId, memberId: hex(id) }, raftIndex: 0n }, signal);
    return state === 'caught-up';
  }
  const database = await readDatabaseFacts(effective.readAt.dataDir, signal);
  const peers = database?.members.filter(({ id, isLearner }) => !isLearner && hex(id) !== memberId) ?? [];
  const results = await Promise.all(peers.map(servesReads));
  return results.includes(true);
}
