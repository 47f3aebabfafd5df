/** Finds what is wrong with a client certificate, as far as the certificate itself shows it. */
import type { X509Certificate } from 'node:crypto';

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
