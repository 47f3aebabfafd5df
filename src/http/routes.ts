/** The routes of the probes and the API (docs/reference/health.md, docs/reference/api.md). */
import { createHash, timingSafeEqual } from 'node:crypto';
import { isIP } from 'node:net';
import type { Handler, Request } from './listener.ts';
import { pageResponse, render } from './page/page.ts';
import { reportWithoutDetails, withoutDetails } from './page/without-details.ts';
import { type HttpResponse, json, problem } from './response.ts';
import type { ApiSource, ProbeSource, ReadyReport } from './types.ts';

/** Requests within this time share one response, because the metrics and the status page are expensive to compute. */
const CACHE_TTL_MS = 1_000;
/** HAProxy's health check sends OPTIONS by default. */
const PROBE_METHODS = ['GET', 'HEAD', 'OPTIONS'];

export interface PageOptions {
  readonly hosts: ReadonlySet<string>;
  /** If false, the status page and /readyz hide addresses, member names and errors. */
  readonly details: boolean;
}

/**
 * `/livez` and `/healthz` report only that the process is alive, because restarting the daemon would not fix a stale backup.
 * `/readyz` and `/health` report the state of the backups.
 */
export function probeRoutes(source: ProbeSource, { hosts, details }: PageOptions): Handler {
  const metrics = cached(async () => {
    const { contentType, body } = await source.metrics();
    return { status: 200, contentType, body: Buffer.from(body) };
  }, CACHE_TTL_MS);
  const page = cached(async () => render(details ? source.page() : withoutDetails(source.page())), CACHE_TTL_MS);
  const showPage = async (request: Request): Promise<HttpResponse> => {
    // A forgotten tab must not make the daemon probe etcd more often.
    if (request.query?.has('hidden') !== true) source.onPageViewed?.();
    return pageResponse(await page(), request);
  };
  const readiness = reusedUnderLoad(() => {
    const report = source.ready();
    const status = report.ready ? 200 : 503;
    return { report, detailed: json(status, report), plain: json(status, reportWithoutDetails(report)) };
  });
  // Probes get the same status code for any Host header: the kubelet sends the pod IP, and other clients send a name.
  const ready = (request: Request): HttpResponse => {
    const { detailed, plain } = readiness();
    // /metrics is served for every name, so only the details are withheld from a foreign web page.
    return details && isOwnHost(request, hosts) ? detailed : plain;
  };
  const routes = new Map<string, (request: Request) => HttpResponse | Promise<HttpResponse>>([
    ['/', (request) => wrongHost(request, hosts) ?? showPage(request)],
    ['/healthz', () => json(200, { alive: true })],
    ['/livez', () => LIVE],
    ['/readyz', ready],
    ['/health', ({ query }) => healthResponse(readiness().report, query)],
    ['/metrics', metrics],
  ]);
  const { volume } = source;
  if (volume !== undefined) routes.set('/volume', async () => json(200, await volume()));
  const get: Handler = (request) => {
    const route = routes.get(request.path);
    if (route === undefined) return problem(404, 'not-found', `no such path; the paths are ${[...routes.keys()].join(', ')}`);
    return PROBE_METHODS.includes(request.method) ? route(request) : notAllowed(PROBE_METHODS.join(', '));
  };
  return (request) => {
    if (request.method !== 'OPTIONS') return get(request);
    // HAProxy's check without a path asks for `/`, and sends no Host header. It gets no page, so there is nothing to withhold.
    const isBareCheck = request.path === '/' && request.headers.host === undefined;
    return statusOnly(isBareCheck ? LIVE : get(request));
  };
}

/** Drops the body, and the headers that describe it. */
async function statusOnly(response: ReturnType<Handler>): Promise<HttpResponse> {
  const { status } = await response;
  return { status, body: '', contentType: 'text/plain; charset=utf-8', headers: { Allow: PROBE_METHODS.join(', ') } };
}

export interface ApiOptions {
  readonly source: ApiSource;
  /** Called for each request. If it returns undefined, the request is rejected. */
  readonly token: () => string | undefined;
  readonly hosts: ReadonlySet<string>;
}

const BACKUP = /^\/api\/v1\/clusters\/([a-z0-9][a-z0-9-]{0,39})\/backup$/;
const JOB = /^\/api\/v1\/jobs\/([0-9a-f-]{36})$/;

export function apiRoutes(options: ApiOptions): Handler {
  const { source } = options;
  const status = reusedUnderLoad(() => json(200, source.status()));
  return (request) => {
    const wrong = wrongHost(request, options.hosts);
    if (wrong !== undefined) return wrong;
    if (source.stopping) return problem(503, 'stopping', 'the daemon is shutting down', { 'Retry-After': '10' });
    if (!authorized(request, options.token())) {
      const message = 'send the token from api.token as `Authorization: Bearer TOKEN`';
      return problem(401, 'unauthorized', message, { 'WWW-Authenticate': 'Bearer realm="etcd-warden"' });
    }
    const backup = BACKUP.exec(request.path)?.[1];
    if (backup !== undefined) return request.method === 'POST' ? startBackup(source, backup) : notAllowed('POST');
    const job = JOB.exec(request.path)?.[1];
    if (job === undefined && request.path !== '/api/v1/status')
      return problem(404, 'not-found', 'no such path; docs/reference/api.md lists the paths');
    const rejection = onlyGet(request);
    if (rejection !== undefined) return rejection;
    if (job === undefined) return status();
    const view = source.job(job);
    if (view !== undefined) return json(200, view);
    return problem(404, 'unknown-job', 'no such job; the daemon keeps the last 100 jobs until it stops');
  };
}

function startBackup(source: ApiSource, cluster: string): HttpResponse {
  const result = source.startBackup(cluster);
  switch (result.outcome) {
    case 'started':
    case 'joined':
      return json(202, { job: result.job, joined: result.outcome === 'joined' }, { Location: `/api/v1/jobs/${result.job}` });
    case 'unknown-cluster':
      return problem(404, 'unknown-cluster', `no cluster named ${cluster} is configured`);
    case 'backups-off':
      return problem(409, 'backups-off', `cluster ${cluster} gets no backups, because backup.enabled is false`);
    case 'starting':
      return problem(503, 'starting', 'the daemon is starting', { 'Retry-After': '1' });
    case 'stopping':
      return problem(503, 'stopping', 'the daemon is shutting down');
  }
}

/** With DNS rebinding, a foreign web page can reach a loopback address, but it cannot choose the Host header. */
function wrongHost(request: Request, hosts: ReadonlySet<string>): HttpResponse | undefined {
  if (isOwnHost(request, hosts)) return undefined;
  return problem(421, 'wrong-host', 'the Host header has an unknown name; add the name to api.hosts');
}

/** Also true for an IP address, because a foreign web page sends the name of its own site. */
function isOwnHost(request: Request, hosts: ReadonlySet<string>): boolean {
  const host = hostInHeader(request.headers.host);
  return host !== undefined && (hosts.has(host) || isIP(host) !== 0);
}

/** Returns the host of a Host header without its port, or undefined if the header is invalid. */
function hostInHeader(header: string | undefined): string | undefined {
  const match = /^(?:\[([0-9a-fA-F:.]+)\]|([A-Za-z0-9._-]+))(?::\d{1,5})?$/.exec(header ?? '');
  return (match?.[1] ?? match?.[2])?.toLowerCase();
}

/** Compares digests in constant time, so that the response time reveals neither the token's length nor its first bytes. */
function authorized(request: Request, token: string | undefined): boolean {
  if (token === undefined || token === '') return false;
  const given = /^Bearer ([\x21-\x7e]{1,1024})$/i.exec(request.headers.authorization ?? '')?.[1] ?? '';
  return timingSafeEqual(digest(given), digest(token));
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}

function onlyGet(request: Request): HttpResponse | undefined {
  return request.method === 'GET' || request.method === 'HEAD' ? undefined : notAllowed('GET, HEAD');
}

function notAllowed(allow: string): HttpResponse {
  return problem(405, 'method-not-allowed', `allowed methods: ${allow}`, { Allow: allow });
}

/** Returns the names that are accepted in a Host header, in lower case and without ports. */
export function acceptedHosts(listenHost: string, configured: readonly string[]): Set<string> {
  const own = listenHost === '' || listenHost === '0.0.0.0' || listenHost === '::' ? [] : [listenHost];
  const local = ['localhost', '127.0.0.1', '::1'];
  return new Set([...own, ...local, ...configured].map((host) => (isIP(host) === 6 ? host : host.split(':')[0]!).toLowerCase()));
}

/** Calls within `ttlMs` share one result of `make`. After a failure the next call retries. */
function cached<T>(make: () => Promise<T>, ttlMs: number): () => Promise<T> {
  let current: { readonly result: Promise<T>; readonly sinceMs: number } | undefined;
  return () => {
    const nowMs = performance.now();
    if (current !== undefined && nowMs - current.sinceMs < ttlMs) return current.result;
    const latest = { result: make(), sinceMs: nowMs };
    current = latest;
    latest.result.catch(() => {
      if (current === latest) current = undefined;
    });
    return latest.result;
  };
}

// `/health` and `/livez` in the format of etcd (server/etcdserver/api/etcdhttp/health.go), so that its checks work here too.

const LIVE: HttpResponse = { status: 200, contentType: 'text/plain; charset=utf-8', body: 'ok\n' };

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

// Keeps pollers from starving the event loop, and with it `/livez` and the scheduler.

const PERIOD_MS = 1_000;
/** The time in each period that the computations may take. */
const BUDGET_MS = 100;

/**
 * Calls `compute` for each request, so that a probe sees a change at once. When the budget is used up, the requests of
 * the next second share the last result.
 */
function reusedUnderLoad<T>(compute: () => T): () => T {
  let period = { endMs: -Infinity, spentMs: 0 };
  let reused: { readonly result: T; readonly untilMs: number } | undefined;
  return () => {
    const startMs = performance.now();
    if (reused !== undefined && startMs < reused.untilMs) return reused.result;
    if (startMs >= period.endMs) period = { endMs: startMs + PERIOD_MS, spentMs: 0 };
    const result = compute();
    const endMs = performance.now();
    period.spentMs += endMs - startMs;
    reused = period.spentMs < BUDGET_MS ? undefined : { result, untilMs: endMs + PERIOD_MS };
    return result;
  };
}
