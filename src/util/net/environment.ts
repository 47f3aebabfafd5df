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
