/** The CA certificates that outgoing TLS connections trust, and the faults of a client certificate. */
import type { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { orUndefined } from '../values.ts';
import { networkEnvironment } from './proxy.ts';

/** The CA bundles of Debian, Fedora, SUSE and Alpine. Node's own loader reads thousands of small files instead, which takes a second. */
const CA_BUNDLES = [
  '/etc/ssl/certs/ca-certificates.crt',
  '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem',
  '/etc/pki/tls/certs/ca-bundle.crt',
  '/etc/ssl/ca-bundle.pem',
  '/etc/ssl/cert.pem',
];

/**
 * Every certificate in the list is a trust anchor, as in Go and curl. By default Node also requires the root CA, but
 * cert-manager and Vault often provide only the intermediate CA.
 */
export const ALLOW_PARTIAL_CHAIN = { allowPartialTrustChain: true } as const;

/** The TLS options of a connection that specifies no CA. */
interface SystemTrust {
  readonly ca?: string[];
}

let loaded: SystemTrust | undefined;

/**
 * Makes Node trust the system CAs. By default Node uses only its built-in list, which lacks corporate CAs. This applies
 * to every TLS connection in this process that specifies no CA.
 * @returns options for the connection. Node before 22.19 and 24.5 cannot change its default list, so there they hold the CAs
 */
export function trustSystemCas(env: NodeJS.ProcessEnv = networkEnvironment()): SystemTrust {
  if (loaded !== undefined) return loaded;
  const tls = process.getBuiltinModule('node:tls');
  const listed = readCaBundle(env) ?? tls.getCACertificates('system');
  const ca = [...new Set([...tls.getCACertificates('default'), ...readExtraCas(env), ...listed, ...readCaDirectories(env)])];
  const canSetDefault = typeof tls.setDefaultCACertificates === 'function';
  if (canSetDefault) tls.setDefaultCACertificates(ca);
  loaded = canSetDefault ? {} : { ca };
  return loaded;
}

/** Makes the next connection read the CAs again. One may have been added or renewed since this process started. */
export function expireSystemCas(): void {
  loaded = undefined;
}

/** Node reads this file only at its start, when the variable may lack its final value. A malformed certificate is no error there. */
function readExtraCas({ NODE_EXTRA_CA_CERTS: path }: NodeJS.ProcessEnv): readonly string[] {
  if (path === undefined) return [];
  const { X509Certificate } = process.getBuiltinModule('node:crypto');
  return readPemCertificates(path).filter((pem) => orUndefined(() => new X509Certificate(pem)) !== undefined);
}

function readCaBundle({ SSL_CERT_FILE: named }: NodeJS.ProcessEnv): readonly string[] | undefined {
  for (const path of named === undefined || named === '' ? CA_BUNDLES : [named]) {
    const found = readPemCertificates(path);
    if (found.length > 0) return found;
  }
  return undefined;
}

/** As in Go, these colon-separated directories are used in addition to the bundle. */
function readCaDirectories({ SSL_CERT_DIR: directories = '' }: NodeJS.ProcessEnv): readonly string[] {
  return directories
    .split(':')
    .flatMap((directory) =>
      directory === '' ? [] : listDirectory(directory).flatMap((name) => readPemCertificates(join(directory, name))),
    );
}

function listDirectory(directory: string): readonly string[] {
  return orUndefined(() => readdirSync(directory)) ?? [];
}

/** Returns an empty list if the file cannot be read. */
export function readPemCertificates(path: string): readonly string[] {
  const text = orUndefined(() => readFileSync(path, 'latin1'));
  return text?.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
}

// Finds what is wrong with a client certificate, as far as the certificate itself shows it.

/** The object identifiers of the extended key usages `clientAuth` and `anyExtendedKeyUsage` (RFC 5280). Go accepts both. */
const CLIENT_USAGES = new Set(['1.3.6.1.5.5.7.3.2', '2.5.29.37.0']);

export interface CertificateFault {
  readonly message: string;
  readonly hint: string;
}

/** A certificate without extended key usages has all of them. */
export function isForClients({ keyUsage }: X509Certificate): boolean {
  return (keyUsage as string[] | undefined)?.some((usage) => CLIENT_USAGES.has(usage)) !== false;
}

/** Explains a rejection. etcd sends the same TLS alert for different causes, so the alert alone cannot. */
export function clientCertificateFault(certificate: X509Certificate, file: string, now: Date): CertificateFault | undefined {
  const { validFromDate, validToDate } = certificate;
  const settings = 'tls.certFile and tls.keyFile (--cert, --key)';
  if (!isForClients(certificate))
    return {
      message: `the client certificate ${file} lacks the extended key usage clientAuth`,
      hint: `set ${settings} to a certificate with clientAuth, signed by the CA that etcd trusts; serverAuth is not enough`,
    };
  if (validToDate < now)
    return {
      message: `the client certificate has expired: ${file} was valid until ${validToDate.toISOString()}`,
      hint: `renew the certificate in ${settings}`,
    };
  if (validFromDate > now)
    return {
      message: `the client certificate is not valid yet: ${file} is valid from ${validFromDate.toISOString()}`,
      hint: 'compare the clocks of this host, the member and the host that issued the certificate',
    };
  return undefined;
}
