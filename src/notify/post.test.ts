import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createCa } from '../../test/support/network/certificates.ts';
import { pretendNodeVersion } from '../../test/support/node-version.ts';
import { post, testConnection } from './post.ts';

test('a receiver with an untrusted certificate is not called unreachable, and the hint says how to trust it', async () => {
  const { certificate: cert, key } = createCa().issue({ commonName: 'chat', names: ['127.0.0.1'] });
  const server = createServer({ cert, key }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}/secret`;

  await expect(post({ url, body: {} }, new AbortController().signal)).rejects.toMatchObject({
    message: expect.stringMatching(/^TLS connection to 127\.0\.0\.1:\d+ failed: its certificate is signed by an untrusted CA/),
    hint: expect.stringContaining('NODE_EXTRA_CA_CERTS'),
  });
});

test('a connection test sends no request, and passes once the CA file has been renewed', async () => {
  const ca = createCa('the renewed CA');
  const { certificate: cert, key } = ca.issue({ commonName: 'chat', names: ['127.0.0.1'] });
  const paths: unknown[] = [];
  const server = createServer({ cert, key }, (request, response) => {
    paths.push(request.url);
    response.end();
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const url = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const directory = mkdtempSync(join(tmpdir(), 'renewed-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  vi.stubEnv('NODE_EXTRA_CA_CERTS', join(directory, 'ca.pem'));
  const { signal } = new AbortController();

  await expect(testConnection(url, signal)).rejects.toThrow('untrusted CA');
  writeFileSync(join(directory, 'ca.pem'), ca.certificate);
  await testConnection(url, signal);
  await post({ url: `${url}/posted`, body: {} }, signal);
  expect(paths).toEqual(['/posted']);
});

test('on a Node that cannot use a proxy, the error says that the receiver was contacted without it', async () => {
  pretendNodeVersion('22.18.0');
  vi.stubEnv('HTTP_PROXY', 'http://127.0.0.1:1');
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(post({ url: 'http://127.0.0.1:2/secret', body: {} }, new AbortController().signal)).rejects.toThrow(
    /^127\.0\.0\.1:2 is unreachable without the proxy http:\/\/127\.0\.0\.1:1 \(a proxy requires Node 24\.5 or 22\.21/,
  );
});
