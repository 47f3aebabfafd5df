/** Member addresses. The member list can contain any address, so it decides neither where credentials are sent nor which scheme is used. */
import { isIPv4 } from 'node:net';
import { isIPv6, tryParseEndpoint, type Endpoint } from '../../config/formats/endpoint.ts';
import { WardenError } from '../../errors.ts';

export type { Endpoint };

/**
 * @param secureByDefault whether an address without a scheme means https
 * @throws WardenError `config-invalid`
 */
export function parseEndpoint(address: string, secureByDefault: boolean): Endpoint {
  const endpoint = tryParseEndpoint(address, secureByDefault);
  if ('url' in endpoint) return endpoint;
  throw new WardenError('config-invalid', `endpoint ${JSON.stringify(address.replace(/[^/]*@/, ''))} ${endpoint.problem}`, {
    hint:
      endpoint.suggestion === undefined
        ? 'endpoints look like https://10.0.0.1:2379 or etcd-0.example:2379'
        : `did you mean ${endpoint.suggestion}?`,
  });
}

export function hostAndPort(endpoint: Endpoint): string {
  return `${isIPv6(endpoint.host) ? `[${endpoint.host}]` : endpoint.host}:${endpoint.port}`;
}

export function isLoopback(endpoint: Endpoint): boolean {
  const { host } = endpoint;
  return (
    host === 'localhost' ||
    host.endsWith('.localhost') ||
    host === '::1' ||
    (isIPv4(host) && host.startsWith('127.')) ||
    host.startsWith('::ffff:7f')
  );
}

function isUnspecified(endpoint: Endpoint): boolean {
  return endpoint.host === '0.0.0.0' || endpoint.host === '::' || endpoint.host === '::ffff:0:0';
}

/**
 * Returns why an address from the member list must not be dialed, or undefined if it may be. Members advertise whatever
 * their operators configured. The default is `http://localhost:2379`, which reaches the right process only on the same
 * host.
 */
export function dialRefusalReason(advertised: Endpoint, configured: readonly Endpoint[]): string | undefined {
  if (isUnspecified(advertised)) return 'it is a wildcard address';
  if (isLoopback(advertised) && !configured.some(isLoopback)) return 'it is a loopback address, which is only valid on its own host';
  if (!configured.some((one) => one.secure === advertised.secure))
    return `its scheme is not the configured ${configured[0]?.secure ? 'https' : 'http'}`;
  if (!advertised.secure && configured.some((one) => one.secure)) return 'it uses http although a configured endpoint uses https';
  return undefined;
}
