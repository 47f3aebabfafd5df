/** The environment variables, the proxy and the credentials that the files of a unit give to its process. */
import { hostname } from 'node:os';
import { basename, resolve } from 'node:path';
import { probePort } from '../etcd/cluster/address-probes.ts';
import { readText } from '../platform/instances/files.ts';
import { parseEnvironmentFile, serviceDirectives, splitWords, withSpecifiers } from '../platform/instances/unit-files.ts';
import { pickVariables, PROXY_URL_VARIABLES, PROXY_VARIABLES, proxyEnvFor, type Variables } from '../util/net/proxy.ts';
import { command } from '../util/quote.ts';
import { APPLY_DROP_INS } from './installed-service.ts';

export const ENVIRONMENT_FILE = '/etc/etcd-warden/environment';

export interface UnitEnvironment {
  /** The values as the service gets them. */
  readonly inside: Variables;
  /** The same for a process outside the service: the path of a credential is replaced with that of its source. */
  readonly outside: Variables;
  /** The source files, by credential name. They need not exist. */
  readonly credentials: ReadonlyMap<string, string>;
  /** The environment files that exist. */
  readonly files: readonly string[];
}

export function credentialsDirectoryOf(unit: string): string {
  return `/run/credentials/${unit}`;
}

/** @param texts the unit and its drop-ins, in the order in which systemd applies them */
export async function readUnitEnvironment(unit: string, texts: readonly string[]): Promise<UnitEnvironment> {
  const directives = serviceDirectives(texts);
  const host = { name: hostname(), machineId: undefined };
  const valuesOf = (name: string): string[] => (directives.get(name) ?? []).map((value) => withSpecifiers(value, unit, host));

  const credentials = new Map<string, string>();
  for (const value of valuesOf('LoadCredential')) {
    const [name = '', source = name] = value.split(/:(.*)/s);
    credentials.set(name, resolve('/etc/credstore', source));
  }

  const inside: Record<string, string> = {};
  for (const assignment of valuesOf('Environment').flatMap(splitWords)) {
    const [name = '', value = ''] = assignment.split(/=(.*)/s);
    inside[name] = value;
  }
  const files: string[] = [];
  for (const path of valuesOf('EnvironmentFile').map((value) => value.replace(/^-/, ''))) {
    const text = await readText(path);
    if (text === undefined) continue;
    files.push(path);
    for (const [name, value] of parseEnvironmentFile(text)) inside[name] = value;
  }
  for (const name of valuesOf('UnsetEnvironment').flatMap(splitWords)) delete inside[name];

  const outside = { ...inside };
  for (const [name, value] of Object.entries(inside)) {
    if (value.startsWith(`${credentialsDirectoryOf(unit)}/`)) outside[name] = credentials.get(basename(value)) ?? value;
  }
  return { inside, outside, credentials, files };
}

// Words the proxy that `init` saves for the service, and how to remove it.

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
