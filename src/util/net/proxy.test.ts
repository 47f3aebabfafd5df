import { Agent, createServer, get } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { canUseProxy, proxyEnvFor } from './proxy.ts';

/** Echoes the request target, which is an absolute URL in a request to a proxy. */
const proxy = createServer((request, response) => void response.end(request.url));
let address: string;
beforeAll(async () => {
  await new Promise<void>((resolve) => void proxy.listen(0, '127.0.0.1', resolve));
  address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
});
afterAll(() => void proxy.close());

/** Sends a real request through Node. All names resolve to the same server, which receives an absolute URL only as a proxy. */
async function usesProxy(noProxy: string, endpoint = 'http://s3.example.org:7', host?: string): Promise<boolean> {
  const agent = new Agent({
    proxyEnv: proxyEnvFor(endpoint, { HTTP_PROXY: address, NO_PROXY: noProxy }),
    lookup: (_name, _options, done) => done(null, [{ address: '127.0.0.1', family: 4 }]),
  });
  const url = new URL(endpoint);
  if (host !== undefined) url.hostname = host;
  return new Promise((resolve) => {
    get(url, { agent }, (response) => {
      response.resume();
      resolve(true);
    }).on('error', () => resolve(false));
  });
}

test.each([
  'example.org',
  '.example.org',
  '*.example.org',
  'EXAMPLE.org.',
  's3.example.org',
  'localhost, example.org',
  'localhost example.org',
  'example.org:7',
  '*',
])('NO_PROXY=%s matches s3.example.org:7 and its bucket subdomain', async (noProxy) => {
  expect(await usesProxy(noProxy)).toBe(false);
  expect(await usesProxy(noProxy, undefined, 'bucket.s3.example.org')).toBe(false);
});

test.each(['', 'ample.org', 'other.example.org', 'example.org:443', '10.0.0.0/8', ','])(
  'NO_PROXY=%s does not match s3.example.org:7',
  async (noProxy) => {
    expect(await usesProxy(noProxy)).toBe(canUseProxy());
  },
);

test('Node can use a proxy from 22.21 and from 24.5 on', () => {
  const versions = ['22.18.0', '22.20.1', '22.21.0', '23.11.0', '24.4.1', '24.5.0', '25.0.0', '26.15.1'];
  expect(versions.filter((version) => canUseProxy(version))).toEqual(['22.21.0', '24.5.0', '25.0.0', '26.15.1']);
});

test.each([
  ['10.0.0.0/8', 'http://10.20.30.40:9000', false],
  ['10.20.30.40', 'http://10.20.30.40:9000', false],
  ['10.20.30.40:9000', 'http://10.20.30.40:9000', false],
  ['10.20.30.40:80', 'http://10.20.30.40:9000', true],
  ['10.20.30.0-10.20.30.99', 'http://10.20.30.40:9000', false],
  ['11.0.0.0/8,10.1.1.1/99', 'http://10.20.30.40:9000', true],
  ['fd00::/8', 'http://[fd00::9]:9000', false],
  ['[fd00::9]:9000', 'http://[fd00::9]:9000', false],
  ['fd00:0::9', 'http://[fd00::9]:9000', false],
  ['fe80::/10', 'http://[fd00::9]:9000', true],
])('NO_PROXY=%s and %s: uses the proxy: %s', (noProxy, endpoint, byProxy) => {
  const { no_proxy: entries } = proxyEnvFor(endpoint, { HTTP_PROXY: address, NO_PROXY: noProxy });
  expect(entries === '').toBe(byProxy);
});

test('Amazon S3 hosts match by their domain, also with the HTTPS port', () => {
  expect(proxyEnvFor(undefined, { HTTPS_PROXY: 'proxy:3128', no_proxy: 'amazonaws.com:443,example.org:80' })).toEqual({
    https_proxy: 'http://proxy:3128',
    no_proxy: '.amazonaws.com',
  });
});
