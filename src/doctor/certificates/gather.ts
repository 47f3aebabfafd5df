/** Collects the certificates of a cluster: those on its ports, their CAs, those in this host's files, and etcd-warden's own. */
import type { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { inParallel } from '../../catalog/scan.ts';
import { readFailure } from '../../config/load/file-access.ts';
import { asError } from '../../errors.ts';
import { labelOf } from '../../etcd/cluster/cluster-view.ts';
import { isDropped } from '../../etcd/cluster/voters.ts';
import { dialRefusalReason, type Endpoint, parseEndpoint } from '../../etcd/transport/endpoint.ts';
import type { ClusterAccess, ClusterView, Member } from '../../etcd/types.ts';
import { readApiServerCertificates, type TlsFile } from '../../platform/instances/api-server.ts';
import type { Launch } from '../../platform/instances/types.ts';
import { settingOf, usesAutoTls } from '../../platform/settings.ts';
import { compareNames, pushAll } from '../../util/values.ts';
import type { LocalMembers } from '../local-members.ts';
import type { CertificateKind, CheckContext } from '../types.ts';
import { caChainOf, commonNameOf, isAutoTls, type ObservedCertificate, presentedChainOf, readCertificateFile } from './chain.ts';
import { fetchCertificate } from './handshake.ts';

/** The number of concurrent handshakes, enough for all ports of a four-member cluster. */
const MAX_CONCURRENT_HANDSHAKES = 8;

type Access = Pick<ClusterAccess, 'tls' | 'dialTimeoutMs'>;

interface GatheredCertificates {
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

function factsOf(kind: CertificateKind, certificate: X509Certificate, location: string): ObservedCertificate {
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

// Selects the TLS ports of a cluster whose certificates are checked.

interface Port {
  readonly kind: 'server' | 'peer';
  /** Undefined for a configured address that no known member has. */
  readonly member: string | undefined;
  readonly endpoint: Endpoint;
  /** Whether the member participates in the cluster, which shows that its certificate is accepted. */
  readonly works: boolean;
}

export interface Ports {
  readonly ports: readonly Port[];
  /** Ports that must not be dialed from this host, with the reason. */
  readonly skipped: readonly string[];
}

/** @param view undefined if no member responds, perhaps because the certificates have expired */
export function portsOf(view: Pick<ClusterView, 'members' | 'silent'> | undefined, configured: readonly Endpoint[]): Ports {
  const skipped: string[] = [];
  const ports: Port[] = [];
  const unowned = view === undefined ? configured.map(({ url }) => url) : view.silent.map(({ endpoint }) => endpoint);
  const dropped = view?.silent.filter(({ endpoint, error }) => endpoint.startsWith('https:') && isDropped(error)) ?? [];
  const droppedPorts = dropped.map(({ endpoint, error }) => `the client port ${endpoint}: ${error.message}`);
  pushAll(skipped, droppedPorts);
  for (const url of unowned.filter((one) => !dropped.some(({ endpoint }) => endpoint === one)))
    ports.push({ kind: 'server', member: undefined, endpoint: parseEndpoint(url, false), works: false });
  const members = view?.members.toSorted((a, b) => compareNames(labelOf(a), labelOf(b))) ?? [];
  for (const member of members) {
    if (!member.started) continue;
    const label = labelOf(member);
    // Only this host expects the certificate of a discovered address to match its own settings.
    const works = isWorking(member) || (member.presence === 'connected' && !configured.some(({ url }) => url === member.askedAt));
    if (isDropped(member.error)) {
      if ([...member.clientUrls, ...member.peerUrls].some((url) => /^https:/i.test(url)))
        skipped.push(`the ports of ${label}: ${member.error?.message}`);
      continue;
    }
    // All addresses of a member present the same certificate (--cert-file, --peer-cert-file), so one address is enough.
    if (member.askedAt !== undefined) ports.push({ kind: 'server', member: label, endpoint: parseEndpoint(member.askedAt, false), works });
    else skipped.push(`the client port of ${label}: ${member.error?.message ?? 'its address is unknown'}`);
    const peer = peerPort(member, configured);
    if (typeof peer === 'object') ports.push({ kind: 'peer', member: label, endpoint: peer, works });
    // The peer certificate is unused in a single-member cluster.
    else if (peer !== undefined && members.length > 1) skipped.push(`the peer port of ${label}: ${peer}`);
  }
  return { ports: ports.filter(({ endpoint }) => endpoint.secure), skipped };
}

function isWorking({ reachable, error, status }: Member): boolean {
  return reachable && error === undefined && status?.leader !== 0n;
}

/** A handshake sends nothing secret, so the scheme may differ from that of the client ports. */
function peerPort({ peerUrls }: Member, configured: readonly Endpoint[]): Endpoint | string | undefined {
  let refusal: string | undefined;
  for (const url of peerUrls) {
    if (!/^https:/i.test(url)) continue;
    try {
      const endpoint = parseEndpoint(url, true);
      const withTls = configured.map((one) => ({ ...one, secure: true }));
      const why = dialRefusalReason(endpoint, withTls);
      if (why === undefined) return endpoint;
      refusal = `not connecting to ${url}: ${why}`;
    } catch {
      refusal = `${url} is not a valid address`;
    }
  }
  return refusal;
}

// Reads the certificates that the etcd and the API server of this host name. No port presents a client certificate.

export interface LocalCertificates extends GatheredCertificates {
  /** Files that this user may not read. That is usual for the daemon, so they are no gaps. */
  readonly hidden: readonly string[];
}

/** @param urls the client URLs of the cluster */
export async function readLocalCertificates({ instances, members }: LocalMembers, urls: readonly string[]): Promise<LocalCertificates> {
  const own = members.map(({ instance }) => instance);
  const users: readonly { readonly member?: string; readonly files: readonly TlsFile[] }[] = [
    // The files of the next start count too.
    ...members.map(({ name, instance }) => ({ member: name, files: [instance.next, instance.effective].flatMap(usedCertificatesOf) })),
    { files: await readApiServerCertificates(instances, own, urls) },
  ];
  const [seen, gaps, hidden]: [ObservedCertificate[], string[], string[]] = [[], [], []];
  for (const { member, files } of users) {
    const distinct = [...new Map(files.map(([flag, path]) => [`${flag} ${path}`, { flag, path }])).values()];
    const read = distinct.map((file) => {
      try {
        return { file, certificates: readCertificateFile(file.path) };
      } catch (error) {
        if (isDenied(error)) hidden.push(file.path);
        else gaps.push(`${file.path}, which --${file.flag} of ${member ?? 'the API server'} names: ${readFailure(error)}`);
        return { file, certificates: [] };
      }
    });
    // A bundle can keep an expired CA next to its successor, or CAs that sign nothing any more.
    const pool = read.flatMap(({ certificates }) => certificates).toSorted((a, b) => Date.parse(b.validTo) - Date.parse(a.validTo));
    const observe = (
      kind: ObservedCertificate['kind'],
      certificate: X509Certificate,
      { path, flag }: (typeof distinct)[number],
    ): ObservedCertificate => ({
      ...factsOf(kind, certificate, path),
      file: { path, flag, ofApiServer: member === undefined && !flag.startsWith('etcd-') },
      member: kind === 'ca' ? undefined : member,
    });
    for (const { file, certificates } of read.filter((each) => !/ca-?file$/.test(each.file.flag))) {
      const [leaf] = certificates;
      if (leaf === undefined) continue;
      seen.push(observe(member === undefined ? 'apiserver' : file.flag.startsWith('peer-') ? 'peer' : 'server', leaf, file));
      for (const ca of caChainOf(leaf, pool)) seen.push(observe('ca', ca, read.find((each) => each.certificates.includes(ca))!.file));
    }
  }
  return { seen, gaps, hidden: [...new Set(hidden)] };
}

/** etcd ignores the certificates of a port without TLS. */
export function usedCertificatesOf(launch: Launch | undefined): TlsFile[] {
  const isSecure = (...flags: readonly string[]): boolean => flags.some((flag) => /(?:https|unixs):/i.test(settingOf(launch!, flag) ?? ''));
  const isUsed = (flag: string): boolean =>
    flag.startsWith('peer-') ? isSecure('listen-peer-urls', 'initial-cluster') : isSecure('listen-client-urls', 'listen-metrics-urls');
  return Object.entries(launch?.tlsFiles ?? {}).filter(([flag]) => !flag.endsWith('key-file') && isUsed(flag));
}

function isDenied(error: unknown): boolean {
  const { code, cause } = error as NodeJS.ErrnoException;
  return code === 'EACCES' || code === 'EPERM' || (cause !== undefined && isDenied(cause));
}

/** A certificate that a port presents is listed once, with its file. */
export function withFiles(ports: readonly ObservedCertificate[], files: readonly ObservedCertificate[]): ObservedCertificate[] {
  const isSame = (a: ObservedCertificate, b: ObservedCertificate): boolean => a.kind === b.kind && a.fingerprint === b.fingerprint;
  const fileOf = (port: ObservedCertificate): ObservedCertificate | undefined =>
    files.find((file) => isSame(port, file) && (port.member === undefined || port.member === file.member));
  const merged = new Set(ports.map(fileOf));
  // Without a member, an unfit certificate is only known to be rejected by etcd-warden.
  const named = (port: ObservedCertificate, { file, member } = fileOf(port) ?? port): ObservedCertificate =>
    port.unfit === undefined ? { ...port, file, member } : { ...port, file };
  return [...ports.map((port) => named(port)), ...files.filter((file) => !merged.has(file))];
}

// The daemon caches valid certificates for some hours. etcd logs a warning for each connection without a client
// certificate ("rejected connection on peer endpoint"), and four per hour on each port would flood its log.

const CACHE_TTL_MS = 6 * 60 * 60_000;

type CacheContext = Pick<CheckContext, 'by' | 'state' | 'view'>;

/** Returns undefined if the ports must be checked: in a manual run, after the cache has expired, and while any member has an error. */
export function cachedCertificates({ by, state, view }: CacheContext, nowMs: number): PortCertificates | undefined {
  if (by === 'operator' || view.members.some(({ error }) => error !== undefined)) return undefined;
  const cached = Object(state.learned.certificates?.value) as {
    readonly atMs?: unknown;
    readonly members?: unknown;
    readonly seen?: unknown;
    readonly autoTls?: unknown;
  };
  const recent = typeof cached.atMs === 'number' && cached.atMs <= nowMs && nowMs - cached.atMs < CACHE_TTL_MS;
  if (!recent || cached.members !== idsOf(view)) return undefined;
  const { seen, autoTls } = cached;
  if (!Array.isArray(seen) || !seen.every(isObservedCertificate) || !Array.isArray(autoTls)) return undefined;
  return { seen, gaps: [], autoTls: autoTls.filter((kind) => kind === 'server' || kind === 'peer') };
}

/** Only a complete result is cached. */
export function cacheCertificates({ by, state, view }: CacheContext, { seen, gaps, autoTls }: PortCertificates, nowMs: number): void {
  if (by === 'operator') return;
  if (gaps.length > 0) delete state.learned.certificates;
  else state.learned.certificates = { backup: '', value: { atMs: nowMs, members: idsOf(view), seen, autoTls } };
}

/** A new member has new certificates. */
function idsOf({ members }: CheckContext['view']): string {
  return members
    .map(({ id }) => String(id))
    .toSorted()
    .join(' ');
}

function isObservedCertificate(value: unknown): value is ObservedCertificate {
  const { kind, place, subject, issuer, fingerprint, fromMs, untilMs } = Object(value) as Partial<
    Record<keyof ObservedCertificate, unknown>
  >;
  return (
    ['server', 'peer', 'ca', 'client'].includes(String(kind)) &&
    [place, subject, issuer, fingerprint].every((text) => typeof text === 'string') &&
    [fromMs, untilMs].every(Number.isFinite)
  );
}

// Describes the TLS ports whose certificates were not checked, so that they are not taken for ports without TLS.

const TLS_SCHEME = /(?:https|unixs):/i;

const AUTO_TLS = [
  { kind: 'server', side: 'client', flag: '--auto-tls' },
  { kind: 'peer', side: 'peer', flag: '--peer-auto-tls' },
] as const;

export function autoTlsPortsOf(launch: Pick<Launch, 'settings'>): Port['kind'][] {
  const secure = AUTO_TLS.filter(({ side }) => TLS_SCHEME.test(settingOf(launch, `listen-${side}-urls`) ?? ''));
  return secure.filter(({ side }) => usesAutoTls(launch, side)).map(({ kind }) => kind);
}

export function autoTlsText(kinds: readonly Port['kind'][]): string | undefined {
  const used = AUTO_TLS.filter(({ kind }) => kinds.includes(kind));
  if (used.length === 0) return undefined;
  const sides = used.map(({ side }) => side).join(' and ');
  const flags = used.map(({ flag }) => flag).join(', ');
  return `${sides} ports use TLS with self-signed certificates (${flags}), which were not checked`;
}

/** Describes a cluster that has presented no certificate. It can still have TLS ports that were not dialed. */
export function plainPortsText(members: readonly Pick<Member, 'clientUrls' | 'peerUrls'>[]): string {
  const secure = members.flatMap(({ clientUrls, peerUrls }) => [...clientUrls, ...peerUrls]).filter((url) => TLS_SCHEME.test(url));
  if (secure.length === 0) return 'the cluster does not use TLS';
  return `etcd-warden connects without TLS; not checked: the certificates at ${secure.join(', ')}`;
}
