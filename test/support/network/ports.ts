import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';

/** These ports are below the Linux ephemeral range (32768-60999), so a stopped member's port stays free. */
const PORTS = { from: 12_000, to: 32_000 };

/**
 * Returns free loopback ports and reserves them until this process exits. A killed member can therefore restart on its
 * own ports, and members that start concurrently, in any test process, never share one. Checking without reserving is
 * not enough: a member whose metrics port is another member's client port joins, looks healthy because the other member
 * responds, and dies.
 */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = randomInt(PORTS.from, PORTS.to);
    if ((await reserve(port)) && (await isFree(port))) ports.push(port);
  }
  return ports;
}

/**
 * Reserves a port by binding the UDP port with the same number. Nothing here uses UDP, the bind is exclusive across the
 * host, and it is released when the process exits.
 */
async function reserve(port: number): Promise<boolean> {
  const mark = createSocket('udp4');
  const bound = once(mark, 'listening');
  mark.bind({ port, address: '127.0.0.1', exclusive: true });
  try {
    await bound;
    mark.unref();
    return true;
  } catch {
    mark.close();
    return false;
  }
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
