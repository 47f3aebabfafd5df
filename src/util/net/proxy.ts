/**
 * The proxy and CA settings of outgoing connections, from the environment. etcd clients connect directly.
 *
 * NO_PROXY is not standardized. Here a name matches itself and all its subdomains, with or without a leading dot, as in curl.
 * Ports and CIDR ranges work as in Go (`golang.org/x/net/http/httpproxy`). Node matches a name without a leading dot only
 * exactly, and does not support CIDR ranges.
 */
import { BlockList, isIP } from 'node:net';
import { withoutBrackets } from './host.ts';

/** Completes a sentence whose subject is a proxy. */
export const PROXY_NEEDS_NEWER_NODE = `requires Node 24.5 or 22.21, but this is ${process.versions.node}`;

/** Older Node releases silently ignore `proxyEnv`, and connect directly. */
export function canUseProxy(nodeVersion: string = process.versions.node): boolean {
  const [major = 0, minor = 0] = nodeVersion.split('.').map(Number);
  return major > 24 || (major === 24 && minor >= 5) || (major === 22 && minor >= 21);
}

/**
 * Returns the value for an agent's `proxyEnv`.
 * @param endpoint the service URL, or undefined for Amazon S3. The agent may also call its subdomains, which contain
 *   the bucket name
 */
export function proxyEnvFor(endpoint: string | undefined, env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const url = endpoint === undefined ? null : URL.parse(endpoint);
  const host = withoutBrackets(url?.hostname ?? '');
  const port = url?.port || (url?.protocol === 'http:' ? '80' : '443');
  const entries = (env['no_proxy'] || env['NO_PROXY'] || '').toLowerCase().split(/[\s,]+/);
  return {
    http_proxy: withScheme(env['http_proxy'] || env['HTTP_PROXY']),
    https_proxy: withScheme(env['https_proxy'] || env['HTTPS_PROXY']),
    no_proxy: entries.flatMap((entry) => toNodeEntry(entry, host, port) ?? []).join(','),
  };
}

/** Returns the proxy that an agent with {@link proxyEnvFor} uses for this URL, or undefined for a direct connection. */
export function proxyUrlFor(url: URL, env: NodeJS.ProcessEnv): string | undefined {
  const { http_proxy: plain, https_proxy: secure, no_proxy: exceptions = '' } = proxyEnvFor(url.href, env);
  if (exceptions.split(',').some((entry) => matchesNodeEntry(url.hostname, entry))) return undefined;
  return (url.protocol === 'http:' ? plain : secure) || undefined;
}

function matchesNodeEntry(host: string, entry: string): boolean {
  if (entry.startsWith('.')) return `.${host}`.endsWith(entry);
  const [first = '', last = ''] = entry.split('-');
  const isRange = [host, first, last].every((address) => isIP(address) === 4);
  if (!isRange) return entry === '*';
  const valueOf = (address: string): number => address.split('.').reduce((sum, byte) => sum * 256 + Number(byte), 0);
  return valueOf(first) <= valueOf(host) && valueOf(host) <= valueOf(last);
}

/** curl and Go also accept `proxy:3128` without a scheme. Node would ignore it. */
function withScheme(proxy: string | undefined): string | undefined {
  return proxy === undefined || proxy === '' || proxy.includes('://') ? proxy : `http://${proxy}`;
}

/** Translates a NO_PROXY entry for Node. Returns undefined if the entry cannot apply to this host and port. */
function toNodeEntry(entry: string, host: string, port: string): string | undefined {
  if (entry === '' || entry === '*') return entry || undefined;
  const [, bracketed, plain, ownPort = port] = /^(?:\[(.*)\]|([^:]*|.*:.*:.*?))(?::(\d+))?$/.exec(entry) ?? [];
  const [address = '', bits] = (bracketed ?? plain ?? '').split('/');
  if (ownPort !== port) return undefined;
  if (isIP(address) !== 0) return isInSubnet(host, address, bits) ? '*' : undefined;
  // A range such as 10.0.0.1-10.0.0.9, which only Node supports.
  if (/^[\d.]+-[\d.]+$/.test(address)) return address;
  const name = address.replace(/^\*?\.?|\.$/g, '');
  return name === '' ? undefined : `.${name}`;
}

function isInSubnet(host: string, address: string, bits: string | undefined): boolean {
  const [type, maxPrefixLength] = isIP(address) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  const length = bits === undefined ? maxPrefixLength : /^\d{1,3}$/.test(bits) ? Number(bits) : Infinity;
  if (isIP(host) === 0 || length > maxPrefixLength) return false;
  const network = new BlockList();
  network.addSubnet(address, length, type);
  return network.check(host, isIP(host) === 4 ? 'ipv4' : 'ipv6');
}

/**
 * The proxy and CA variables of outgoing connections. Those that a command borrows from the service stay out of
 * `process.env`: kubectl and etcdctl would use the proxy too, and kubeadm would write it into its manifests.
 */
export type Variables = Readonly<Record<string, string>>;

export const PROXY_URL_VARIABLES: readonly string[] = ['HTTPS_PROXY', 'https_proxy', 'HTTP_PROXY', 'http_proxy'];
export const PROXY_VARIABLES: readonly string[] = [...PROXY_URL_VARIABLES, 'NO_PROXY', 'no_proxy'];
export const CA_VARIABLES: readonly string[] = ['NODE_EXTRA_CA_CERTS', 'SSL_CERT_FILE', 'SSL_CERT_DIR', 'REQUESTS_CA_BUNDLE'];
export const NETWORK_VARIABLES: readonly string[] = [...PROXY_VARIABLES, ...CA_VARIABLES];

let borrowed: Variables = {};

export function networkEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, ...borrowed };
}

/** Lets this process connect as the service does, unless its own environment says otherwise. */
export function borrowNetworkVariables(service: Variables, own: NodeJS.ProcessEnv): void {
  borrowed = lackingNetworkVariablesOf(service, own);
  if (!isProxyBorrowed()) return;
  // A host that either of them reaches directly must not go through the borrowed proxy.
  const exceptions = [own, service].flatMap((env) => env['no_proxy'] || env['NO_PROXY'] || []);
  if (exceptions.length > 0) borrowed = { ...borrowed, no_proxy: exceptions.join(',') };
}

export function isProxyBorrowed(): boolean {
  return PROXY_URL_VARIABLES.some((name) => borrowed[name] !== undefined);
}

/** An empty variable counts as set, so `HTTPS_PROXY=` connects directly. The exceptions of one proxy do not apply to another. */
export function lackingNetworkVariablesOf(service: Variables, own: NodeJS.ProcessEnv): Variables {
  const hasOwnProxy = PROXY_URL_VARIABLES.some((name) => own[name] !== undefined);
  const hasOwnExceptions = (own['NO_PROXY'] ?? own['no_proxy']) !== undefined;
  const names = CA_VARIABLES.filter((name) => own[name] === undefined);
  if (!hasOwnProxy) names.push(...(hasOwnExceptions ? PROXY_URL_VARIABLES : PROXY_VARIABLES));
  return pickVariables(service, names);
}

/** Omits empty variables. */
export function pickVariables(env: NodeJS.ProcessEnv, names: readonly string[]): Variables {
  return Object.fromEntries(names.flatMap((name) => (env[name] ? [[name, env[name]]] : [])));
}
