/** Says beforehand that the backups of a cluster depend on one of its members. */
import { credentialsOf } from '../../etcd/client/credentials.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import { knownMembersPath, readKnownMembers } from '../../etcd/cluster/known-members-file.ts';
import { votersOf } from '../../etcd/cluster/voters.ts';
import type { CheckContext } from '../types.ts';

/** Returns at most one note. */
export async function checkSingleEndpoint(checkContext: CheckContext): Promise<string[]> {
  const { access, view } = checkContext;
  const [only, ...more] = credentialsOf(access).endpoints;
  if (only === undefined || more.length > 0 || votersOf(view).length < 2) return [];
  // A load balancer fails over by itself.
  const isOneMember = statusesOf(view).some(({ endpoint, balanced }) => endpoint === only.url && balanced !== true);
  const obstacle = isOneMember ? await findObstacle(checkContext) : undefined;
  if (obstacle === undefined) return [];
  return [`only one endpoint, ${only.url}: backups stop while it is down, ${obstacle}. List all members in \`endpoints\``];
}

async function findObstacle({ access, view, context }: CheckContext): Promise<string | undefined> {
  if (access.user !== undefined) return 'because the password is sent to no other address';
  const path = knownMembersPath({ ...access, knownMembers: { stateDir: context.config.stateDir } });
  if (path === undefined) return 'because `discover` is off';
  if (statusesOf(view).length < 2) return 'because no other member responds to this host';
  const known = await readKnownMembers(path, context.signal);
  return known === undefined ? 'unless `run` takes them and keeps its state directory' : undefined;
}
