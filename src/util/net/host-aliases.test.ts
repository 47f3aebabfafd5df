import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { type Alias, aliasLookup, withHostAliases } from './host-aliases.ts';

test('an alias leads to its address, one that is down refuses connections, and neither outlasts its work', async () => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const dial = async (host: string): Promise<void> => {
    const socket = connect({ host, port, ...aliasLookup() });
    await once(socket, 'connect').finally(() => socket.destroy());
  };
  const resolve = (name: string): Promise<Alias> =>
    Promise.resolve(name === 'up' ? { kind: 'address', ip: '127.0.0.1' } : { kind: 'down' });

  await withHostAliases(resolve, async () => {
    await dial('up');
    await expect(dial('stopped')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  });
  expect(aliasLookup()).toEqual({});
});
