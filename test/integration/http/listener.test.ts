import { connect, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { WardenError } from '../../../src/errors.ts';
import { silentLogger } from '../../../src/telemetry/logger.ts';
import { json } from '../../../src/http/response.ts';
import { listen, type Listener, type ListenerOptions } from '../../../src/http/listener.ts';
import { apiRoutes, acceptedHosts, probeRoutes } from '../../../src/http/routes.ts';
import { checkApi } from '../../../src/http/listener-manager.ts';
import type { ApiSource, ReadyReport } from '../../../src/http/types.ts';
import { calm } from '../../support/page-models.ts';
import { until } from '../../support/processes.ts';
import { manualClock } from '../../support/manual-clock.ts';

const open: Listener[] = [];
const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(open.splice(0).map((listener) => listener.close()));
});

let ready: ReadyReport;
beforeEach(() => {
  ready = { ready: true, reasons: [], clusters: {} };
});

const page = () => calm();
const pageOptions = { hosts: acceptedHosts('127.0.0.1', []), details: true };
const probes = probeRoutes(
  { ready: () => ready, metrics: () => Promise.resolve({ contentType: 'text/plain; version=0.0.4', body: 'x 1\n' }), page },
  pageOptions,
);

async function start(part: Partial<ListenerOptions> = {}): Promise<{ url: string; port: number }> {
  const listener = await listen({
    address: { host: '127.0.0.1', port: 0 },
    option: 'http.listen',
    handler: probes,
    logger: silentLogger,
    ...part,
  });
  open.push(listener);
  return { url: `http://127.0.0.1:${listener.address.port}`, port: listener.address.port };
}

/** Sends raw bytes, for requests that no HTTP client would send. */
async function raw(port: number, request: string): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  sockets.push(socket);
  socket.write(request);
  let text = '';
  for await (const chunk of socket) text += String(chunk);
  return text;
}

const hasIpv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'));

test.runIf(hasIpv6)('0.0.0.0 includes the IPv6 addresses, which the kubelet probes in an IPv6 cluster', async () => {
  const { port } = await start({ address: { host: '0.0.0.0', port: 0 } });
  for (const host of ['127.0.0.1', '[::1]']) expect((await fetch(`http://${host}:${port}/healthz`)).status).toBe(200);
});

describe('probes', () => {
  test('healthz reports liveness, readyz reports on the backups, and metrics have their own format', async () => {
    const { url } = await start();
    expect(await (await fetch(`${url}/healthz`)).json()).toEqual({ alive: true });
    ready = { ready: false, reasons: [{ cluster: 'prod', code: 'too-old', message: 'the newest is 9 h old' }], clusters: {} };
    const response = await fetch(`${url}/readyz`);
    expect({ status: response.status, body: await response.json() }).toMatchObject({
      status: 503,
      body: { reasons: [{ code: 'too-old' }] },
    });
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
    ready = { ready: true, reasons: [], clusters: {} };
    expect((await fetch(`${url}/readyz?verbose`)).status).toBe(200);
    const metrics = await fetch(`${url}/metrics`);
    expect([metrics.headers.get('content-type'), await metrics.text()]).toEqual(['text/plain; version=0.0.4', 'x 1\n']);
  });

  test("OPTIONS, which HAProxy's check sends, gets the status of GET without a body or CORS headers", async () => {
    const { url, port } = await start();
    const reasons = [{ cluster: 'prod', code: 'too-old', message: 'the newest is 9 h old' }] as const;
    for (const isReady of [false, true]) {
      ready = { ready: isReady, reasons: isReady ? [] : reasons, clusters: {} };
      expect(await raw(port, 'OPTIONS /health HTTP/1.0\r\n\r\n')).toMatch(isReady ? /^HTTP\/1.1 200 / : /^HTTP\/1.1 503 /);
      for (const path of ['/', '/health', '/health?exclude=too-old', '/healthz', '/livez', '/readyz', '/metrics', '/missing']) {
        const { status } = await fetch(url + path, { method: 'HEAD' });
        const headers = { Origin: 'http://example.org', 'Access-Control-Request-Method': 'GET' };
        const response = await fetch(url + path, { method: 'OPTIONS', headers });
        expect([path, response.status, await response.text()]).toEqual([path, status, '']);
        expect([...response.headers.keys()].filter((name) => name.startsWith('access-control'))).toEqual([]);
      }
    }
  });

  test("HAProxy's check without a path or a Host header reports liveness, and the status page still needs that header", async () => {
    const { port } = await start();
    ready = { ready: false, reasons: [{ cluster: 'prod', code: 'too-old', message: 'the newest is 9 h old' }], clusters: {} };
    expect(await raw(port, 'OPTIONS / HTTP/1.0\r\n\r\n')).toMatch(/^HTTP\/1.1 200 [^]*\r\n\r\n$/);
    expect(await raw(port, 'OPTIONS /readyz HTTP/1.0\r\n\r\n')).toMatch(/^HTTP\/1.1 503 /);
    expect(await raw(port, 'GET / HTTP/1.0\r\n\r\n')).toMatch(/^HTTP\/1.1 421 /);
  });

  test('HEAD reports the same length as GET', async () => {
    const { port } = await start();
    for (const path of ['/metrics', '/healthz', '/readyz', '/nothing']) {
      const lengthOf = async (method: string): Promise<string | undefined> =>
        /content-length: (\d+)/i.exec(await raw(port, `${method} ${path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`))?.[1];
      expect(Number(await lengthOf('HEAD'))).toBeGreaterThan(0);
      expect(await lengthOf('HEAD')).toBe(await lengthOf('GET'));
    }
  });

  const line = 'GET /healthz HTTP/1.1\r\n';
  test.each([
    ['garbage', '\u0016\u0003\u0001 this is TLS\r\n\r\n', 400, 'bad-request'],
    ['a request without a Host', `${line}\r\n`, 400, 'bad-request'],
    ['an incomplete header section', `${line}Host: x\r\nX-Slow: `, 408, 'request-timeout'],
    ['a long body', 'POST /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000000\r\n\r\n', 413, 'body-too-long'],
    ['an expectation', `${line}Host: x\r\nExpect: wonders\r\n\r\n`, 417, 'expectation-failed'],
    ['an oversized header', `${line}Host: x\r\nX-Big: ${'a'.repeat(40_000)}\r\n\r\n`, 431, 'headers-too-long'],
  ])('%s is rejected with a JSON error', async (_, request, status, code) => {
    const { port } = await start({ headersTimeoutMs: 1_500 });
    const [head = '', body = ''] = (await raw(port, request)).split('\r\n\r\n');
    expect(head).toMatch(new RegExp(`^HTTP/1.1 ${status} .*content-type: application/json`, 'is'));
    expect(head.toLowerCase()).toContain(`content-length: ${Buffer.byteLength(body)}`);
    expect(JSON.parse(body)).toMatchObject({ error: { code, message: expect.any(String) as string } });
  });

  test('a client that sends a megabyte can still read why it was rejected', async () => {
    const { port } = await start();
    const body = 'a'.repeat(1_000_000);
    expect(await raw(port, `POST /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`)).toContain(
      'body-too-long',
    );
  });

  test('the metrics are rendered once for all requests within a second', async () => {
    let made = 0;
    const metrics = () => Promise.resolve({ contentType: 'text/plain', body: `made ${(made += 1)}\n` });
    const handler = probeRoutes({ ready: () => ready, metrics, page }, pageOptions);
    const { port } = await start({ handler });
    manualClock();
    const responses = await raw(port, `${'GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(500)}GET /end HTTP/1.1\r\nHost: x\r\n\r\n`);
    expect(responses.match(/made \d+/g)).toHaveLength(500);
    expect(made).toBe(1);
  });

  test('only a few pipelined requests run at a time, and those of a disconnected client are dropped', async () => {
    let received = 0;
    const release = Promise.withResolvers<void>();
    const { port, url } = await start({
      handler: async ({ path }) => {
        if (path === '/slow') {
          received += 1;
          await release.promise;
        }
        return { status: 200, body: '{}' };
      },
    });
    const socket = connect(port, '127.0.0.1');
    sockets.push(socket);
    socket.write('GET /slow HTTP/1.1\r\nHost: x\r\n\r\n'.repeat(1_000));
    await until(
      () => Promise.resolve(received > 0),
      () => 'no request arrived',
    );
    expect((await fetch(url)).status).toBe(200);
    expect(received).toBeLessThan(10);
    const before = received;
    socket.destroy();
    await fetch(url); // By then the listener has noticed the disconnect.
    release.resolve();
    for (let turn = 0; turn < 20; turn += 1) await fetch(url);
    expect(received).toBe(before);
  });

  test('clients that never read a response are evicted when the listener is full', async () => {
    const { port, url } = await start({ maxConnections: 5, handler: ({ path }) => (path === '/' ? json(200, {}) : new Promise(() => {})) });
    for (let i = 0; i < 20; i += 1) {
      const socket = connect(port, '127.0.0.1');
      socket.on('error', () => {});
      sockets.push(socket);
      socket.write('GET /never HTTP/1.1\r\nHost: x\r\n\r\n');
    }
    expect((await fetch(url)).status).toBe(200);
    await until(
      () => Promise.resolve(sockets.filter(({ closed }) => !closed).length <= 5),
      () => 'more than five are open',
    );
  });

  test('healthz responds promptly with a thousand idle connections', async () => {
    const { url, port } = await start();
    for (let i = 0; i < 1000; i += 1) {
      const socket = connect(port, '127.0.0.1');
      socket.on('error', () => {}); // Evicted connections may be reset.
      sockets.push(socket);
    }
    await Promise.all(
      sockets.map(
        (socket) => new Promise((resolve) => (socket.connecting ? socket.once('connect', resolve).once('close', resolve) : resolve(0))),
      ),
    );
    for (const path of ['/healthz', '/metrics', '/readyz']) expect((await fetch(url + path)).status).toBe(200);
  });

  test('a connection that never completes its headers times out', async () => {
    const { port } = await start({ headersTimeoutMs: 300 });
    expect(await raw(port, 'GET /healthz HTTP/1.1\r\nHost: x\r\nX-Slow: ')).toMatch(/^HTTP\/1.1 408 /);
  });

  test('huge headers are rejected with status 431', async () => {
    const { url, port } = await start();
    expect(await raw(port, `GET /healthz HTTP/1.1\r\nHost: x\r\nX-Big: ${'a'.repeat(40_000)}\r\n\r\n`)).toMatch(/^HTTP\/1.1 431 /);
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
  });

  test.each(['POST', 'PUT', 'DELETE', 'PATCH'])('%s to a probe is rejected, and the response lists the allowed methods', async (method) => {
    const { url } = await start();
    for (const path of ['/healthz', '/readyz', '/metrics']) {
      const response = await fetch(url + path, { method, body: 'x' });
      expect([response.status, response.headers.get('allow')]).toEqual([405, 'GET, HEAD, OPTIONS']);
    }
  });

  test.each([
    '/../../../etc/passwd',
    '/%2e%2e/%2e%2e/etc/passwd',
    '//healthz',
    '/healthz/',
    '/healthz%00',
    '/HEALTHZ',
    '/index.html',
    '/etc/passwd',
    '/metrics/../healthz',
    'http://evil/healthz',
    '*',
  ])('%s is not found', async (path) => {
    const { port } = await start();
    expect(await raw(port, `GET ${path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n`)).toMatch(
      /^HTTP\/1.1 404 [^]*"code":"not-found"/,
    );
  });

  test('a body over 64 KiB is rejected without being read, with or without Content-Length', async () => {
    const { port, url } = await start();
    expect(await raw(port, 'POST /healthz HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000000\r\n\r\n')).toMatch(/^HTTP\/1.1 413 /);
    const chunk = `10000\r\n${'a'.repeat(0x10000)}\r\n`;
    await raw(port, `POST /healthz HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n${chunk.repeat(40)}`).catch(() => {});
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
  });

  test('garbage, upgrades and CONNECT close only their own connection', async () => {
    const { url, port } = await start();
    expect(await raw(port, '\u0016\u0003\u0001 this is TLS\r\n\r\n')).toMatch(/^HTTP\/1.1 400 /);
    await raw(port, 'GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n').catch(() => {});
    await raw(port, 'CONNECT evil:443 HTTP/1.1\r\nHost: evil\r\n\r\n').catch(() => {});
    expect((await fetch(`${url}/healthz`)).status).toBe(200);
  });

  test('a port in use causes a clear error that names the option', async () => {
    const { port } = await start();
    const second = start({ address: { host: '127.0.0.1', port } });
    await expect(second).rejects.toMatchObject({
      code: 'address-unusable',
      message: `http.listen: cannot listen on 127.0.0.1:${port}: the address is already in use`,
    });
    await expect(start({ address: { host: '192.0.2.1', port: 0 } })).rejects.toMatchObject({
      code: 'address-unusable',
      message: expect.stringMatching(/this host has no such address/),
    });
  });

  test('a handler that throws causes a 500 that does not reveal the error message', async () => {
    const { url } = await start({
      handler: () => {
        throw new Error('secret detail');
      },
    });
    const response = await fetch(url);
    const text = await response.text();
    expect([response.status, JSON.parse(text)]).toMatchObject([500, { error: { code: 'failed' } }]);
    expect(text).not.toContain('secret detail');
  });
});

const JOB = '123e4567-e89b-42d3-a456-426614174000';
const TOKEN = 'correct horse battery staple'.replaceAll(' ', '-');

describe('the API', () => {
  const started: string[] = [];
  let stopping = false;
  const source: ApiSource = {
    get stopping() {
      return stopping;
    },
    startBackup: (cluster) =>
      cluster === 'prod'
        ? { outcome: started.push(cluster) > 1 ? 'joined' : 'started', job: JOB }
        : { outcome: cluster === 'late' ? 'starting' : cluster === 'edge' ? 'backups-off' : 'unknown-cluster' },
    job: (id) => (id === JOB ? { id, state: 'running' } : undefined),
    status: () => ({ version: '1' }),
  };
  const api = (token: string | undefined = TOKEN) =>
    start({ handler: apiRoutes({ source, token: () => token, hosts: acceptedHosts('127.0.0.1', ['warden.example']) }) });
  const bearer = { authorization: `Bearer ${TOKEN}` };
  afterEach(() => {
    started.length = 0;
    stopping = false;
  });

  test('a cluster whose backups are off gets none', async () => {
    const { url } = await api();
    const response = await fetch(`${url}/api/v1/clusters/edge/backup`, { method: 'POST', headers: bearer });
    expect([response.status, await response.json()]).toMatchObject([409, { error: { code: 'backups-off' } }]);
  });

  test('a request with the token starts a backup and returns its job, and a second request joins that job', async () => {
    const { url } = await api();
    const first = await fetch(`${url}/api/v1/clusters/prod/backup`, { method: 'POST', headers: bearer });
    expect([first.status, first.headers.get('location'), await first.json()]).toEqual([
      202,
      `/api/v1/jobs/${JOB}`,
      { job: JOB, joined: false },
    ]);
    expect(await (await fetch(`${url}/api/v1/clusters/prod/backup`, { method: 'POST', headers: bearer })).json()).toEqual({
      job: JOB,
      joined: true,
    });
    expect(await (await fetch(`${url}/api/v1/jobs/${JOB}`, { headers: bearer })).json()).toEqual({ id: JOB, state: 'running' });
    expect((await fetch(`${url}/api/v1/status`, { headers: bearer })).status).toBe(200);
  });

  test.each([
    ['none', {}],
    ['a wrong one', { authorization: 'Bearer wrong' }],
    ['a longer one', { authorization: `Bearer ${TOKEN}x` }],
    ['a prefix', { authorization: `Bearer ${TOKEN.slice(0, -1)}` }],
    ['an empty one', { authorization: 'Bearer ' }],
    ['another scheme', { authorization: `Basic ${TOKEN}` }],
  ])('with %s for a token nothing starts and nothing is shown', async (_, headers) => {
    const { url } = await api();
    for (const [method, path] of [
      ['POST', '/api/v1/clusters/prod/backup'],
      ['GET', '/api/v1/status'],
      ['GET', `/api/v1/jobs/${JOB}`],
      ['GET', '/nothing'],
    ] as const) {
      expect((await fetch(url + path, { method, headers })).status).toBe(401);
    }
    expect(started).toEqual([]);
  });

  test('a token that is unreadable or empty grants no access', async () => {
    const { url } = await api('');
    expect((await fetch(`${url}/api/v1/status`, { headers: { authorization: 'Bearer ' } })).status).toBe(401);
  });

  test('a foreign Host header is rejected first, which prevents DNS rebinding', async () => {
    const { port } = await api();
    const requestWithHost = (host: string): Promise<string> =>
      raw(port, `GET /api/v1/status HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer ${TOKEN}\r\nConnection: close\r\n\r\n`);
    for (const host of ['evil.example', 'localhost.evil.example', '127.0.0.1@evil', '', 'localhost:80:80'])
      expect(await requestWithHost(host)).toMatch(/^HTTP\/1.1 (421|400) /);
    for (const host of ['localhost', 'LOCALHOST:9379', '127.0.0.1:1', '[::1]:5', 'warden.example'])
      expect(await requestWithHost(host)).toMatch(/^HTTP\/1.1 200 /);
  });

  test('wrong methods get 405, and unknown clusters, jobs and paths get 404', async () => {
    const { url } = await api();
    const status = async (method: string, path: string): Promise<number> => (await fetch(url + path, { method, headers: bearer })).status;
    expect(await status('GET', '/api/v1/clusters/prod/backup')).toBe(405);
    expect(await status('POST', '/api/v1/clusters/other/backup')).toBe(404);
    expect(await status('POST', '/api/v1/clusters/..%2fprod/backup')).toBe(404);
    expect(await status('GET', '/api/v1/jobs/123e4567-e89b-42d3-a456-426614174999')).toBe(404);
    expect(await status('DELETE', '/api/v1/status')).toBe(405);
    expect(await status('OPTIONS', '/api/v1/status')).toBe(405);
    expect(await status('GET', '/')).toBe(404);
  });

  test('a cluster that the daemon has not started yet is not reported as unknown', async () => {
    const { url } = await api();
    const response = await fetch(`${url}/api/v1/clusters/late/backup`, { method: 'POST', headers: bearer });
    expect([response.status, response.headers.get('retry-after')]).toEqual([503, '1']);
    expect(await response.json()).toMatchObject({ error: { code: 'starting' } });
  });

  test('during a shutdown every call gets 503', async () => {
    const { url } = await api();
    stopping = true;
    const response = await fetch(`${url}/api/v1/clusters/prod/backup`, { method: 'POST', headers: bearer });
    expect([response.status, response.headers.get('retry-after')]).toEqual([503, '10']);
    expect(started).toEqual([]);
  });

  const settings = { listen: '127.0.0.1:9379', token: undefined, certFile: undefined, keyFile: undefined, hosts: [] };
  const token = { origin: 'test', read: () => TOKEN };
  test.each([
    ['without a token', settings, /requires a token/],
    ['exposed to the network without TLS', { ...settings, token, listen: '0.0.0.0:9379' }, /exposed to the network, which requires TLS/],
    ['on the wildcard address without TLS', { ...settings, token, listen: ':9379' }, /the wildcard address is exposed to the network/],
    ['on a name that only starts like a loopback address', { ...settings, token, listen: '127.evil.example:9379' }, /requires TLS/],
    ['with a certificate and no key', { ...settings, token, certFile: 'x' }, /must be set together/],
    ['on an invalid address', { ...settings, token, listen: 'localhost' }, /is not host:port/],
  ])('an API %s is a configuration error', (_, api, message) => {
    expect(() => checkApi(api)).toThrow(message);
    expect(() => checkApi(api)).toThrow(WardenError);
  });

  test.each([
    ['on loopback with a token', { ...settings, token }],
    ['on IPv6 loopback with a token', { ...settings, token, listen: '[::1]:1' }],
    ['on the network with TLS and a token', { ...settings, token, listen: '0.0.0.0:9379', certFile: 'a', keyFile: 'b' }],
    ['that is turned off, without a token', { ...settings, listen: undefined }],
  ])('an API %s is allowed', (_, api) => {
    expect(() => checkApi(api)).not.toThrow();
  });
});
