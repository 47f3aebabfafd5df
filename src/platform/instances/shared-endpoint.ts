/** Compares client addresses that may be spelled differently, without connecting to them. */
import { tryParseEndpoint } from '../../config/formats/endpoint.ts';
import { withoutBrackets } from '../../util/net/host.ts';
import { readOwnAddresses } from '../../util/own-addresses.ts';
import { resolveAddresses } from './endpoints.ts';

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
