import type { Socket } from 'node:net';

/**
 * Closes a connection with only a TCP reset. `socket.resetAndDestroy()` ends the writing side first, so the peer may
 * see a clean close before the reset. Destroying the socket with this internal Node flag set avoids that.
 * @param socket null for a request whose connection is already closed
 */
export function reset(socket: Socket | null): void {
  if (socket === null || socket.destroyed) return;
  Object.assign(socket, { resetAndClosing: true }).destroy();
}
