/**
 * Limits how fast one client's requests reach node:http, and how long the client may take. node:http processes a 64 KiB
 * chunk without yielding: up to 1900 requests, which block the event loop for 50 ms. This stream forwards small pieces
 * instead, and holds back the next piece until the earlier requests have their responses.
 */
import { Duplex } from 'node:stream';
import type { Socket } from 'node:net';

/** Fits seven of the shortest possible requests. */
const PIECE_BYTES = 256;
/**
 * How long the socket stays open after the last response. An immediate reset would prevent a client that is still
 * sending from reading the response.
 */
const LINGER_MS = 1_000;

export interface ConnectionLimits {
  /** The timeout for the client to send the headers of its next request. */
  readonly requestTimeoutMs: number;
  /** The timeout from receiving a request until its response is sent. */
  readonly responseTimeoutMs: number;
}

/** Identifies a connection of a listener. A TLS socket is a different object than the accepted socket, but has the same peer. */
export function peerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}

export class Connection extends Duplex {
  readonly peer: string;
  readonly #socket: Socket;
  readonly #limits: ConnectionLimits;
  readonly #onRequestTimeout: (connection: Connection) => void;
  #deadline: NodeJS.Timeout;
  /** Data that has been received but not yet forwarded. */
  #buffered: Buffer = Buffer.alloc(0);
  #ended = false;
  #pendingRequests = 0;
  #hasPartialRequest = false;
  #isClosing = false;

  /** @param onRequestTimeout called if the client started a request and did not finish its headers in time */
  constructor(socket: Socket, limits: ConnectionLimits, onRequestTimeout: (connection: Connection) => void) {
    super();
    this.peer = peerOf(socket);
    this.#socket = socket;
    this.#limits = limits;
    this.#onRequestTimeout = onRequestTimeout;
    this.#deadline = this.#startTimer(limits.requestTimeoutMs);
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('end', () => {
      this.#ended = true;
      this.#forward();
    });
    socket.on('error', () => this.destroy());
    socket.on('close', () => this.destroy());
  }

  get busy(): boolean {
    return this.#pendingRequests > 0;
  }

  /** Call this when a request starts, and {@link requestFinished} when it finishes, even if the client has disconnected. */
  requestStarted(): void {
    this.#pendingRequests += 1;
    this.#restartTimer(this.#limits.responseTimeoutMs);
  }

  requestFinished(): void {
    this.#pendingRequests -= 1;
    if (this.busy || this.#isClosing || this.destroyed) return;
    this.#hasPartialRequest = this.#buffered.length > 0;
    this.#restartTimer(this.#limits.requestTimeoutMs);
    // Other connections get their turn first.
    setImmediate(() => this.#forward());
  }

  #receive(chunk: Buffer): void {
    if (this.#isClosing) return;
    this.#hasPartialRequest = true;
    this.#buffered = this.#buffered.length === 0 ? chunk : Buffer.concat([this.#buffered, chunk]);
    this.#forward();
  }

  #forward(): void {
    while (this.#buffered.length > 0 && !this.busy && !this.#isClosing && !this.destroyed) {
      const piece = this.#buffered.subarray(0, PIECE_BYTES);
      this.#buffered = this.#buffered.subarray(piece.length);
      this.push(piece);
    }
    if (this.#buffered.length > 0) this.#socket.pause();
    else this.#socket.resume();
    if (this.#ended && this.#buffered.length === 0 && !this.busy && !this.readableEnded) this.push(null);
  }

  #startTimer(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#expire(), ms).unref();
  }

  #restartTimer(ms: number): void {
    clearTimeout(this.#deadline);
    this.#deadline = this.#startTimer(ms);
  }

  #expire(): void {
    if (this.#hasPartialRequest && !this.busy && !this.#isClosing) this.#onRequestTimeout(this);
    else this.destroy();
  }

  override _read(): void {
    // Data is pushed when it is forwarded, not on demand.
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#socket.write(chunk, done);
  }

  /** Runs after the last response. Ignores further data until the client closes the connection or LINGER_MS have passed. */
  override _final(done: () => void): void {
    this.#isClosing = true;
    this.#buffered = Buffer.alloc(0);
    this.#restartTimer(LINGER_MS);
    this.#socket.end();
    this.#socket.resume();
    done();
  }

  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    clearTimeout(this.#deadline);
    this.#socket.destroy();
    done(error);
  }
}
