/** Advice for an etcd under Docker, which the host may not reach, and which `recover` does not support. */
import { hasDocker, withDockerFacts } from '../../platform/instances/docker-facts.ts';
import { listInstances } from '../../platform/instances/list.ts';
import { isGeneric } from '../../platform/instances/match.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { Step } from '../../step.ts';
import { COMPOSE_TUTORIAL } from '../../util/container.ts';
import type { AdviceFacts, DockerFacts } from './types.ts';

const NEIGHBOR_NOTE = `if that is another project's etcd, do not send it your credentials. Yours is then down: start it, or restore it (docs/guides/recovery.md; under Compose, ${COMPOSE_TUTORIAL})`;

/**
 * Call this only if no member responds.
 * @param root replaces `/` in tests
 * @returns undefined unless this is a Docker host, and the endpoints may mean one of its containers
 */
export async function readDockerFacts(endpoints: readonly string[], signal: AbortSignal, root = '/'): Promise<DockerFacts | undefined> {
  if (!(await hasDocker(root))) return undefined;
  const instances = await withDockerFacts(await listInstances(signal, root), undefined, signal, root);
  const isDefault = endpoints.every((url) => isGeneric(url) && url.endsWith(':2379'));
  const meant = instances.filter(({ effective }) => isDefault || effective.clientUrls.some((url) => endpoints.includes(url)));
  // With TLS, this is rather a kubeadm node that has Docker installed, and has lost etcd's manifest.
  const mayBeRemoved = isDefault && !endpoints.some((url) => url.startsWith('https:'));
  const mayMeanContainer = (mayBeRemoved || meant.length > 0) && meant.every(({ platform }) => platform === 'docker');
  if (!mayMeanContainer) return undefined;
  const unreached = meant.filter(
    ({ pid, container }) => pid !== undefined && container !== undefined && !endpoints.includes(container.endpoint ?? ''),
  );
  return { unreached, areAllRunning: unreached.length > 0 && unreached.length === meant.length };
}

export function reachContainerSteps(facts: AdviceFacts): Step[] {
  const projects = Map.groupBy(facts.docker?.unreached ?? [], ({ container, unit }) => container?.project ?? unit);
  return [...projects.values()].map((members) => reachStep(members, facts));
}

function reachStep(members: readonly EtcdInstance[], { endpoints, warden }: AdviceFacts): Step {
  const addresses = members.flatMap(({ container }) => container?.endpoint ?? []);
  const isPublished = members.every(({ container }) => container?.published !== undefined);
  const obstacle =
    addresses.length === 0
      ? 'no listener of that etcd is known outside its container: check its --listen-client-urls'
      : "a container's IP can change, so do not save it";
  const howToReach = `${obstacle}. Publish the client port on 127.0.0.1, or run etcd-warden in etcd's network: ${COMPOSE_TUTORIAL}`;
  return {
    title: `connect to ${members.map(({ label }) => label).join(', ')}`,
    why: `etcd is running there, but this host does not reach it at ${endpoints.join(', ')}`,
    commands: addresses.length === 0 ? [] : [warden('status', '--endpoints', addresses.join(','))],
    notes: isPublished ? [NEIGHBOR_NOTE] : [NEIGHBOR_NOTE, howToReach],
    decision: true,
  };
}
