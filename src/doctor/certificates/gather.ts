/** Collects the certificates of a cluster: those on its ports, their CAs, and etcd-warden's client certificate. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { inParallel } from '../../catalog/small-objects.ts';
import { asError } from '../../errors.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { CertificateKind } from '../types.ts';
import { caChainOf, readCertificateFile, isAutoTls, commonNameOf, presentedChainOf } from './chain.ts';
import { fetchCertificate } from './handshake.ts';
import type { Port } from './ports.ts';
import type { ObservedCertificate } from './types.ts';

/** The number of concurrent handshakes, enough for all ports of a four-member cluster. */
const MAX_CONCURRENT_HANDSHAKES = 8;

type Access = Pick<ClusterAccess, 'tls' | 'dialTimeoutMs'>;

export interface GatheredCertificates {
  readonly seen: readonly ObservedCertificate[];
  readonly gaps: readonly string[];
}

export interface PortCertificates extends GatheredCertificates {
  /** The kinds of ports whose certificates were left out, because etcd has generated them and they are not verified. */
  readonly autoTls: readonly Port['kind'][];
}

interface PresentedCertificate {
  readonly port: Port;
  readonly certificate: X509Certificate;
  /** The direct issuer comes first. Empty if the CA is neither in the chain nor in the configured CA file. */
  readonly caChain: readonly X509Certificate[];
}

/** @throws when the signal aborts */
export async function gatherCertificates(ports: readonly Port[], access: Access, signal: AbortSignal): Promise<PortCertificates> {
  const { tls = {}, dialTimeoutMs: timeoutMs } = access;
  const gaps: string[] = [];
  const trusted = readFile(tls.caFile, 'CA', gaps);
  const own = readFile(tls.certFile, 'client certificate', gaps).slice(0, 1);
  const responses = await inParallel(ports, MAX_CONCURRENT_HANDSHAKES, signal, async (port) => ({
    port,
    response: await fetchCertificate(port.endpoint, { signal, timeoutMs, serverName: port.kind === 'server' ? tls.serverName : undefined }),
  }));
  signal.throwIfAborted();
  const presented: PresentedCertificate[] = [];
  const autoTls = new Set<Port['kind']>();
  for (const { port, response } of responses) {
    const isVerified = port.kind === 'server' && tls.insecureSkipVerify !== true;
    if (typeof response === 'string') gaps.push(`the ${port.kind === 'peer' ? 'peer' : 'client'} port ${portLabel(port)}: ${response}`);
    else if (isAutoTls(response) && !isVerified) autoTls.add(port.kind);
    else presented.push({ port, certificate: response, caChain: caChainOf(response, [...presentedChainOf(response), ...trusted]) });
  }
  const signers = [...presented.flatMap(({ caChain }) => caChain), ...own.flatMap((one) => caChainOf(one, trusted))];
  const distinct = [...new Map(signers.map((one) => [one.fingerprint256, one])).values()];
  return {
    seen: [
      ...presented.map((one) => ({
        ...factsOf(one.port.kind, one.certificate, one.port.endpoint.url),
        member: one.port.member,
        unfit: whyUnfit(one, presented, tls),
      })),
      ...distinct.map((one) => factsOf('ca', one, trusted.includes(one) ? (tls.caFile ?? '') : 'sent by a member')),
      ...own.map((one) => factsOf('client', one, tls.certFile ?? '')),
    ],
    gaps,
    autoTls: [...autoTls],
  };
}

function readFile(file: string | undefined, what: string, gaps: string[]): X509Certificate[] {
  if (file === undefined) return [];
  try {
    return readCertificateFile(file);
  } catch (error) {
    gaps.push(`the ${what} file ${file}: ${asError(error).message}`);
    return [];
  }
}

function portLabel({ member, endpoint }: Port): string {
  return member === undefined ? endpoint.url : `of ${member} (${endpoint.url})`;
}

export function factsOf(kind: CertificateKind, certificate: X509Certificate, location: string): ObservedCertificate {
  return {
    kind,
    place: location,
    subject: commonNameOf(certificate.subject),
    issuer: commonNameOf(certificate.issuer),
    fingerprint: certificate.fingerprint256,
    fromMs: Date.parse(certificate.validFrom),
    untilMs: Date.parse(certificate.validTo),
  };
}

/**
 * Applies only to unhealthy members. The certificate of a healthy member is evidently accepted, whatever it contains:
 * etcd may expect a different name (--discovery-srv), or trust several CAs.
 */
function whyUnfit(one: PresentedCertificate, all: readonly PresentedCertificate[], tls: NonNullable<Access['tls']>): string | undefined {
  const { port, certificate, caChain } = one;
  if (port.works || (port.kind === 'server' && tls.insecureSkipVerify === true)) return undefined;
  const signer = commonNameOf(certificate.issuer);
  if (port.kind === 'server') {
    const expected = tls.serverName ?? port.endpoint.host;
    if (!isFor(certificate, expected)) return `it is not valid for ${expected}, only for ${namesOf(certificate)}`;
    return tls.caFile === undefined || caChain.length > 0 ? undefined : `it was signed by ${signer}, which ${tls.caFile} does not contain`;
  }
  const others = all.filter((other) => other.port.kind === 'peer' && other.port.works);
  const [first] = others;
  if (first === undefined) return undefined;
  const { host } = port.endpoint;
  if (!isFor(certificate, host) && others.every((other) => isFor(other.certificate, other.port.endpoint.host)))
    return `it is not valid for ${host}, only for ${namesOf(certificate)}`;
  if (others.some((other) => sameSigner(other, one))) return undefined;
  const theirs = commonNameOf(first.certificate.issuer);
  return `it was signed by ${signer}, but those of the other members by ${theirs === signer ? 'a different CA with the same name' : theirs}`;
}

function isFor(certificate: X509Certificate, host: string): boolean {
  return (isIP(host) === 0 ? certificate.checkHost(host, { subject: 'never' }) : certificate.checkIP(host)) !== undefined;
}

function sameSigner(a: PresentedCertificate, b: PresentedCertificate): boolean {
  return a.certificate.issuer === b.certificate.issuer && a.caChain[0]?.fingerprint256 === b.caChain[0]?.fingerprint256;
}

/** Lists the names that a certificate is valid for, such as `10.0.0.1, m1.example`. */
function namesOf({ subjectAltName, subject }: X509Certificate): string {
  return subjectAltName?.replaceAll(/(?:DNS|IP Address):/gu, '') ?? commonNameOf(subject);
}
