import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { accessOf } from './access.ts';
import { watchMember } from './watch.ts';

test('a response without a cluster ID is attributed to a proxy, not to a different history', async () => {
  const server = createServer();
  server.on('stream', (stream, headers) => {
    stream.on('error', () => undefined);
    const isWatch = headers[':path']?.endsWith('/Watch') === true;
    // Status 12 is UNIMPLEMENTED.
    stream.respond({ 'content-type': 'application/grpc', ...(isWatch ? {} : { 'grpc-status': '12' }) }, { endStream: !isWatch });
    // WatchResponse { header { revision: 5 }, canceled }
    if (isWatch) stream.write(Buffer.from([0, 0, 0, 0, 6, 0x0a, 2, 0x18, 5, 0x20, 1]));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const access = accessOf(clusterConfig({ endpoints: [endpoint], dialTimeoutMs: 10_000, requestTimeoutMs: 10_000 }));
  const responses: unknown[] = [];
  const onResponse = (response: unknown): void => void responses.push(response);
  const options = { endpoint, from: 1n, signal: AbortSignal.timeout(10_000), onResponse, progressIntervalMs: 5_000 };
  await expect(watchMember(access, options)).rejects.toMatchObject({
    code: 'etcd-failed',
    message: expect.stringContaining('canceled the watch'),
  });
  expect(responses).toEqual([]);
});
