/**
 * Determines which etcd processes on this host serve the endpoints of a cluster. Several can use the same port, in
 * containers or on different addresses.
 */
import { lookup } from 'node:dns/promises';
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { EtcdProcess } from './etcd-processes.ts';
import { valueOf } from './settings.ts';

const DEFAULT_URL = 'http://localhost:2379';
const DNS_LOOKUP_TIMEOUT_MS = 2_000;
const WILDCARD_ADDRESSES: ReadonlySet<string> = new Set(['', '0.0.0.0', '[::]']);

/** The port alone proves nothing: see {@link findProcessesBehindEndpoints}. */
export function hasPortOf(process: EtcdProcess, endpoints: readonly string[]): boolean {
  const ports = [...listenUrlsOf(process), ...urlsIn(valueOf(process, 'advertise-client-urls'))].map(portOf);
  return endpoints.some((endpoint) => ports.includes(portOf(endpoint)));
}

/**
 * Returns the processes that certainly serve an endpoint: they listen on it, in the network namespace that has the
 * address. A forwarded port proves nothing.
 * @param root the /proc directory that `processes` were read from
 */
export async function findProcessesBehindEndpoints(
  processes: readonly EtcdProcess[],
  endpoints: readonly string[],
  root: string,
): Promise<ReadonlySet<EtcdProcess>> {
  const here = await readNetwork(join(root, 'self'));
  const networks = await Promise.all(processes.map(({ directory }) => readNetwork(directory)));
  const found = new Set<EtcdProcess>();
  for (const endpoint of endpoints)
    for (const host of await resolveAddresses(hostOf(endpoint))) {
      const isHere = isLoopback(host) || here.addresses.has(host);
      const serving = processes.filter((process, index) => {
        const { id, addresses } = networks[index]!;
        if (isHere ? id !== here.id : !addresses.has(host)) return false;
        return listenUrlsOf(process).some((url) => portOf(url) === portOf(endpoint) && listensAt(hostOf(url), host));
      });
      // Separate network namespaces can have the same address.
      if (serving.length === 1) found.add(serving[0]!);
    }
  return found;
}

function listenUrlsOf(process: EtcdProcess): string[] {
  return urlsIn(valueOf(process, 'listen-client-urls') || DEFAULT_URL);
}

function urlsIn(list = ''): string[] {
  return list.split(',').filter((url) => url.trim() !== '');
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
async function readNetwork(process: string): Promise<Network> {
  const read = (name: string): Promise<string> => readFile(join(process, 'net', name), 'utf8').catch(() => '');
  const ipv4 = (await read('fib_trie')).matchAll(/\|-- ([\d.]+)\n\s+\/32 host LOCAL/g);
  const ipv6 = (await read('if_inet6')).matchAll(/^[\da-f]{32}/gm);
  const addresses = [
    ...Array.from(ipv4, ([, address]) => address!),
    ...Array.from(ipv6, ([digits]) => `[${digits.match(/.{4}/g)!.join(':')}]`),
  ];
  const file = await stat(join(process, 'net', 'dev')).catch(() => undefined);
  return { id: file?.ino, addresses: new Set(addresses.map(hostOf)) };
}

async function resolveAddresses(host: string): Promise<readonly string[]> {
  if (/^\[|^[\d.]+$/.test(host)) return [host];
  if (host === 'localhost') return ['127.0.0.1', '[::1]'];
  const { promise: timedOut, resolve } = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => resolve(undefined), DNS_LOOKUP_TIMEOUT_MS);
  const found = await Promise.race([lookup(host, { all: true }).catch(() => undefined), timedOut]);
  clearTimeout(timer);
  return found?.map(({ address, family }) => hostOf(family === 6 ? `[${address}]` : address)) ?? [];
}

/** Returns the host in canonical URL form, with brackets for IPv6. */
function hostOf(url: string): string {
  const text = url.trim();
  const full = text.includes('://') ? text : `http://${text}`;
  return URL.canParse(full) ? new URL(full).hostname : text;
}

function portOf(url: string): string {
  return /:(\d+)\/?$/.exec(url.trim())?.[1] ?? '2379';
}
