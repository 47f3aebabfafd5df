import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, test } from 'vitest';
import { runWarden } from '../../support/run-warden.ts';

test('healthcheck queries the daemon directly, even if Node is configured to use the proxy from the environment', async () => {
  const daemon = createServer((_, response) => response.end('{"alive":true}')).listen(0, '127.0.0.1');
  await once(daemon, 'listening');
  const listen = `127.0.0.1:${(daemon.address() as AddressInfo).port}`;
  const env = { NODE_USE_ENV_PROXY: '1', HTTP_PROXY: 'http://127.0.0.1:1' };
  expect(await runWarden(['healthcheck', '--http-listen', listen], { env })).toMatchObject({ code: 0, stdout: 'alive\n' });
  daemon.close();
});
