/** Distinguishes a wrong URL scheme from a member that is down. Neither responds, but only the latter is an emergency. */
import type { RequestOptions } from 'node:http';
import { abortAfter } from '../../util/timeouts.ts';
import { parseEndpoint } from '../transport/endpoint.ts';
import type { ProbeLimits } from '../cluster/address-probes.ts';

/**
 * Requests /version with the other scheme. Sends no certificate and no password.
 * @returns the correct address, or undefined if the port does not serve the other scheme either
 */
export async function probeOtherScheme(url: string, { signal, timeoutMs }: ProbeLimits): Promise<string | undefined> {
  const secure = !parseEndpoint(url, false).secure;
  const other = url.replace(/^https?:/, secure ? 'https:' : 'http:');
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const options: RequestOptions & { rejectUnauthorized: boolean } = {
    agent: false,
    signal: abortAfter(timeoutMs, signal),
    rejectUnauthorized: false,
  };
  const { request: send } = process.getBuiltinModule(secure ? 'node:https' : 'node:http');
  const request = send(`${other}/version`, options, ({ statusCode }) => resolve(secure || statusCode === 200));
  request.on('socket', (socket) => socket.once('secureConnect', () => resolve(true)));
  // With TLS 1.2, a server that requires a client certificate rejects the handshake.
  request.on('error', (error) => resolve(secure && /\balert\b/.test(error.message)));
  request.end();
  try {
    return (await promise) ? other : undefined;
  } finally {
    request.destroy();
  }
}
