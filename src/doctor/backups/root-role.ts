/** Checks that the etcd user may take snapshots. A probe does not show that, because it needs no role. */
import { redactUser } from '../../etcd/client/etcdctl.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import type { CheckContext, Finding } from '../types.ts';

export async function checkRootRole({ view, access, context }: CheckContext): Promise<Finding[]> {
  const endpoint = view.members.find(({ readMs }) => readMs !== undefined)?.endpoint;
  if (endpoint === undefined) return [];
  // The members check reports a member that fails for another reason.
  const hasRole = await withMember(access, endpoint, (client) => client.hasRootRole(context.signal)).catch(() => undefined);
  if (hasRole !== false) return [];
  const user = redactUser(access.user) ?? 'of the client certificate';
  return [{ code: 'root-role-missing', measured: `user ${user} lacks the root role, which a snapshot needs` }];
}
