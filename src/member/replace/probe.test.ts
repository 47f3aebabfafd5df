import { createServer } from 'node:net';
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { probePeers } from './probe.ts';

const { signal } = new AbortController();

test('a peer port is reported as open, refused or unknown', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as { port: number };
  for (const host of ['127.0.0.1', '[127.0.0.1]']) expect(await probePeers([`http://${host}:${port}`], signal)).toBe('open');
  server.close();
  await once(server, 'close');
  expect(await probePeers([`http://127.0.0.1:${port}`], signal)).toBe('refused');
  expect(await probePeers([], signal)).toBe('unknown');
});
