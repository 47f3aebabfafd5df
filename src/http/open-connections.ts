/** The open connections of a listener. */
import type { Server, Socket } from 'node:net';
import { peerOf, type Connection } from './connection.ts';

/** The grace period for in-flight requests when the listener closes. */
const CLOSE_GRACE_PERIOD_MS = 1_000;

interface OpenConnection {
  readonly socket: Socket;
  /** Undefined during the TLS handshake. */
  connection?: Connection;
}

export class OpenConnections {
  readonly #server: Server;
  readonly #limit: number;
  /** Keyed by client address and port, in least recently used order. */
  readonly #open = new Map<string, OpenConnection>();

  constructor(server: Server, limit: number) {
    this.#server = server;
    this.#limit = limit;
    server.on('connection', (socket: Socket) => this.#add(socket));
  }

  /** Marks a connection as the most recently used one. */
  used(connection: Connection): void {
    const entry = this.#open.get(connection.peer);
    if (entry === undefined) return;
    entry.connection = connection;
    this.#open.delete(connection.peer);
    this.#open.set(connection.peer, entry);
  }

  /**
   * When the listener is full, closes the connection that has been idle longest. Node's own limit rejects the newest
   * connection instead, which would let idle clients lock out the probes.
   */
  #add(socket: Socket): void {
    const peer = peerOf(socket);
    this.#open.set(peer, { socket });
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      if (this.#open.get(peer)?.socket === socket) this.#open.delete(peer);
    });
    if (this.#open.size <= this.#limit) return;
    const all = [...this.#open];
    const [oldest, entry] = all.find(([, { connection }]) => connection?.busy !== true) ?? all[0]!;
    this.#open.delete(oldest);
    entry.socket.destroy();
  }

  /** Closes idle connections immediately, and busy connections after {@link CLOSE_GRACE_PERIOD_MS}. */
  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    for (const { socket, connection } of this.#open.values()) if (connection?.busy !== true) socket.destroy();
    const timer = setTimeout(() => {
      for (const { socket } of this.#open.values()) socket.destroy();
    }, CLOSE_GRACE_PERIOD_MS);
    await closed;
    clearTimeout(timer);
  }
}
