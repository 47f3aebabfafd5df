import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { sendRequest } from './http-request.ts';

const limits = { signal: new AbortController().signal, maxBytes: 10 };

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
}

test('a request sends its body, and returns a response of any status up to the size limit', async () => {
  const url = await serve((request, response) => void text(request).then((body) => response.writeHead(302, { location: '/b' }).end(body)));
  const response = await sendRequest(url, { ...limits, method: 'POST', body: 'ä'.repeat(5) });
  expect(response).toMatchObject({ status: 302, headers: { location: '/b' }, body: Buffer.from('äääää'), isTooLarge: false });
});

test('a response above the size limit is not read to its end', async () => {
  const url = await serve((_, response) => void response.write('a'.repeat(11)));
  expect(await sendRequest(url, limits)).toMatchObject({ status: 200, isTooLarge: true });
});

test('a response that breaks off is an error', async () => {
  const url = await serve((_, response) => void response.writeHead(200, { 'content-length': 5 }).write('a', () => response.destroy()));
  await expect(sendRequest(url, limits)).rejects.toMatchObject({ code: 'ECONNRESET' });
});

test('the signal ends the wait for a response', async () => {
  const stop = new AbortController();
  const url = await serve(() => stop.abort());
  await expect(sendRequest(url, { ...limits, signal: stop.signal })).rejects.toMatchObject({ name: 'AbortError' });
});
