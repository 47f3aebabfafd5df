/** Checks certificates as etcd and its clients do. Pure. */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { orUndefined } from '../util/values.ts';

export function certificatesIn(pem: string): X509Certificate[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  return blocks.flatMap((block) => orUndefined(() => new X509Certificate(block)) ?? []);
}

/** @param host an IPv6 address has no brackets */
export function isNamed(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) === 0 ? certificate.checkHost(host) : certificate.checkIP(host)) !== undefined;
}

export function isIssuedBy(chain: readonly X509Certificate[], cas: readonly X509Certificate[]): boolean {
  return cas.some((ca) => chain.some((each) => each.verify(ca.publicKey) || each.raw.equals(ca.raw)));
}
