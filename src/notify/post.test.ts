import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { createCa } from '../../test/support/network/certificates.ts';
import { post } from './post.ts';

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
