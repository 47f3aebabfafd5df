import { gunzipSync } from 'node:zlib';
import { expect, test, vi } from 'vitest';
import { manualClock } from '../../../test/support/manual-clock.ts';
import { troubled } from '../../../test/support/page-models.ts';
import { acceptedHosts, probeRoutes } from '../routes.ts';
import type { ReadyReport } from '../types.ts';

const NOT_READY: ReadyReport = {
  ready: false,
  reasons: [{ cluster: 'main', code: 'too-old', message: 'newest 3h old; http://10.0.0.7:2379 refuses user backup' }],
  clusters: { main: { newestBackup: null, ageSeconds: null, maxAgeSeconds: 3600, role: 'leader' } },
};

const PROTECTED: ReadyReport = { ready: true, reasons: [], clusters: {} };

function routes({ details = true, hosts = [] as string[], report = PROTECTED } = {}) {
  let renderCount = 0;
  const source = {
    ready: () => report,
    metrics: () => Promise.resolve({ contentType: 'text/plain', body: '' }),
    page: () => {
      renderCount += 1;
      return troubled();
    },
  };
  const handler = probeRoutes(source, { hosts: acceptedHosts('0.0.0.0', hosts), details });
  const get = async (headers = {}, path = '/') => handler({ method: 'GET', path, headers: { host: 'localhost:9378', ...headers } });
  return { get, made: () => renderCount };
}

test.each(['gzip', 'br, gzip;q=0.5', 'x-gzip'])('a client that accepts %s gets the page compressed', async (encoding) => {
  const { get } = routes();
  const { headers, body } = await get({ 'accept-encoding': encoding });
  expect(headers).toMatchObject({ 'Content-Encoding': 'gzip', Vary: 'Accept-Encoding' });
  expect(gunzipSync(body).toString()).toBe(String((await get()).body));
});

test.each(['', 'br', 'gzip;q=0', 'gzip; q=0.0, br'])('a client that accepts "%s" gets the page uncompressed', async (encoding) => {
  const { headers, body } = await routes().get({ 'accept-encoding': encoding });
  expect(headers).not.toHaveProperty('Content-Encoding');
  expect(String(body)).toMatch(/^<!doctype html>/);
});

test('a hidden tab does not count as a viewer, for whom the daemon probes more often', async () => {
  const onPageViewed = vi.fn<() => void>();
  const source = { ready: () => PROTECTED, metrics: () => Promise.reject(new Error('unused')), page: troubled, onPageViewed };
  const handler = probeRoutes(source, { hosts: acceptedHosts('', []), details: true });
  const get = async (query: string) =>
    handler({ method: 'GET', path: '/', query: new URLSearchParams(query), headers: { host: 'localhost' } });
  expect((await get('hidden')).status).toBe(200);
  expect(onPageViewed).not.toHaveBeenCalled();
  await get('');
  expect(onPageViewed).toHaveBeenCalledOnce();
});

test('the page may load nothing, and runs only its own script', async () => {
  const { headers } = await routes().get();
  const policy = headers!['Content-Security-Policy']!;
  for (const rule of ["default-src 'none'", "frame-ancestors 'none'", "base-uri 'none'", "form-action 'none'"])
    expect(policy).toContain(rule);
  expect(policy).not.toMatch(/unsafe|https?:|\*/);
  expect(headers!['Referrer-Policy']).toBe('no-referrer');
});

test('the page rejects a foreign Host header, as the API does', async () => {
  const { get } = routes({ hosts: ['warden.example.org'] });
  const foreign = { host: 'evil.example.org' };
  expect(await get(foreign)).toMatchObject({ status: 421, body: expect.stringContaining('api.hosts') as string });
  expect((await get({ host: 'warden.example.org:9378' })).status).toBe(200);
  for (const path of ['/healthz', '/readyz', '/metrics']) expect((await get(foreign, path)).status).toBe(200);
});

test('another host can open the page by IP address', async () => {
  const { get } = routes({ details: false });
  for (const host of ['10.0.0.7:9378', '[fd00::7]:9378']) expect((await get({ host })).status).toBe(200);
});

test('with details disabled, the page has no member names', async () => {
  expect(String((await routes().get()).body)).toContain('payments-a');
  expect(String((await routes({ details: false }).get()).body)).not.toContain('payments-a');
});

test('with details disabled, /readyz has only codes and fixed messages', async () => {
  const body = async (details: boolean): Promise<ReadyReport> =>
    JSON.parse(String((await routes({ report: NOT_READY, details }).get({}, '/readyz')).body)) as ReadyReport;
  expect(await body(true)).toEqual(NOT_READY);
  expect(await body(false)).toEqual({
    ...NOT_READY,
    reasons: [{ cluster: 'main', code: 'too-old', message: 'the newest backup is too old' }],
  });
});

test.each([true, false])('/readyz keeps its status code, codes and clusters for every Host header (details: %s)', async (details) => {
  const { get } = routes({ report: NOT_READY, details });
  // The kubelet sends the pod IP.
  for (const host of ['10.244.1.7:9378', '[fd00::7]:9378']) {
    const { status, body } = await get({ host }, '/readyz');
    expect(status).toBe(503);
    expect(String(body)).toContain('too-old');
  }
  for (const host of ['evil.example.org', undefined]) {
    const { status, body } = await get({ host }, '/readyz');
    expect(status).toBe(503);
    expect(JSON.parse(String(body))).toEqual({
      ...NOT_READY,
      reasons: [{ cluster: 'main', code: 'too-old', message: 'the newest backup is too old' }],
    });
  }
});

test('requests within a second share one page', async () => {
  const clock = manualClock();
  const { get, made: renderCount } = routes();
  await Promise.all(Array.from({ length: 50 }, () => get()));
  expect(renderCount()).toBe(1);
  clock.advance(1_001);
  await get();
  expect(renderCount()).toBe(2);
});
