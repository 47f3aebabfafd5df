/**
 * Writes to one member over one connection. The HTTP/2 frames are built here, because Node's own client needs more than
 * a full core for 5 000 writes per second, which would starve etcd and the daemon.
 */
import { connect, type Socket } from 'node:net';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { decode, encode, integer, messages } from '../test/support/etcd/protobuf.ts';

export interface Load {
  /** The number of writes that etcd acknowledged. */
  readonly writes: number;
  readonly seconds: number;
  /** The times at which revisions were acknowledged, oldest first, sampled every few milliseconds. */
  readonly marks: readonly Mark[];
}

export interface Mark {
  readonly timeMs: number;
  readonly revision: number;
}

export interface LoadOptions {
  /** `http://HOST:PORT` */
  readonly endpoint: string;
  readonly seconds: number;
  /** By default, the load is as high as etcd can acknowledge. */
  readonly perSecond?: number;
  readonly valueBytes?: number;
  /** The maximum number of pending requests. 100 fit into a server's initial window of 64 KiB. */
  readonly inFlight?: number;
}

const TICK_MS = 5;
const KEYS = 10_000;

// RFC 9113, section 6
const FRAME = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 } as const;
const [END_STREAM, ACK, END_HEADERS, PADDED] = [1, 1, 4, 8];
const HEAD = 9;

/** @throws Error if a write fails */
export async function putLoad({ endpoint, seconds, perSecond = Infinity, valueBytes = 250, inFlight = 100 }: LoadOptions): Promise<Load> {
  const { hostname, port, host } = new URL(endpoint);
  const socket = connect({ host: hostname, port: Number(port), noDelay: true });
  await once(socket, 'connect');
  const headers = headerBlock(host);
  const value = Buffer.alloc(valueBytes, 'a value of some words, ');
  const marks: Mark[] = [];
  let [sent, confirmed, markedMs] = [0, 0, 0];
  let failure: Error | undefined;
  const responded = new Set<number>();
  readFrames(socket, (type, flags, stream, payload) => {
    if (type === FRAME.settings && (flags & ACK) === 0) socket.write(frame(FRAME.settings, ACK, 0));
    else if (type === FRAME.ping && (flags & ACK) === 0) socket.write(frame(FRAME.ping, ACK, 0, payload));
    // A server that responds before it has seen the end of the request resets the stream without an error.
    else if (type === FRAME.goAway || (type === FRAME.reset && payload.readUInt32BE() !== 0))
      failure ??= new Error(`etcd aborted ${type === FRAME.reset ? 'a write' : 'the connection'}: ${payload.toString('hex')}`);
    else if (type === FRAME.data && payload.length > 5 && (flags & PADDED) === 0) {
      responded.add(stream);
      const now = Date.now();
      if (now - markedMs < TICK_MS) return;
      markedMs = now;
      marks.push({ timeMs: now, revision: Number(integer(messages(decode(payload.subarray(5)), 1)[0]!, 3)) });
    } else if (type === FRAME.headers && (flags & END_STREAM) !== 0) {
      // An error response has no message before its trailers.
      if (!responded.delete(stream)) failure ??= new Error(`write ${sent} failed: ${payload.toString('latin1')}`);
      confirmed += 1;
    }
  });
  socket.on('error', (error) => (failure ??= error));
  socket.write(Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'), frame(FRAME.settings, 0, 0), wideWindow()]));
  const started = performance.now();
  let elapsedMs = 0;
  while (elapsedMs < seconds * 1000 || confirmed < sent) {
    if (failure !== undefined) throw failure;
    const requests: Buffer[] = [];
    const due = elapsedMs < seconds * 1000 ? (perSecond * elapsedMs) / 1000 : 0;
    for (; sent - confirmed < inFlight && sent < due; sent += 1) {
      const message = encode([1, `/load/${sent % KEYS}`], [2, value]);
      const prefix = Buffer.alloc(5);
      prefix.writeUInt32BE(message.length, 1);
      const stream = 2 * sent + 1;
      requests.push(frame(FRAME.headers, END_HEADERS, stream, headers), frame(FRAME.data, END_STREAM, stream, prefix, message));
    }
    if (requests.length > 0) socket.write(Buffer.concat(requests));
    await delay(perSecond === Infinity ? 1 : TICK_MS);
    elapsedMs = performance.now() - started;
  }
  socket.destroy();
  return { writes: confirmed, seconds: elapsedMs / 1000, marks };
}

function readFrames(socket: Socket, onFrame: (type: number, flags: number, stream: number, payload: Buffer) => void): void {
  let rest = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    let at = 0;
    for (let end = 0; at + HEAD <= bytes.length; at = end) {
      end = at + HEAD + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      onFrame(bytes[at + 3]!, bytes[at + 4]!, bytes.readUInt32BE(at + 5), bytes.subarray(at + HEAD, end));
    }
    rest = Buffer.from(bytes.subarray(at));
  });
}

function frame(type: number, flags: number, stream: number, ...payload: readonly Buffer[]): Buffer {
  const head = Buffer.alloc(HEAD);
  head.writeUIntBE(
    payload.reduce((sum, { length }) => sum + length, 0),
    0,
    3,
  );
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, ...payload]);
}

/** Opens the flow-control window wide enough for all responses of a run, so that no further update is needed. */
function wideWindow(): Buffer {
  const more = Buffer.alloc(4);
  more.writeUInt32BE(2 ** 31 - 1 - 65_535);
  return frame(FRAME.windowUpdate, 0, 0, more);
}

/** Encodes the headers as indexed fields and literals without indexing (RFC 7541). */
function headerBlock(host: string): Buffer {
  const text = (value: string): Buffer => Buffer.concat([Buffer.of(value.length), Buffer.from(value)]);
  return Buffer.concat([
    Buffer.of(0x83, 0x86), // :method POST, :scheme http
    Buffer.of(0x04),
    text('/etcdserverpb.KV/Put'),
    Buffer.of(0x01),
    text(host),
    Buffer.of(0x0f, 0x10), // content-type
    text('application/grpc'),
    Buffer.of(0x00),
    text('te'),
    text('trailers'),
  ]);
}
