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
  readonly requestMs: number;
  /** The timeout from receiving a request until its response is sent. */
  readonly answerMs: number;
}

/** Identifies a connection of a listener. A TLS socket is a different object than the accepted socket, but has the same peer. */
export function peerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}

export class Connection extends Duplex {
  readonly peer: string;
  readonly #socket: Socket;
  readonly #limits: ConnectionLimits;
  readonly #onLate: (connection: Connection) => void;
  #deadline: NodeJS.Timeout;
  /** Data that has been received but not yet forwarded. */
  #rest: Buffer = Buffer.alloc(0);
  #ended = false;
  #unanswered = 0;
  #begun = false;
  #last = false;

  /** @param onLate called if the client started a request and did not finish its headers in time */
  constructor(socket: Socket, limits: ConnectionLimits, onLate: (connection: Connection) => void) {
    super();
    this.peer = peerOf(socket);
    this.#socket = socket;
    this.#limits = limits;
    this.#onLate = onLate;
    this.#deadline = this.#within(limits.requestMs);
    socket.on('data', (chunk: Buffer) => this.#take(chunk));
    socket.on('end', () => {
      this.#ended = true;
      this.#pass();
    });
    socket.on('error', () => this.destroy());
    socket.on('close', () => this.destroy());
  }

  get busy(): boolean {
    return this.#unanswered > 0;
  }

  /** Call this when a request starts, and {@link answered} when it finishes, even if the client has disconnected. */
  requested(): void {
    this.#unanswered += 1;
    this.#restart(this.#limits.answerMs);
  }

  answered(): void {
    this.#unanswered -= 1;
    if (this.busy || this.#last || this.destroyed) return;
    this.#begun = this.#rest.length > 0;
    this.#restart(this.#limits.requestMs);
    // Other connections get their turn first.
    setImmediate(() => this.#pass());
  }

  #take(chunk: Buffer): void {
    if (this.#last) return;
    this.#begun = true;
    this.#rest = this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]);
    this.#pass();
  }

  #pass(): void {
    while (this.#rest.length > 0 && !this.busy && !this.#last && !this.destroyed) {
      const piece = this.#rest.subarray(0, PIECE_BYTES);
      this.#rest = this.#rest.subarray(piece.length);
      this.push(piece);
    }
    if (this.#rest.length > 0) this.#socket.pause();
    else this.#socket.resume();
    if (this.#ended && this.#rest.length === 0 && !this.busy && !this.readableEnded) this.push(null);
  }

  #within(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#expire(), ms).unref();
  }

  #restart(ms: number): void {
    clearTimeout(this.#deadline);
    this.#deadline = this.#within(ms);
  }

  #expire(): void {
    if (this.#begun && !this.busy && !this.#last) this.#onLate(this);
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
    this.#last = true;
    this.#rest = Buffer.alloc(0);
    this.#restart(LINGER_MS);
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
