/** Finds the containers behind the names of a Docker network, which only containers can resolve. */
import { listOf, objectOrEmpty, partOf, textOf } from '../../kubernetes/json.ts';
import type { Alias } from '../../util/net/host-aliases.ts';
import { type ContainerFiles, readContainerFiles } from './containers.ts';

export function networksOf({ config }: ContainerFiles): string[] {
  return Object.keys(objectOrEmpty(partOf(config, 'NetworkSettings', 'Networks')));
}

/** Docker 25 has added `DNSNames`. */
export function hasNameIn(network: string, container: ContainerFiles, name: string): boolean {
  const endpoint = partOf(container.config, 'NetworkSettings', 'Networks', network);
  if (endpoint === undefined) return false;
  const aliases = ['Aliases', 'DNSNames'].flatMap((field) => listOf(partOf(endpoint, field)).map(textOf));
  return [container.name, ...aliases].some((each) => each.toLowerCase() === name.toLowerCase());
}

/**
 * Reads Docker's files on each call, because a container gets another address at each start.
 * @param root replaces `/` in tests
 */
export async function resolveInNetworks(networks: readonly string[], name: string, root = '/'): Promise<Alias> {
  const containers = await readContainerFiles(root);
  const named = networks.flatMap((network) =>
    containers.filter((container) => hasNameIn(network, container, name)).map((container) => ({ network, ...container })),
  );
  const running = named.filter(({ isRunning }) => isRunning);
  const addresses = running.flatMap(({ config, network }) =>
    ['IPAddress', 'GlobalIPv6Address'].map((field) => textOf(partOf(config, 'NetworkSettings', 'Networks', network, field))),
  );
  const ip = addresses.find(Boolean);
  if (ip !== undefined) return { kind: 'address', ip };
  return { kind: named.length > 0 ? 'down' : 'unknown' };
}
