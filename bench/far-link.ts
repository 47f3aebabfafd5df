/** A TCP relay on loopback that behaves like the link to a bucket in another region. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { Transform } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';

const ROUND_TRIP_MS = 100;
/** 10 MB/s for each connection and direction. */
const BYTES_PER_MS = 10_000;
/** Chunks have up to 64 KiB. The link must hold more than it carries in half a round trip. */
const CHUNKS_IN_FLIGHT = 32;

export interface FarLink extends Disposable {
  readonly endpoint: string;
}

interface Packet {
  readonly chunk: Buffer;
  readonly arrivalMs: number;
}

export async function startFarLink(target: string): Promise<FarLink> {
  const { protocol, hostname, port } = new URL(target);
  const closed = new AbortController();
  const options = { allowHalfOpen: true, noDelay: true };
  const server = createServer(options, (client) => {
    const upstream = connect({ ...options, host: hostname, port: Number(port) });
    // The TCP handshake takes one round trip.
    const connectedMs = performance.now() + ROUND_TRIP_MS;
    Promise.all([forward(client, upstream, connectedMs, closed.signal), forward(upstream, client, connectedMs, closed.signal)]).catch(
      () => {
        client.destroy();
        upstream.destroy();
      },
    );
  });
  await once(server.listen({ port: 0, host: '127.0.0.1', signal: closed.signal }), 'listening');
  return { endpoint: `${protocol}//127.0.0.1:${(server.address() as AddressInfo).port}`, [Symbol.dispose]: () => closed.abort() };
}

function forward(from: Socket, to: Socket, connectedMs: number, signal: AbortSignal): Promise<void> {
  // Times are absolute, so that late timers do not lower the rate.
  let sentMs = connectedMs;
  const link = new Transform({
    readableObjectMode: true,
    readableHighWaterMark: CHUNKS_IN_FLIGHT,
    transform(chunk: Buffer, _encoding, done) {
      sentMs = Math.max(sentMs, performance.now()) + chunk.length / BYTES_PER_MS;
      done(null, { chunk, arrivalMs: sentMs + ROUND_TRIP_MS / 2 });
    },
  });
  return pipeline(from, link, deliver, to, { signal });
}

async function* deliver(packets: AsyncIterable<Packet>): AsyncGenerator<Buffer> {
  for await (const { chunk, arrivalMs } of packets) {
    const waitMs = arrivalMs - performance.now();
    if (waitMs > 0) await delay(waitMs);
    yield chunk;
  }
}
