/**
 * A process that imports this file can connect only to loopback. SDKs default to the addresses of real services, so a
 * test with a missing setting fails instead of contacting them.
 */
import { Socket } from 'node:net';

const { connect } = Socket.prototype;

Socket.prototype.connect = function (this: Socket, ...args: unknown[]): Socket {
  const [options] = args.flat() as { readonly host?: string; readonly path?: string }[];
  const host = options?.host ?? 'localhost';
  if (options?.path === undefined && !/^(?:127\.\d+\.\d+\.\d+|localhost)$/.test(host)) throw new Error(`a test would connect to ${host}`);
  return (connect as (...all: unknown[]) => Socket).apply(this, args);
};
