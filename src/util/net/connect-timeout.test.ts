import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect, getDefaultAutoSelectFamilyAttemptTimeout, setDefaultAutoSelectFamilyAttemptTimeout } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { extendConnectTimeout } from './connect-timeout.ts';

/** A server that accepts no connections for a while. Once its backlog is full, the kernel drops the SYN of each further connection. */
const BUSY_SERVER = `
  const server = require('node:net').createServer((socket) => socket.end('here'));
  server.listen({ port: 0, host: '127.0.0.1', backlog: 1 }, () => {
    process.stdout.write(String(server.address().port));
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 800);
  });`;

test('connects to a server that takes a second to accept, although its name has a second address where nothing listens', async () => {
  const defaultTimeoutMs = getDefaultAutoSelectFamilyAttemptTimeout();
  const server = spawn(process.execPath, ['-e', BUSY_SERVER]);
  onTestFinished(() => {
    server.kill();
    setDefaultAutoSelectFamilyAttemptTimeout(defaultTimeoutMs);
  });
  const [port] = (await once(server.stdout, 'data')) as [Buffer];
  for (const _ of [1, 2])
    await once(
      connect(Number(port), '127.0.0.1').on('error', () => undefined),
      'connect',
    );
  extendConnectTimeout();
  const addresses = [
    { address: '127.0.0.1', family: 4 },
    { address: '::1', family: 6 },
  ];
  const socket = connect({ host: 'far.example', port: Number(port), lookup: (_name, _options, callback) => callback(null, addresses) });
  expect(String((await once(socket, 'data'))[0])).toBe('here');
});
