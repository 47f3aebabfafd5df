/** Words the proxy that `init` saves for the service, and how to remove it. */
import { probePort } from '../etcd/cluster/address-probes.ts';
import { readText } from '../platform/instances/files.ts';
import { parseEnvironmentFile } from '../platform/instances/unit-files.ts';
import { pickVariables, PROXY_URL_VARIABLES, PROXY_VARIABLES, type Variables } from '../util/net/environment.ts';
import { proxyEnvFor } from '../util/net/proxy.ts';
import { command } from '../util/quote.ts';
import { APPLY_DROP_INS } from './installed-service.ts';
import { ENVIRONMENT_FILE } from './unit-environment.ts';

/** The file stays, because the service does not start without it, and it can hold the keys of a store. */
const REMOVE = `${command('sed', '-i', '-E', '/^(https?|no)_proxy=/Id', ENVIRONMENT_FILE)} && ${APPLY_DROP_INS}`;
const REMEDY = `To connect directly, run \`${REMOVE}\``;

export function proxyWarningsOf(environment: Variables, origin: 'this shell' | 'an earlier init'): string[] {
  if (!PROXY_URL_VARIABLES.some((name) => name in environment)) return [];
  const settings = Object.entries(pickVariables(environment, PROXY_VARIABLES)).map(([name, value]) => `${name}=${withoutLogin(value)}`);
  const saved = `the service keeps the proxy of ${origin} in ${ENVIRONMENT_FILE} (${settings.join(', ')})`;
  return [`${saved}. Notifications, heartbeats and uploads fail while that proxy is down. ${REMEDY}`];
}

/** Only connects to each saved proxy, and sends no request. */
export async function findDeadProxyWarnings(signal: AbortSignal): Promise<string[]> {
  const saved = Object.fromEntries(parseEnvironmentFile((await readText(ENVIRONMENT_FILE)) ?? ''));
  const inEffect = pickVariables(proxyEnvFor(undefined, saved), PROXY_URL_VARIABLES);
  const warnings: string[] = [];
  for (const proxy of new Set(Object.values(inEffect).map(withoutLogin))) {
    if (await isListening(proxy, signal).catch(() => false)) continue;
    const effect = 'so the notifications, heartbeats and uploads that use it fail';
    warnings.push(`the service's proxy ${proxy}, saved in ${ENVIRONMENT_FILE}, is unreachable, ${effect}. ${REMEDY}`);
  }
  return warnings;
}

/** @throws if the address is invalid */
async function isListening(proxy: string, signal: AbortSignal): Promise<boolean> {
  const { protocol, hostname, port } = new URL(proxy);
  const defaultPort = protocol === 'https:' ? 443 : 80;
  return (await probePort(`${hostname}:${port || defaultPort}`, signal)) === 'open';
}

/** Does not parse the URL, because a password may contain characters that make it invalid. */
function withoutLogin(proxy: string): string {
  return proxy.replace(/^(\w+:\/\/)?.*@/s, '$1');
}
