import { once } from 'node:events';
import { createServer } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import { accessOf } from './access.ts';
import { watchMember } from './watch.ts';

test('a response without a cluster ID is attributed to a proxy, not to a different history', async () => {
  const server = createServer();
  server.on('stream', (stream) => {
    stream.on('error', () => undefined);
    stream.respond({ 'content-type': 'application/grpc' });
    // WatchResponse { header { revision: 5 } }
    stream.write(Buffer.from([0, 0, 0, 0, 4, 0x0a, 2, 0x18, 5]));
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const access = accessOf({ ...clusterConfig(), endpoints: [endpoint] });
  const responses: unknown[] = [];
  const onResponse = (response: unknown): void => void responses.push(response);
  const members = ['http://10.0.0.1:2379', 'http://10.0.0.2:2379'];
  const options = { endpoint, from: 1n, signal: AbortSignal.timeout(10_000), onResponse, progressIntervalMs: 5_000, members };
  await expect(watchMember(access, options)).rejects.toMatchObject({
    code: 'refused',
    hint: 'set endpoints to http://10.0.0.1:2379,http://10.0.0.2:2379',
  });
  expect(responses).toEqual([]);
});
