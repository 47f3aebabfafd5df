/**
 * Shows a claim at the peer port of the stopped member, which firewalls leave open between the hosts of a cluster. It
 * uses no TLS: a claim holds no secret, and a forged one can only make a recovery refuse.
 */
import { once } from 'node:events';
import { asError, WardenError } from '../errors.ts';
import { hostAndPort, parseEndpoint } from '../etcd/transport/endpoint.ts';
import { type Claim, CLAIM_MAX_BYTES, decodeClaim, encodeClaim } from '../format/claim.ts';
import { type UsedSettings, settingOf } from '../platform/settings.ts';
import { sendRequest } from '../util/net/http-request.ts';
import { abortAfter } from '../util/timeouts.ts';

// Importing node:http would load undici.
const { createServer } = process.getBuiltinModule('node:http');

const PATH = '/etcd-warden/claim';
const DEFAULT_LISTEN_URL = 'http://localhost:2380';
const FETCH_TIMEOUT_MS = 2_000;

/** @returns a function that frees the port for etcd */
export async function serveClaim(claim: Claim, launch: UsedSettings): Promise<() => Promise<void>> {
  const urls = (settingOf(launch, 'listen-peer-urls') ?? DEFAULT_LISTEN_URL).split(',').filter((url) => /^https?:/.test(url));
  const servers = urls.map((url) => {
    const { host, port } = parseEndpoint(url, false);
    // An old member takes the status 403 or 410 for its removal, and exits.
    const server = createServer((request, response) => response.writeHead(request.url === PATH ? 200 : 503).end(encodeClaim(claim)));
    // etcd listens on both address families for 0.0.0.0, and so does Node without a host.
    return server.listen(host === '0.0.0.0' ? { port } : { port, host });
  });
  const results = await Promise.allSettled(servers.map((server) => once(server, 'listening')));
  const close = async (): Promise<void> => {
    const closed = servers.filter(({ listening }) => listening).map((server) => once(server.close(), 'close'));
    for (const server of servers) server.closeAllConnections();
    await Promise.all(closed);
  };
  if (results.some(({ status }) => status === 'fulfilled') || servers.length === 0) return close;
  const { reason } = results[0] as PromiseRejectedResult;
  throw new WardenError('failed', `cannot listen at the peer address ${urls[0]}: ${asError(reason).message}`, {
    hint: 'etcd needs that address too: stop the process that uses it',
    cause: reason,
  });
}

/** @returns undefined if anything else listens there, such as etcd */
export async function fetchClaim(peerUrl: string, signal: AbortSignal): Promise<Claim | undefined> {
  const url = `http://${hostAndPort(parseEndpoint(peerUrl, false))}${PATH}`;
  const options = { signal: abortAfter(FETCH_TIMEOUT_MS, signal), maxBytes: CLAIM_MAX_BYTES };
  try {
    const { body, isTooLarge } = await sendRequest(url, options);
    return isTooLarge ? undefined : decodeClaim(body);
  } catch {
    return undefined;
  }
}
