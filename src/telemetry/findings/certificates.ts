import type { Behavior, FindingRow } from './types.ts';

/** With these findings, new connections fail already. */
export const CERTIFICATE_FAULT_CODES = ['certificate-expired', 'certificate-not-yet-valid', 'certificate-unfit'] as const;

export function isCertificateFault({ code }: { readonly code: string }): boolean {
  return CERTIFICATE_FAULT_CODES.some((fault) => fault === code);
}

const OF_CERTIFICATE = {
  scope: 'certificate',
  foundBy: 'doctor',
  needs: ['every-voter'],
  standby: true,
  notify: 'if-lasting',
  alert: 'active-daemon',
} as const satisfies Behavior;

export const CERTIFICATE_FINDINGS = {
  'certificate-expired': {
    verdict: 'bad',
    title: 'a certificate has expired',
    why: 'Clients or other members reject new connections. Open connections last until the next restart or network error.',
    act: 'Renew the certificate.',
    behavior: OF_CERTIFICATE,
  },
  'certificate-expires-very-soon': {
    verdict: 'bad',
    title: 'a certificate expires very soon',
    why: 'Once it expires, clients or other members reject new connections.',
    act: 'Renew the certificate now.',
    behavior: OF_CERTIFICATE,
  },
  'certificate-expires-soon': {
    verdict: 'warn',
    title: 'a certificate expires soon',
    why: 'Any automatic renewal should have happened by now. Once the certificate expires, clients or other members reject new connections.',
    act: 'Renew the certificate, and find out why it was not renewed automatically.',
    behavior: OF_CERTIFICATE,
  },
  'certificate-not-yet-valid': {
    verdict: 'bad',
    title: 'a certificate is not valid yet',
    why: 'Clients or other members reject new connections.',
    act: 'Compare the clocks on this host, on the member, and on the host that issued the certificate.',
    behavior: OF_CERTIFICATE,
  },
  'certificate-unfit': {
    verdict: 'bad',
    title: 'a certificate does not match its member',
    why: 'Clients or other members reject new connections to the member.',
    act: "Issue a certificate that covers all of the member's names and addresses, signed by the CA that clients and peers trust.",
    behavior: OF_CERTIFICATE,
  },
} as const satisfies Readonly<Record<string, FindingRow>>;
