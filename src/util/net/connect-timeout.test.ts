import { once } from 'node:events';
import {
  connect,
  createServer,
  getDefaultAutoSelectFamilyAttemptTimeout,
  setDefaultAutoSelectFamilyAttemptTimeout,
  type AddressInfo,
} from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { extendConnectTimeout } from './connect-timeout.ts';

const ADDRESSES = [
  { address: '127.0.0.1', family: 4 },
  { address: '::1', family: 6 },
];

/** Connects to a name with both addresses, and returns the one that answered. */
async function connectByName(port: number) {
  const socket = connect({ host: 'far.example', port, lookup: (_name, _options, callback) => callback(null, ADDRESSES) });
  onTestFinished(() => void socket.destroy());
  await once(socket, 'connect');
  return socket.remoteAddress;
}

test('connects to a server that takes a second to accept, although its name has a second address where nothing listens', async () => {
  const defaultTimeoutMs = getDefaultAutoSelectFamilyAttemptTimeout();
  const server = createServer();
  onTestFinished(() => {
    server.close();
    setDefaultAutoSelectFamilyAttemptTimeout(defaultTimeoutMs);
  });
  await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 1 }), 'listening');
  const { port } = server.address() as AddressInfo;
  extendConnectTimeout();
  // All three start before the event loop can accept one. A backlog of 1 holds two, so the kernel drops the SYN of
  // the third, and retransmits it after a second.
  const answered = await Promise.all([connectByName(port), connectByName(port), connectByName(port)]);
  expect(answered).toEqual(['127.0.0.1', '127.0.0.1', '127.0.0.1']);
});
