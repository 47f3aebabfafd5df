/**
 * SDKs default to the addresses of real services. With this guard, a test with a missing setting fails instead of
 * contacting them.
 */
import { Socket } from 'node:net';

const LOOPBACK = /^(?:127\.\d+\.\d+\.\d+|localhost)$/;

/**
 * Lets this process connect only to loopback. Other test files share the process, so call it in `beforeAll`.
 * @returns the function that removes the guard
 */
export function allowOnlyLoopback(): () => void {
  const { connect } = Socket.prototype;
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
    const [options] = args.flat() as { readonly host?: string; readonly path?: string }[];
    const host = options?.host ?? 'localhost';
    if (options?.path === undefined && !LOOPBACK.test(host)) throw new Error(`a test would connect to ${host}`);
    return (connect as (...all: unknown[]) => Socket).apply(this, args);
  };
  return () => {
    Socket.prototype.connect = connect;
  };
}
