/** `/health` and `/livez` in the format of etcd (server/etcdserver/api/etcdhttp/health.go), so that its checks work here too. */
import { json, type HttpResponse } from './response.ts';
import type { ReadyReport } from './types.ts';

export const LIVE: HttpResponse = { status: 200, contentType: 'text/plain; charset=utf-8', body: 'ok\n' };

/** In etcd, `exclude` takes the names of alarms. */
const ALARM_CODES: ReadonlyMap<string, string> = new Map([
  ['nospace', 'no-space'],
  ['corrupt', 'corrupt-alarm'],
]);

/** The response has only reason codes, which are public. */
export function healthResponse({ reasons }: ReadyReport, query = new URLSearchParams()): HttpResponse {
  // Liveness probes of etcd use this parameter to check the process instead of the cluster.
  const isLivenessCheck = query.get('serializable') === 'true';
  const excluded = excludedCodes(query);
  const failing = isLivenessCheck ? [] : reasons.filter(({ code }) => !excluded.has(code));
  if (failing.length === 0) return json(200, { health: 'true', reason: '' });
  const codes = new Set(failing.map(({ code }) => code));
  return json(503, { health: 'false', reason: [...codes].join(', ') });
}

function excludedCodes(query: URLSearchParams): ReadonlySet<string> {
  const names = query.getAll('exclude').flatMap((list) => list.toLowerCase().split(/[\s,]+/));
  return new Set(names.map((name) => ALARM_CODES.get(name) ?? name));
}
