import type { CertificateKind } from '../types.ts';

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
