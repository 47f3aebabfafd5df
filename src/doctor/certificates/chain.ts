/** Reads certificates from files and chains, and finds the CAs that issued them. */
import { X509Certificate } from 'node:crypto';
import { readCertificates } from '../../config/load/file-access.ts';
import type { CertificateKind } from '../types.ts';

const PEM = /-----BEGIN (?:TRUSTED )?CERTIFICATE-----[^-]+-----END (?:TRUSTED )?CERTIFICATE-----/g;

/** @throws if the file cannot be read or a certificate in it cannot be parsed */
export function readCertificateFile(file: string): X509Certificate[] {
  return (readCertificates(file).match(PEM) ?? []).map((pem) => new X509Certificate(pem));
}

/** A longer chain is unrealistic, and may contain a cycle. */
const MAX_CHAIN_LENGTH = 8;

/** Returns the chain that a server sent after its own certificate. */
export function presentedChainOf(certificate: X509Certificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let next = certificate.issuerCertificate; next !== undefined && chain.length < MAX_CHAIN_LENGTH; next = next.issuerCertificate)
    chain.push(next);
  return chain;
}

/** Returns the CAs that signed the certificate, the direct issuer first, as far as `known` contains them. */
export function caChainOf(certificate: X509Certificate, known: readonly X509Certificate[]): X509Certificate[] {
  const found: X509Certificate[] = [];
  for (let current = certificate; found.length < MAX_CHAIN_LENGTH;) {
    const issuer = known.find((one) => current.checkIssued(one) && current.verify(one.publicKey));
    if (issuer === undefined || issuer.fingerprint256 === current.fingerprint256) break;
    found.push(issuer);
    current = issuer;
  }
  return found;
}

/** Returns the common name, or else the full distinguished name. */
export function commonNameOf(distinguished: string): string {
  return /^CN=(.+)$/mu.exec(distinguished)?.[1] ?? distinguished.replaceAll('\n', ', ');
}

/** With --auto-tls and --peer-auto-tls, each etcd generates a self-signed certificate, which its peers do not verify. */
export function isAutoTls({ subject, issuer }: Pick<X509Certificate, 'subject' | 'issuer'>): boolean {
  return subject === 'O=etcd' && issuer === subject;
}

/** A certificate and the location where it was found. It is plain JSON, which the daemon keeps between doctor runs. */
export interface ObservedCertificate {
  readonly kind: CertificateKind;
  /** The member that uses the certificate. Undefined for CAs and for etcd-warden's client certificate. */
  readonly member?: string | undefined;
  /** The location: an address or a file path. */
  readonly place: string;
  /** Set if the etcd or the API server of this host names the certificate. `ofApiServer`: it has nothing to do with etcd. */
  readonly file?: { readonly path: string; readonly flag: string; readonly ofApiServer: boolean } | undefined;
  /** The subject and issuer are common names, if the certificate has them. */
  readonly subject: string;
  readonly issuer: string;
  /** The SHA-256 fingerprint identifies a certificate that is found in several locations. */
  readonly fingerprint: string;
  /** The validity period, in ms since the Unix epoch. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** Why the certificate is rejected for this member, although it is within its validity period. */
  readonly unfit?: string | undefined;
}
