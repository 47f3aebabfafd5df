/**
 * Determines which instances serve the endpoints of a cluster. Several can use the same port, in containers or on
 * different addresses.
 */
import { lookup } from 'node:dns/promises';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { tryParseEndpoint } from '../../config/formats/endpoint.ts';
import { withoutBrackets } from '../../util/net/host.ts';
import { readOwnAddresses } from '../../util/own-addresses.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import type { EtcdInstance } from './types.ts';

const DNS_LOOKUP_TIMEOUT_MS = 2_000;
const WILDCARD_ADDRESSES: ReadonlySet<string> = new Set(['', '0.0.0.0', '[::]']);

/**
 * Returns the instances that certainly serve an endpoint: they listen on it, in the network namespace that has the
 * address. A stopped instance counts if it would, and no running one does. A forwarded port proves nothing.
 */
export async function findInstancesBehindEndpoints(
  all: readonly EtcdInstance[],
  endpoints: readonly string[],
  root: string,
): Promise<ReadonlySet<EtcdInstance>> {
  const urlsOf = ({ effective }: EtcdInstance, endpoint: string): string[] =>
    effective.listenClientUrls.filter((url) => portOf(url) === portOf(endpoint));
  const instances = all.filter((instance) => endpoints.some((endpoint) => urlsOf(instance, endpoint).length > 0));
  const found = new Set<EtcdInstance>();
  if (instances.length === 0) return found;
  const here = await readNetwork('self', root);
  const networks = await Promise.all(instances.map(async ({ pid }) => (pid === undefined ? here : readNetwork(String(pid), root))));
  for (const [endpoint, hosts] of await Promise.all(
    endpoints.map(async (url) => [url, await resolveAddresses(bracketedHostOf(url))] as const),
  ))
    for (const host of hosts) {
      const isHere = isLoopback(host) || here.addresses.has(host);
      const serving = instances.filter((instance, index) => {
        const { id, addresses } = networks[index]!;
        return (
          (isHere ? id === here.id : addresses.has(host)) && urlsOf(instance, endpoint).some((url) => listensAt(bracketedHostOf(url), host))
        );
      });
      const running = serving.filter(({ pid }) => pid !== undefined);
      // Separate network namespaces can have the same address.
      if (running.length <= 1) for (const instance of running.length === 1 ? running : serving) found.add(instance);
    }
  return found;
}

export async function isInOwnNetwork(pid: number, root: string): Promise<boolean> {
  return (await readNetwork(String(pid), root)).id === (await readNetwork('self', root)).id;
}

/** False for a process that has exited since it was found, as etcd does in a restart loop. */
export async function isInOtherNetwork(pid: number, root: string): Promise<boolean> {
  const { id } = await readNetwork(String(pid), root);
  const here = await readNetwork('self', root);
  return id !== undefined && id !== here.id;
}

function listensAt(host: string, address: string): boolean {
  return WILDCARD_ADDRESSES.has(host) || host === address || (host === 'localhost' && (address === '127.0.0.1' || address === '[::1]'));
}

function isLoopback(address: string): boolean {
  return address.startsWith('127.') || address === '[::1]';
}

interface Network {
  readonly id: number | undefined;
  readonly addresses: ReadonlySet<string>;
}

/** Every user may read these files, but not the namespace link. Each network namespace has its own files. */
async function readNetwork(pid: string, root: string): Promise<Network> {
  const process = join(root, 'proc', pid);
  const read = (name: string): Promise<string> => readFile(join(process, 'net', name), 'utf8').catch(() => '');
  const ipv4 = (await read('fib_trie')).matchAll(/\|-- ([\d.]+)\n\s+\/32 host LOCAL/g);
  const ipv6 = (await read('if_inet6')).matchAll(/^[\da-f]{32}/gm);
  const addresses = [
    ...Array.from(ipv4, ([, address]) => address!),
    ...Array.from(ipv6, ([digits]) => `[${digits.match(/.{4}/g)!.join(':')}]`),
  ];
  const file = await stat(join(process, 'net', 'dev')).catch(() => undefined);
  return { id: file?.ino, addresses: new Set(addresses.map(bracketedHostOf)) };
}

async function resolveAddresses(host: string): Promise<readonly string[]> {
  if (/^\[|^[\d.]+$/.test(host)) return [host];
  if (host === 'localhost') return ['127.0.0.1', '[::1]'];
  const found = await raceTimeout(DNS_LOOKUP_TIMEOUT_MS, undefined, () => lookup(host, { all: true })).catch(() => undefined);
  return found?.map(({ address, family }) => bracketedHostOf(family === 6 ? `[${address}]` : address)) ?? [];
}

/** Returns the host in canonical URL form, with brackets for IPv6. */
function bracketedHostOf(url: string): string {
  const text = url.trim();
  const full = text.includes('://') ? text : `http://${text}`;
  return URL.canParse(full) ? new URL(full).hostname : text;
}

function portOf(url: string): string {
  return /:(\d+)\/?$/.exec(url.trim())?.[1] ?? '2379';
}

// Compares client addresses that may be spelled differently, without connecting to them.

/** Ignores the scheme, and resolves names. All addresses of this host count as one. */
export async function haveSharedEndpoint(first: readonly string[], second: readonly string[]): Promise<boolean> {
  if (first.some((address) => second.includes(address))) return true;
  const resolveAll = async (addresses: readonly string[]): Promise<string[]> => (await Promise.all(addresses.map(resolveSpellings))).flat();
  const [ours, theirs] = await Promise.all([resolveAll(first), resolveAll(second)]);
  return ours.some((spelling) => theirs.includes(spelling));
}

async function resolveSpellings(address: string): Promise<string[]> {
  const endpoint = tryParseEndpoint(address, false);
  if ('problem' in endpoint) return [];
  const resolved = await resolveAddresses(new URL(endpoint.url).hostname);
  const hosts = [endpoint.host, ...resolved.map(withoutBrackets)];
  const own = new Set([...readOwnAddresses(), '127.0.0.1', '::1', '0.0.0.0']);
  return hosts.map((host) => `${own.has(host) ? 'localhost' : host} ${endpoint.port}`);
}
