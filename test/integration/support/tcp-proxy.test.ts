import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { until } from '../../support/processes.ts';
import { startTcpProxy, type TcpProxy } from '../../support/network/tcp-proxy.ts';
import { outlastsTimer } from '../../support/manual-clock.ts';

// Everything that the echo server returns has passed through the proxy twice.
let echo: Server;
let proxy: TcpProxy;
let client: Socket;
let received: Buffer;
let end: string | undefined;

async function open(): Promise<void> {
  const socket = connect(proxy.port, '127.0.0.1');
  client = socket;
  received = Buffer.alloc(0);
  end = undefined;
  // The connection of the previous test may still emit events.
  const current = (): boolean => client === socket;
  socket.on('data', (chunk) => {
    if (current()) received = Buffer.concat([received, chunk]);
  });
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (current()) end ??= error.code;
  });
  socket.on('close', () => {
    if (current()) end ??= 'closed';
  });
  await new Promise((resolve) => socket.once('connect', resolve).once('close', resolve));
}
async function settled(): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 100));
}

beforeEach(async () => {
  echo = createServer((socket) => socket.on('error', () => undefined).pipe(socket));
  await new Promise<void>((resolve) => echo.listen(0, '127.0.0.1', resolve));
  proxy = await startTcpProxy(`http://127.0.0.1:${(echo.address() as AddressInfo).port}`);
  await open();
});
afterEach(async () => {
  client.destroy();
  await proxy.close();
  await new Promise((resolve) => echo.close(resolve));
});

describe('the TCP proxy', () => {
  test('forwards data in both directions, and the end of the stream', async () => {
    client.end('hello');
    await until(() => end !== undefined, 'the connection was not closed');
    expect([received.toString(), end]).toEqual(['hello', 'closed']);
    expect(proxy.received).toBe(5);
    await until(() => proxy.open === 0, 'still open');
  });

  test('holds bytes back while paused, and loses none', async () => {
    proxy.pause();
    client.write('held');
    await settled();
    expect(received).toHaveLength(0);
    proxy.resume();
    await until(() => received.toString() === 'held', 'no data arrived');
  });

  test('resets open connections, and accepts new ones', async () => {
    await until(() => proxy.open === 1, 'not open');
    proxy.reset();
    await until(() => end !== undefined, 'not reset');
    expect(end).toBe('ECONNRESET');
    await open();
    client.write('again');
    await until(() => received.toString() === 'again', 'no data arrived');
  });

  async function echo(bytes: number): Promise<void> {
    client.write(Buffer.alloc(bytes));
    await until(() => received.length === bytes, 'not all data arrived');
  }

  test('adds latency in both directions, and loses no chunk', async () => {
    proxy.delay(100);
    expect(await outlastsTimer(190, () => echo(2 * 1024 * 1024))).toBe(true);
  });

  test('drops data like a firewall, and resets the affected connections when the fault is cleared', async () => {
    proxy.blackhole();
    client.write('lost');
    await settled();
    expect([received.length, end]).toEqual([0, undefined]);
    proxy.heal();
    await until(() => end === 'ECONNRESET', 'not reset');
    await open();
    client.write('again');
    await until(() => received.toString() === 'again', 'no data arrived');
  });

  test('cuts a connection after an exact number of bytes', async () => {
    const cut = proxy.cutAfter(1000);
    client.write(Buffer.alloc(5000));
    await cut;
    await until(() => end !== undefined, 'not cut');
    expect([received.length, end]).toEqual([1000, 'ECONNRESET']);
  });

  test('limits the rate of responses', async () => {
    proxy.limit(100_000);
    expect(await outlastsTimer(250, () => echo(30_000))).toBe(true);
  });

  test('refuses connections until the fault is cleared', async () => {
    proxy.refuse();
    await open();
    await until(() => end === 'ECONNRESET', 'not refused');
    proxy.heal();
    await open();
    client.write('hello');
    await until(() => received.toString() === 'hello', 'no data arrived');
  });
});
