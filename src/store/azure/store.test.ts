import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { AnonymousCredential, ContainerClient } from '@azure/storage-blob';
import { describe, expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '../../telemetry/logger.ts';
import { getObject } from '../read/objects.ts';
import { AZURE_TUNING, type Container, createAzureCalls } from './container.ts';
import type { Clients } from './client.ts';
import { sourceOf } from './store.ts';

const { signal } = new AbortController();
const BLOB = Buffer.from('0123456789');
const range = { offset: 0, length: BLOB.length };

/** Serves a blob. The first `shortResponses` responses announce the full range, but contain only two bytes. */
async function serveBlob(shortResponses: number): Promise<Container> {
  let requests = 0;
  const server = createServer((request, response) => {
    requests += 1;
    const first = Number(/\d+/.exec(String(request.headers['x-ms-range']))?.[0]);
    const body = BLOB.subarray(first, requests <= shortResponses ? first + 2 : undefined);
    response.writeHead(206, { 'content-length': body.length, 'content-range': `bytes ${first}-9/10`, etag: '"1"', connection: 'close' });
    response.end(body);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/acme/backups`;
  const client = new ContainerClient(url, new AnonymousCredential(), { retryOptions: { maxTries: 1 } });
  const clients: Clients = {
    current: async () => client,
    renew: async () => false,
    credentials: () => undefined,
    route: () => undefined,
    close() {},
  };
  const calls = createAzureCalls(clients, {
    requestTimeoutMs: 10_000,
    retries: 2,
    location: 'azure://backups',
    logger: silentLogger,
    tuning: { ...AZURE_TUNING, initialBackoffMs: 1 },
  });
  return { ...calls, prefix: '', accessTier: undefined, nameOf: (key) => key, close() {} };
}

describe('a response that is shorter than its range', () => {
  test('is resumed', async () => {
    expect(await getObject(sourceOf(await serveBlob(2)), 'blob', { signal, range })).toEqual(BLOB);
  });

  test('makes the store unavailable when no retries are left', async () => {
    await expect(getObject(sourceOf(await serveBlob(3)), 'blob', { signal, range })).rejects.toMatchObject({
      code: 'store-unavailable',
      cause: { code: 'ERR_STREAM_PREMATURE_CLOSE' },
    });
  });
});
