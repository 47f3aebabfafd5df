/**
 * A socket for node:http2 that delivers the DATA payload of its only stream directly, bypassing node:http2. node:http2
 * allocates a buffer and several other objects for each 16 KiB frame; this socket reuses its read buffers.
 */
import { connect as connectTcp, isIP, type OnReadOpts, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls } from 'node:tls';
import { asError } from '../../errors.ts';
import type { Endpoint } from './endpoint.ts';
import type { TlsMaterial } from './tls.ts';
import { aliasLookup } from '../../util/net/host-aliases.ts';

/** Three buffers of this size are used in rotation. They fit in the CPU cache. */
const BUFFER_BYTES = 256 * 1024;
const BUFFER_COUNT = 3;
/** The minimum space for a read. It is also the most that Node decrypts before it checks whether to pause. */
const MIN_READ_BYTES = 64 * 1024;
/** A window update is sent after this many bytes: a quarter of the flow control window (http2-call.ts). */
const WINDOW_UPDATE_BYTES = 2 * 1024 * 1024;

export interface ContentSink {
  /** Receives a view that is valid only until the call returns. */
  content(bytes: Buffer): void;
  /**
   * Called after one or more reads. If it is set, views stay valid until it returns. If it holds the socket, they stay
   * valid until `release`.
   */
  readonly turnEnds?: (() => void) | undefined;
  /** The delay after a small read, in milliseconds. It batches incoming data, which saves system calls. */
  readonly batchDelayMs?: number | undefined;
}

export class ContentSocket extends Duplex {
  readonly #socket: Socket;
  readonly #sink: ContentSink;
  readonly #pool = new ReadBufferPool();
  #connected = false;
  #held = false;
  #delayTimer: NodeJS.Timeout | undefined;
  /** The socket must be resumed before it reads again. */
  #stopped = false;
  #turn: 'none' | 'open' | 'late' = 'none';
  #afterTurn: (() => void) | undefined;

  constructor(endpoint: Endpoint, tls: TlsMaterial, sink: ContentSink) {
    // node:http2 ends the writable side before it destroys the connection.
    super({ allowHalfOpen: true });
    this.#sink = sink;
    let unacknowledged = 0;
    let hasContent = false;
    const split = createFrameSplitter({
      content(bytes) {
        hasContent = true;
        sink.content(bytes);
      },
      other: (bytes) => void this.push(Buffer.from(bytes)),
      counted: (stream, length) => {
        unacknowledged += length;
        if (unacknowledged < WINDOW_UPDATE_BYTES) return;
        this.#socket.write(encodeWindowUpdates(stream, unacknowledged));
        unacknowledged = 0;
      },
    });
    const onread: OnReadOpts = {
      buffer: () => this.#pool.next(),
      callback: (length, buffer) => {
        hasContent = false;
        try {
          split(Buffer.from(buffer.buffer, buffer.byteOffset, length));
        } catch (error) {
          this.destroy(asError(error));
        }
        const hasSpace = this.#pool.take(buffer, length, sink.turnEnds !== undefined);
        if (sink.turnEnds !== undefined && this.#turn === 'none') {
          this.#turn = 'open';
          setImmediate(() => this.#endTurn());
        }
        if (sink.batchDelayMs !== undefined && hasContent && length < MIN_READ_BYTES)
          this.#delayTimer ??= setTimeout(() => this.#wakeUp(), sink.batchDelayMs);
        // Node may call back again after it was asked to pause.
        this.#stopped ||= this.#held || this.#delayTimer !== undefined || !hasSpace;
        return !this.#stopped;
      },
    };
    this.#socket = open(endpoint, tls, onread);
    this.#socket.once(endpoint.secure ? 'secureConnect' : 'connect', () => (this.#connected = true));
    this.#socket.on('end', () => this.push(null));
    this.#socket.on('error', (error) => this.destroy(error));
    this.#socket.on('close', () => this.destroy());
  }

  /** If the previous turn is still held, this turn waits for its release. */
  #endTurn(): void {
    if (this.#held) {
      this.#turn = 'late';
      return;
    }
    this.#turn = 'none';
    this.#sink.turnEnds?.();
    this.#afterTurn?.();
    if (!this.#held) this.#read();
  }

  #wakeUp(): void {
    this.#delayTimer = undefined;
    if (!this.#held && this.#turn === 'none') this.#read();
  }

  #read(): void {
    this.#pool.free();
    if (!this.#stopped || this.#delayTimer !== undefined) return;
    this.#stopped = false;
    this.#socket.resume();
  }

  get connected(): boolean {
    return this.#connected;
  }

  get isHeld(): boolean {
    return this.#held;
  }

  /** Stops reading, including control frames, after at most one more read. Releasing before that read costs no system call. */
  hold(): void {
    this.#held = true;
  }

  release(): void {
    if (!this.#held) return;
    this.#held = false;
    if (this.#turn === 'late') this.#endTurn();
    else if (this.#turn === 'none') this.#read();
  }

  /** Calls back once the sink has received all content that has arrived so far. */
  afterTurn(then: () => void): void {
    if (this.#turn === 'none') then();
    else this.#afterTurn = then;
  }

  override _read(): void {
    // Control frames are few and small, so they need no backpressure.
  }

  /** Writes all frames of one turn together, so that a window update never splits a frame. */
  override _writev(chunks: { readonly chunk: Buffer }[], callback: (error?: Error | null) => void): void {
    this.#socket.write(Buffer.concat(chunks.map(({ chunk }) => chunk)), callback);
  }

  override _final(callback: () => void): void {
    this.#socket.end(callback);
  }

  override _destroy(error: Error | null, callback: (error: Error | null) => void): void {
    clearTimeout(this.#delayTimer);
    this.#socket.destroy();
    callback(error);
  }
}

/** The pool of read buffers. It never overwrites bytes that are still in use. */
class ReadBufferPool {
  readonly #buffers = Array.from({ length: BUFFER_COUNT }, () => Buffer.allocUnsafeSlow(BUFFER_BYTES));
  readonly #inUse = this.#buffers.map(() => false);
  #current = 0;
  #at = 0;

  /** Node requests the buffer for the next read at the end of each read, even when it should pause. */
  next(): Uint8Array {
    if (this.#isFull) {
      const free = this.#inUse.indexOf(false);
      // Node decrypts several TLS records before it checks whether to pause.
      if (free === -1) return Buffer.allocUnsafeSlow(MIN_READ_BYTES);
      this.#current = free;
      this.#at = 0;
    }
    return this.#buffers[this.#current]!.subarray(this.#at);
  }

  /** @returns whether there is space for more than the next read */
  take(buffer: Uint8Array, length: number, isKept: boolean): boolean {
    if (buffer.buffer !== this.#buffers[this.#current]!.buffer) return false;
    this.#at = buffer.byteOffset + length;
    this.#inUse[this.#current] ||= isKept;
    return !this.#isFull || this.#inUse.indexOf(false) !== this.#inUse.lastIndexOf(false);
  }

  free(): void {
    this.#inUse.fill(false);
  }

  get #isFull(): boolean {
    return this.#at + MIN_READ_BYTES > BUFFER_BYTES;
  }
}

function open(endpoint: Endpoint, tls: TlsMaterial, onread: OnReadOpts): Socket {
  const { host, port, secure } = endpoint;
  const options = { host, port, onread, ...aliasLookup() };
  if (!secure) return connectTcp({ ...options, noDelay: true });
  const name = isIP(host) === 0 ? { servername: host } : {};
  return connectTls({ ...options, ...name, ...tls.connectOptions(endpoint), ALPNProtocols: ['h2'] }).setNoDelay(true);
}

// Splits the output of an HTTP/2 server (RFC 9113, section 4.1) into the payload of DATA frames and everything else. It
// expects one stream per connection.

const HEADER_LENGTH = 9;
const DATA = 0x0;
const WINDOW_UPDATE = 0x8;
const END_STREAM = 0x1;
const PADDED = 0x8;

export interface FrameSink {
  /** Receives a view of the payload. */
  content(bytes: Buffer): void;
  /** Receives a view of other frames, complete or in pieces. The end of the stream arrives as an empty DATA frame. */
  other(bytes: Buffer): void;
  /** Reports the bytes that count toward flow control: payload and padding. */
  counted(stream: number, length: number): void;
}

/** @returns a function that consumes bytes as they arrive, and throws a RangeError if a frame's padding exceeds its length */
export function createFrameSplitter(sink: FrameSink): (chunk: Buffer) => void {
  const header = Buffer.alloc(HEADER_LENGTH);
  let headerRead = 0;
  let isData = false;
  /** The remaining bytes of the frame, including padding. */
  let left = 0;
  let padding = 0;
  let awaitsPadding = false;

  function begin(): void {
    left = header.readUIntBE(0, 3);
    isData = header[3] === DATA;
    padding = 0;
    awaitsPadding = isData && (header[4]! & PADDED) !== 0;
    if (isData) sink.counted(header.readUInt32BE(5) & 0x7fffffff, left);
    else sink.other(Buffer.from(header));
  }

  /** @returns the offset at which the piece ends */
  function piece(chunk: Buffer, at: number): number {
    if (awaitsPadding) {
      awaitsPadding = false;
      padding = chunk[at]!;
      left -= 1;
      if (padding > left) throw new RangeError(`an HTTP/2 frame has ${padding} bytes of padding, but ends after ${left}`);
      return at + 1;
    }
    const end = Math.min(chunk.length, at + left);
    if (!isData) sink.other(chunk.subarray(at, end));
    else if (left > padding) sink.content(chunk.subarray(at, Math.min(end, at + left - padding)));
    left -= end - at;
    return end;
  }

  function finish(): void {
    headerRead = 0;
    if (!isData || (header[4]! & END_STREAM) === 0) return;
    const last = Buffer.from(header);
    last.writeUIntBE(0, 0, 3);
    last[4] = END_STREAM;
    sink.other(last);
  }

  return (chunk) => {
    for (let at = 0; at < chunk.length;) {
      if (headerRead < HEADER_LENGTH) {
        const end = Math.min(chunk.length, at + HEADER_LENGTH - headerRead);
        chunk.copy(header, headerRead, at, end);
        headerRead += end - at;
        at = end;
        if (headerRead < HEADER_LENGTH) return;
        begin();
      } else at = piece(chunk, at);
      if (left === 0) finish();
    }
  };
}

/** Encodes WINDOW_UPDATE frames that let the server send `length` more bytes, on the stream and on the connection. */
export function encodeWindowUpdates(stream: number, length: number): Buffer {
  const frames = Buffer.alloc(2 * (HEADER_LENGTH + 4));
  for (const [index, id] of [stream, 0].entries()) {
    const at = index * (HEADER_LENGTH + 4);
    frames.writeUIntBE(4, at, 3);
    frames[at + 3] = WINDOW_UPDATE;
    frames.writeUInt32BE(id, at + 5);
    frames.writeUInt32BE(length, at + HEADER_LENGTH);
  }
  return frames;
}
