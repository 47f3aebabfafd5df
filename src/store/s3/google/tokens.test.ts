import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import os from 'node:os';
import { gcpMetadata } from 'google-auth-library';
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { allowOnlyLoopback } from '../../../../test/support/network/only-loopback.ts';
import { loadConfig } from '../../../config/load/load.ts';
import type { GsStoreConfig } from '../../../config/types.ts';
import { openTokens, tokenFailure } from './tokens.ts';

const config = loadConfig({ flags: { to: 'gs://bucket', gsRequestTimeout: '200ms' }, env: {} }).config.stores['gs'] as GsStoreConfig;

beforeAll(allowOnlyLoopback);

/** @returns the URL of the server */
async function useMetadataServer(listener: RequestListener): Promise<string> {
  const server = createServer(listener);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  vi.stubEnv('GCE_METADATA_HOST', `127.0.0.1:${(server.address() as AddressInfo).port}`);
  vi.stubEnv('CLOUDSDK_CONFIG', '/nonexistent');
  for (const name of ['GCE_METADATA_IP', 'GOOGLE_APPLICATION_CREDENTIALS']) vi.stubEnv(name, '');
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.closeAllConnections();
    server.close();
  });
  return `http://${process.env['GCE_METADATA_HOST']}`;
}

function federated(url: string, source: object): GsStoreConfig {
  const file = { type: 'external_account', audience: 'pool', subject_token_type: 'jwt', token_url: url, credential_source: source };
  return { ...config, requestTimeoutMs: 10_000, credentials: { origin: 'a file', read: () => JSON.stringify(file) } };
}

test("a metadata server that hangs is a temporary failure, before the deadline of the store's request", async () => {
  await useMetadataServer(() => {});
  await expect(openTokens(config).fetchHeaders()).rejects.toMatchObject({
    isTemporary: true,
    message: expect.stringContaining('the metadata server: TimeoutError'),
  });
});

test('a process that may not list the network interfaces gets a token from a named metadata server', async () => {
  await useMetadataServer((_request, response) => {
    response.writeHead(200, { 'Metadata-Flavor': 'Google' }).end('{"access_token":"token","expires_in":3600}');
  });
  Object.assign(gcpMetadata, { gcpResidencyCache: null });
  const listing = vi.spyOn(os, 'networkInterfaces').mockImplementation(() => {
    throw new Error('system error 97');
  });
  onTestFinished(() => listing.mockRestore());
  expect(await openTokens({ ...config, requestTimeoutMs: 20_000 }).fetchHeaders()).toMatchObject({ authorization: 'Bearer token' });
});

test('outside Google Cloud, an unreachable metadata server means that there are no credentials', () => {
  const timeout = Object.assign(new Error('timed out'), { code: 'TimeoutError' });
  const failure = tokenFailure(timeout, { kind: 'metadata', isExpected: false }, { config, timeoutMs: 1 });
  expect(failure.toError('gs://bucket', 1)).toMatchObject({
    code: 'store-denied',
    hint: expect.stringContaining('GOOGLE_APPLICATION_CREDENTIALS'),
  });
});

const KEY = '{"type":"service_account","private_key":"secret"}';

test.each([`'${KEY}'`, btoa(KEY)])('a key in place of the path in GOOGLE_APPLICATION_CREDENTIALS is not printed: %s', async (value) => {
  await useMetadataServer(() => {});
  vi.stubEnv('GOOGLE_APPLICATION_CREDENTIALS', value);
  await expect(openTokens(config).fetchHeaders()).rejects.toThrow(/^the secret from GOOGLE_APPLICATION_CREDENTIALS cannot be used/);
});

test('a token that an executable prints without JSON is not repeated', async () => {
  const url = await useMetadataServer(() => {});
  vi.stubEnv('GOOGLE_EXTERNAL_ACCOUNT_ALLOW_EXECUTABLES', '1');
  const tokens = openTokens(federated(url, { executable: { command: '/bin/echo secret' } }));
  await expect(tokens.fetchHeaders()).rejects.toThrow(/invalid response$/);
});

test('an identity provider on this host is not reached through the proxy', async () => {
  const targets: unknown[] = [];
  const url = await useMetadataServer((request, response) => {
    targets.push(request.url);
    response.writeHead(403).end();
  });
  await expect(openTokens({ ...federated(url, { url: `${url}/id` }), proxy: url }).fetchHeaders()).rejects.toThrow('403');
  // A proxy would get the entire URL.
  expect(targets).toEqual(['/id']);
});
