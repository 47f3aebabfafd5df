/** Classifies and describes the faults of proxies, for all object stores. */
import { PROXY_NEEDS_NEWER_NODE } from '../util/net/proxy.ts';
import { tunnelStatusOf, type Route } from './http-agent.ts';
import { printable, ProxyResponse } from './responder.ts';

/** A response of a proxy, or of any other server that is not the store. */
export interface ProxyDetails {
  /** A forward proxy did not open the tunnel. */
  readonly isTunnel: boolean;
  /** The Server header. */
  readonly server?: string | undefined;
  /** The origin to which it redirects. */
  readonly redirect?: string | undefined;
}

interface FailedCall {
  readonly code: string;
  readonly status: number | undefined;
  readonly message: string;
  readonly proxy?: ProxyDetails | undefined;
}

interface ProxyText {
  /** This text follows the name of the call. */
  readonly sentence?: string;
  readonly hint: string;
}

interface ProxyFailure {
  readonly response: FailedCall;
  readonly details: ProxyDetails;
  readonly retryAfter: string | undefined;
}

/** Returns undefined for an error that no proxy has caused. */
export function proxyFailureOf(error: Error): ProxyFailure | undefined {
  if (error instanceof ProxyResponse) {
    const { name: code, status, message, headers } = error;
    const server = headers['server'] && printable(headers['server']);
    const details = { isTunnel: false, server, redirect: URL.parse(headers['location'] ?? '')?.origin };
    return { response: { code, status, message: statusText(status, message) }, details, retryAfter: headers['retry-after'] };
  }
  const tunnel = tunnelStatusOf(error);
  if (tunnel === undefined) return undefined;
  const { status } = tunnel;
  const message = status === undefined ? 'no valid response to CONNECT' : statusText(status, '');
  return { response: { code: 'ProxyTunnel', status, message }, details: { isTunnel: true }, retryAfter: undefined };
}

function statusText(status: number, title: string): string {
  // An import of node:http would load undici with every store.
  const { STATUS_CODES } = process.getBuiltinModule('node:http');
  const standard = `${status} ${STATUS_CODES[status] ?? ''}`.trim();
  if (title.startsWith(String(status))) return title;
  return standard.toLowerCase().includes(title.toLowerCase()) ? standard : `${standard}, "${title}"`;
}

/** With a forward proxy, this host resolves and dials only the proxy. */
const CONNECT_FAULTS: ReadonlySet<string> = new Set(['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH']);
const TIMEOUT_FAULTS: ReadonlySet<string> = new Set(['TimeoutError', 'ETIMEDOUT']);
const CUT_FAULTS: ReadonlySet<string> = new Set(['ECONNRESET', 'EPIPE', 'ERR_STREAM_PREMATURE_CLOSE']);

/** Returns undefined if nothing points to a proxy. */
export function proxyFaultText(diagnosis: FailedCall, route: Route, attempts: number): ProxyText | undefined {
  const { proxy: details, code, message } = diagnosis;
  const { proxy } = route;
  const failed = attempts > 1 ? `failed ${attempts} times` : 'failed';
  if (details !== undefined)
    return { sentence: `${failed}: ${culpritText(details, route)}: ${message}`, hint: hintFor(diagnosis, details, route) };
  if (proxy !== undefined && CONNECT_FAULTS.has(code))
    return {
      sentence: `${failed}: cannot connect to the proxy ${proxy.origin}: ${message}`,
      hint: `check that the proxy runs, or correct ${proxy.setting}`,
    };
  const isUnreachable = CONNECT_FAULTS.has(code) || TIMEOUT_FAULTS.has(code);
  if (route.ignoredProxySetting !== undefined && isUnreachable)
    return { hint: `${route.ignoredProxySetting} was ignored, because a proxy ${PROXY_NEEDS_NEWER_NODE}: upgrade Node` };
  if (!CUT_FAULTS.has(code)) return undefined;
  const limits = 'check its timeouts and its limit on the size of requests';
  if (proxy !== undefined) return { hint: `the proxy ${proxy.origin} may have cut the connection: ${limits}` };
  return route.hasResponded ? { hint: `the connection was cut; if a proxy or a firewall is in front of the store, ${limits}` } : undefined;
}

function culpritText({ isTunnel, server }: ProxyDetails, { endpoint, proxy }: Route): string {
  if (isTunnel) return `the proxy ${proxy === undefined ? '' : `${proxy.origin} `}did not connect to ${endpoint.host}`;
  const software = server ? ` (${server})` : '';
  // Over TLS, a forward proxy responds only if it intercepts the connection.
  const isForward = proxy !== undefined && endpoint.protocol === 'http:';
  const who = isForward ? `the proxy ${proxy.origin}, or one behind it${software},` : `a proxy${software} at ${endpoint.origin}`;
  return `${who} responded instead of the store`;
}

function hintFor({ status = 0, message }: FailedCall, { isTunnel, redirect }: ProxyDetails, { endpoint, proxy }: Route): string {
  const { host, hostname, protocol } = endpoint;
  const bypass = proxy === undefined ? '' : `, or ${proxy.isOfStore ? `remove ${proxy.setting}` : `add ${hostname} to NO_PROXY`}`;
  const needsLogin = status === 407 || (status === 401 && isTunnel);
  if (needsLogin)
    return `the proxy needs a valid user and password: set ${proxy?.setting ?? 'HTTPS_PROXY'} to http://USER:PASSWORD@HOST:PORT, with special characters percent-encoded. NTLM and Kerberos are not supported`;
  if (status === 413)
    return 'the proxy limits the size of requests: allow at least 16 MiB (nginx: client_max_body_size; ingress-nginx: proxy-body-size; Squid: request_body_max_size)';
  if (status === 429) return 'the proxy limits the rate of requests: raise its limit for this host';
  if (status === 408 || status === 504)
    return `the proxy timed out: check that it can reach the store, and raise its timeouts (nginx: proxy_read_timeout)${bypass}`;
  if (status === 0 || (status >= 500 && status !== 501 && status !== 511))
    return `check that the store is up, and that the proxy can reach it${bypass}`;
  if (isTunnel) return `allow CONNECT to ${hostname}:${endpoint.port || 443} in the proxy (Squid: http_access, SSL_ports)${bypass}`;

  const wantsTls = /HTTPS (?:server|port)/i.test(message) || (redirect?.startsWith('https:') && URL.parse(redirect)?.hostname === hostname);
  if (protocol === 'http:' && wantsTls) return `the server requires TLS: set the endpoint to ${redirect ?? `https://${host}`}`;
  if (status === 404)
    return 'correct the endpoint, or the route to the store in the proxy. The proxy must pass on the errors of the store (nginx: proxy_intercept_errors off)';
  if (status < 400 || status === 401 || status === 511) {
    const page = redirect === undefined ? 'this may be a login page' : `it redirects to ${redirect}, which may be a login page`;
    return `${page}: exempt the store from the login of the proxy${bypass}. The endpoint must be the API of the store, not its web console`;
  }
  return `allow this host to send GET, HEAD, PUT, POST and DELETE to ${host}, with any query, in the proxy or its firewall${bypass}`;
}
