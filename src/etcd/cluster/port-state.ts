/** Tells a port on which nothing listens from one that this host cannot reach. */
import { connect } from 'node:net';
import { abortAfter } from '../../util/timeouts.ts';
import { parseEndpoint } from '../transport/endpoint.ts';

/** `refused`: the port refuses connections. `unknown`: it neither accepts nor refuses them. */
export type PortState = 'open' | 'refused' | 'unknown';

const PORT_PROBE_TIMEOUT_MS = 2_000;

/** Connects without sending any data. */
export function probePort(url: string, signal: AbortSignal, timeoutMs = PORT_PROBE_TIMEOUT_MS): Promise<PortState> {
  const { host, port } = parseEndpoint(url, false);
  const { promise, resolve } = Promise.withResolvers<PortState>();
  // A host name may resolve to two addresses, so each gets half of the timeout.
  const socket = connect({
    host,
    port,
    signal: abortAfter(timeoutMs, signal),
    autoSelectFamilyAttemptTimeout: Math.ceil(timeoutMs / 2),
  });
  socket.once('connect', () => resolve('open'));
  // A powered-off host, or a firewall that drops packets, does not prove that no etcd is running there.
  socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED' ? 'refused' : 'unknown'));
  return promise.finally(() => socket.destroy());
}
