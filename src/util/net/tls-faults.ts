/** Explains why Node rejects the certificate of an HTTPS server. The codes are those of Node's `tls` module. */

const UNTRUSTED_CODES = /^(?:UNABLE_TO_|SELF_SIGNED_|CERT_SIGNATURE_FAILURE$|CERT_UNTRUSTED$)/;

export interface CertificateFault {
  readonly reason: string;
  readonly hint: string;
}

/**
 * @param setting the flag or the environment variable that names the trusted CAs of this connection
 * @returns undefined if the code is not about the certificate
 */
export function certificateFaultOf(code: string, setting: string): CertificateFault | undefined {
  if (code === 'DEPTH_ZERO_SELF_SIGNED_CERT')
    return { reason: 'its certificate is self-signed', hint: `if you trust that certificate, save it as a PEM file, and set ${setting}` };
  if (UNTRUSTED_CODES.test(code))
    return {
      reason: 'its certificate is signed by an untrusted CA',
      hint: `save the certificate of that CA as a PEM file, and set ${setting}`,
    };
  if (code === 'CERT_HAS_EXPIRED')
    return { reason: 'its certificate has expired', hint: 'renew the certificate of the server, or correct the clock of this host' };
  if (code === 'CERT_NOT_YET_VALID') return { reason: 'its certificate is not valid yet', hint: 'compare the clocks of the two hosts' };
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID' || code === 'HOSTNAME_MISMATCH')
    return { reason: 'its certificate is for a different host name', hint: 'use a host name that the certificate lists' };
  return undefined;
}

/** Node recommends a flag of its own. That does not help, because the system CAs are trusted already. */
export function withoutNodeAdvice(message: string): string {
  return message.replaceAll('; if the root CA is installed locally, try running Node.js with --use-system-ca', '');
}
