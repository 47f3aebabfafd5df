/** Node resolves a name only to the address families that this host has, and reports a name of the other family as unknown. */
import { raceTimeout } from '../timeouts.ts';

const LOOKUP_TIMEOUT_MS = 2_000;

/**
 * Returns a sentence if the name in a failed lookup does exist, but not in an address family of this host.
 * @param message of Node's error. Some SDKs keep nothing else
 */
export async function findFamilyMismatch(message: string, signal: AbortSignal): Promise<string | undefined> {
  const name = /getaddrinfo ENOTFOUND ([\w.-]+)/.exec(message)?.[1];
  if (name === undefined) return undefined;
  const { ADDRCONFIG, promises: dns } = process.getBuiltinModule('node:dns');
  const lookUp = (hints: number) => raceTimeout(LOOKUP_TIMEOUT_MS, signal, () => dns.lookup(name, { hints })).catch(() => undefined);
  const found = await lookUp(0);
  if (found === undefined) return undefined;
  const hasDnsRecovered = (await lookUp(ADDRCONFIG)) !== undefined;
  if (hasDnsRecovered) return undefined;
  return `${name} has only an IPv${found.family} address, and this host has only IPv${found.family === 4 ? 6 : 4}`;
}
