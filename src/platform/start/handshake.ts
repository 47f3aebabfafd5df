/** Rehearses the TLS handshake with etcd after its next start, against a server in memory that has etcd's own files. */
import { once } from 'node:events';
import { duplexPair } from 'node:stream';
import { connect, createServer, type Server, type TLSSocket } from 'node:tls';
import { asError, refused } from '../../errors.ts';
import { parseEndpoint } from '../../etcd/transport/endpoint.ts';
import { TlsMaterial } from '../../etcd/transport/tls.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import { orUndefined } from '../../util/values.ts';
import { ALLOW_PARTIAL_CHAIN } from '../../util/net/certificates.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { readText } from '../instances/files.ts';
import type { Launch } from '../instances/types.ts';
import { isSet, settingOf } from '../settings.ts';

type Tls = NonNullable<ClusterAccess['tls']>;

const HANDSHAKE_TIMEOUT_MS = 10_000;
/** By the code of OpenSSL or Node. */
const FAULTS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'has expired, or its CA has',
  CERT_NOT_YET_VALID: 'is not valid yet',
  INVALID_PURPOSE: 'lacks the extended key usage for that purpose',
};
const UNTRUSTED = /^UNABLE_TO_|SELF_SIGNED|SIGNATURE_FAILURE/;

/**
 * This works while etcd is down, and shows what its next start will load.
 * @throws WardenError `refused` if either side would reject the other; `tls-failed` if our own files are unusable
 */
export async function rehearseHandshake(launch: Launch, url: string, tls: Tls, signal: AbortSignal): Promise<void> {
  const endpoint = parseEndpoint(url, false);
  if (!endpoint.secure) return;
  const options = new TlsMaterial(tls).connectOptions(endpoint);
  const fail = (what: string, hint: string): never => {
    throw refused(`after etcd starts, the connection to ${url} would fail: ${what}`, hint);
  };
  const { 'cert-file': certFile, 'trusted-ca-file': caFile } = launch.tlsFiles ?? {};
  const clientHint = `set --cert and --key (tls.certFile, tls.keyFile) to a valid client certificate${caFile === undefined ? '' : ` that is signed by ${caFile}`}`;
  if (needsClientCertificate(launch) && tls.certFile === undefined)
    fail('etcd requires a client certificate, and none was given', clientHint);
  const server = await createStandIn(launch);
  if (server === undefined) return;
  const [near, far] = duplexPair();
  const client = connect({ ...options, socket: near, rejectUnauthorized: false }).on('error', () => undefined);
  try {
    const limited = { signal: abortAfter(HANDSHAKE_TIMEOUT_MS, signal) };
    const both = Promise.all([once(server, 'secureConnection', limited), once(client, 'secureConnect', limited)]);
    server.emit('connection', far);
    const done = await both.catch(asError);
    signal.throwIfAborted();
    // Go may still agree on a cipher where OpenSSL does not.
    if (done instanceof Error) return;
    const [served, own] = [client, done[0][0] as TLSSocket].map((side) => (side.authorized ? undefined : String(side.authorizationError)));
    if (served === 'ERR_TLS_CERT_ALTNAME_INVALID')
      fail(
        `its certificate ${certFile} does not name ${tls.serverName ?? endpoint.host}`,
        'renew it, or set --tls-server-name to a name that it has',
      );
    if (served !== undefined && tls.insecureSkipVerify !== true)
      fail(
        `its certificate ${certFile} ${describe(served, tls.caFile ?? 'a CA of this host')}`,
        'set --cacert (tls.caFile) to the CA that has signed it',
      );
    if (own !== undefined && caFile !== undefined) fail(`the client certificate ${tls.certFile} ${describe(own, caFile)}`, clientHint);
  } finally {
    client.destroy();
    far.destroy();
  }
}

/** A CA alone makes etcd require one. */
export function needsClientCertificate(launch: Launch): boolean {
  return Boolean(settingOf(launch, 'trusted-ca-file')) || isSet(launch, 'client-cert-auth');
}

function describe(code: string, ca: string): string {
  return FAULTS[code] ?? (UNTRUSTED.test(code) ? `is not signed by ${ca}` : `is rejected (${code})`);
}

/** @returns undefined if etcd's files are not on this host, or if OpenSSL cannot use them */
async function createStandIn({ tlsFiles = {} }: Launch): Promise<Server | undefined> {
  const [cert, key, ca] = await Promise.all(['cert-file', 'key-file', 'trusted-ca-file'].map((flag) => readText(tlsFiles[flag] ?? '')));
  if (cert === undefined || key === undefined) return undefined;
  return orUndefined(() => createServer({ ...ALLOW_PARTIAL_CHAIN, cert, key, ca, requestCert: true, rejectUnauthorized: false }));
}
