/** Where and how a member's /metrics are read. */
import { isIPv6 } from '../../config/formats/endpoint.ts';
import { WardenError } from '../../errors.ts';
import { parseEndpoint } from '../transport/endpoint.ts';
import { TlsMaterial } from '../transport/tls.ts';
import type { ClusterAccess, MetricsAccess } from '../types.ts';
import { credentialsOf } from './credentials.ts';

/**
 * @param template `{host}` stands for the member's host. If undefined, the client address is used.
 * @throws WardenError `config-invalid`
 */
export function metricsUrl(endpoint: string, template: string | undefined): URL {
  const { url, host } = parseEndpoint(endpoint, false);
  if (template === undefined) return new URL(`${url}/metrics`);
  const text = template.replaceAll('{host}', isIPv6(host) ? `[${host}]` : host);
  const parsed = URL.canParse(text) ? new URL(text) : undefined;
  // The URL appears in errors and logs, so it must not contain credentials.
  if (parsed !== undefined && (parsed.username !== '' || parsed.password !== ''))
    throw new WardenError('config-invalid', `maintenance.metricsUrl contains a user or password for ${parsed.host}`, {
      hint: "remove the credentials: etcd's metrics endpoint needs none. To restrict access, use a client certificate (`maintenance.metricsCertFile`)",
    });
  if (parsed?.protocol === 'http:' || parsed?.protocol === 'https:') return parsed;
  throw new WardenError('config-invalid', `maintenance.metricsUrl expands to ${JSON.stringify(text)}, which is not an http or https URL`, {
    hint: "for example 'http://{host}:2381/metrics'",
  });
}

/** Unless the metrics endpoint has its own certificates, those of the client address are used. */
export function metricsTls(access: ClusterAccess, { caFile, certFile, keyFile }: MetricsAccess): TlsMaterial {
  const given = Object.fromEntries(Object.entries({ caFile, certFile, keyFile }).filter(([, path]) => path !== undefined));
  return Object.keys(given).length === 0 ? credentialsOf(access).tls : new TlsMaterial({ ...access.tls, ...given });
}
