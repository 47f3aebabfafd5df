/** Says what a plan does not know about the containers of this host. */
import { refused, type WardenError } from '../../errors.ts';
import { hasDocker } from '../../platform/instances/docker-facts.ts';
import { describeInstance } from '../../platform/instances/list.ts';
import { matchInstances } from '../../platform/instances/match.ts';
import type { DetectedPlatform, PlatformQuery } from '../../platform/platform.ts';
import { COMPOSE_TUTORIAL, isStandaloneContainer } from '../../util/container.ts';

/** Returns the refusal if a member is set up on this host only in an instance that may be another cluster's. */
export async function findUnprovedDoubt(
  query: PlatformQuery,
  { local = [] }: DetectedPlatform,
  signal: AbortSignal,
): Promise<WardenError | undefined> {
  const unproved = (query.instances ?? []).flatMap(({ isUnproved, ...instance }) => (isUnproved === true ? [instance] : []));
  const matches = await Promise.all(unproved.map((instance) => matchInstances([instance], query, signal)));
  const open = matches.flat().filter(({ member }) => !local.some((setup) => setup.member === member));
  if (open.length === 0) return undefined;
  const found = open.map(({ instance }) => describeInstance(instance)).join('; ');
  return refused(
    `it is unknown which etcd to replace: unrelated etcds can have the same name, URLs and IDs, and the history does not identify one. Found, but possibly another cluster's: ${found}`,
    `name the data directory of this cluster with --data-dir, using {member} for several. Under Docker Compose, you can follow ${COMPOSE_TUTORIAL} instead`,
  );
}

export async function findContainerNotes({ platform, local, dataDir }: DetectedPlatform): Promise<string[]> {
  const pointer = `under Docker Compose, follow ${COMPOSE_TUTORIAL} instead of this plan`;
  if (platform === 'docker' && local !== undefined)
    return dataDir === undefined ? [`etcd's data is on no known volume, and the restored data needs one; ${pointer}`] : [];
  if (local !== undefined || !['plain', 'docker'].includes(platform)) return [];
  if (isStandaloneContainer()) return [`this container cannot see how etcd runs; ${pointer}`];
  const mayBeInDocker = platform === 'docker' || (await hasDocker());
  return mayBeInDocker ? [`no container of this cluster was found, so its name and volume are unknown; ${pointer}`] : [];
}
