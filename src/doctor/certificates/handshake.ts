/** Reads the certificate that a TLS port presents. Sends no certificate, password or request. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { connect, createSecureContext } from 'node:tls';
import { asError } from '../../errors.ts';
import type { Endpoint } from '../../etcd/transport/endpoint.ts';
import { raceTimeout } from '../../util/timeouts.ts';

export interface HandshakeOptions {
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
  /** Defaults to the host, unless that is an IP address. */
  readonly serverName?: string | undefined;
}

/** Nothing is verified here, so no CAs are loaded. */
let contextWithoutCas: ReturnType<typeof createSecureContext> | undefined;

/**
 * The certificate may have expired, and the port may require a client certificate. With TLS 1.3 the server rejects the
 * client after the handshake. With TLS 1.2 it does so during the handshake, and Node reports only the rejection. So the
 * certificate is read earlier: OpenSSL reports the OCSP response, or its absence, as soon as it has received the
 * server's messages.
 * @returns the certificate, or the reason why there is none
 */
export async function fetchCertificate(
  { host, port }: Pick<Endpoint, 'host' | 'port'>,
  { signal, timeoutMs, serverName }: HandshakeOptions,
): Promise<X509Certificate | string> {
  const { promise, resolve } = Promise.withResolvers<string>();
  let found: X509Certificate | undefined;
  contextWithoutCas ??= createSecureContext({ ca: [] });
  const servername = serverName ?? (isIP(host) === 0 ? host : undefined);
  const socket = connect({
    host,
    port,
    secureContext: contextWithoutCas,
    rejectUnauthorized: false,
    requestOCSP: true,
    ...(servername === undefined ? {} : { servername }),
  });
  // Read it only once: Node removes the certificate from the chain when it returns it.
  socket.once('OCSPResponse', () => (found = socket.getPeerX509Certificate()));
  // Wait for the handshake to finish, because OpenSSL must not lose its connection inside the event handler above.
  socket.once('secureConnect', () => resolve('the port presents no certificate'));
  socket.on('error', (error) => resolve(asError(error).message));
  socket.once('close', () => resolve('the port closed the connection'));
  const reason = await raceTimeout(timeoutMs, signal, () => promise).catch(() =>
    signal.aborted ? 'interrupted' : `no response within ${timeoutMs} ms`,
  );
  socket.destroy();
  return found ?? reason;
}
