/** Evaluates certificates by their validity periods, and says how to renew them. Pure. */
import { K3S, RKE2 } from '../../platform/rancher.ts';
import { memberLocation, type Step } from '../../step.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import { canonicalHostOf } from '../../util/net/host.ts';
import { plural } from '../../util/words.ts';
import { command } from '../../util/quote.ts';
import { DAY_MS, formatDurationShort } from '../../util/units.ts';
import type { CertificateKind, Finding } from '../types.ts';
import { isAutoTls, type ObservedCertificate } from './chain.ts';

/**
 * Automatic renewal happens earlier: cert-manager and ACME clients renew when a third of the lifetime is left, RKE2 and
 * k3s at each start in the last 90 days (120 in newer releases). kubeadm renews its one-year certificates only during
 * an upgrade or on request. So less than a twelfth means that a renewal failed or was forgotten: 30 days of a year, 7
 * days of 90, 2 hours of a day.
 */
const WARNING_LIFETIME_FRACTION = 1 / 12;
const EXPIRY_WARNING_MS = 30 * DAY_MS;
/** All members and clients must trust a new CA, which takes restarts and planning. */
const CA_EXPIRY_WARNING_MS = 180 * DAY_MS;
/** The fraction of the warning period below which an expiry becomes urgent. */
const URGENT_FRACTION = 1 / 4;

type Code = Extract<Finding['code'], `certificate-${string}`>;

export function evaluateCertificates(
  seen: readonly ObservedCertificate[],
  {
    nowMs,
    files = [],
  }: { readonly nowMs: number; /** The configured TLS files. Their paths can indicate the platform. */ readonly files?: readonly string[] },
): Finding[] {
  const platform = platformOf(seen, [...files, ...seen.flatMap(({ file }) => file?.path ?? [])]);
  const isStacked = seen.some(({ kind, file }) => kind === 'server' && file !== undefined);
  const problems = seen.flatMap((one) => {
    const code = problemOf(one, nowMs);
    return code === undefined ? [] : [{ code, one }];
  });
  const groups = Map.groupBy(problems, ({ code, one }) => `${code} ${ownerOf(one, platform)}`);
  return [...groups.values()].map((group) => {
    const { code, one: first } = group[0]!;
    const certificates = group.map(({ one }) => one).toSorted((a, b) => a.untilMs - b.untilMs);
    const [measured = '', ...evidence] = sentencesOf(code, certificates, nowMs);
    const isExpiry = code !== 'certificate-unfit' && code !== 'certificate-not-yet-valid';
    const renewal = isExpiry
      ? renewalOf(ownerOf(first, platform), certificates, { platform, isStacked }, nowMs)
      : isRejectedOnlyLocally(code, certificates)
        ? TLS_SETTINGS_REMEDY
        : {};
    return { code, subject: subjectOf(certificates), measured, ...(evidence.length === 0 ? {} : { evidence }), ...renewal };
  });
}

/** At a configured endpoint whose member is unknown, only etcd-warden has rejected the certificate. The members may be healthy. */
function isRejectedOnlyLocally(code: Code, certificates: readonly ObservedCertificate[]): boolean {
  return code === 'certificate-unfit' && certificates.every(({ member }) => member === undefined);
}

const TLS_SETTINGS_REMEDY = remedyWithNote(
  'Fix the etcd-warden settings: `tls.caFile` (--cacert) must contain the CA that signed the certificate, and `endpoints` or `tls.serverName` (--tls-server-name) must match a name or address in the certificate.',
  'Issue a new certificate only if other clients reject this one too.',
);

export function expiriesOf(seen: readonly ObservedCertificate[]): Partial<Record<CertificateKind, number>> {
  const first: Partial<Record<CertificateKind, number>> = {};
  for (const { kind, untilMs } of seen) first[kind] = Math.min(first[kind] ?? Infinity, untilMs);
  return first;
}

function problemOf({ kind, fromMs, untilMs, unfit }: ObservedCertificate, nowMs: number): Code | undefined {
  const leftMs = untilMs - nowMs;
  if (leftMs <= 0) return 'certificate-expired';
  if (fromMs > nowMs) return 'certificate-not-yet-valid';
  if (unfit !== undefined) return 'certificate-unfit';
  const soonMs = Math.min(kind === 'ca' ? CA_EXPIRY_WARNING_MS : EXPIRY_WARNING_MS, (untilMs - fromMs) * WARNING_LIFETIME_FRACTION);
  if (leftMs < soonMs * URGENT_FRACTION) return 'certificate-expires-very-soon';
  return leftMs < soonMs ? 'certificate-expires-soon' : undefined;
}

function subjectOf(certificates: readonly ObservedCertificate[]): string {
  const names = certificates.map(
    ({ kind, member, subject, place: location }) =>
      member ?? (kind === 'ca' ? subject : kind === 'apiserver' ? 'the API server' : location),
  );
  return [...new Set(names)].toSorted().join(', ');
}

/** Returns one sentence per certificate, even if several ports present it. */
function sentencesOf(code: Code, certificates: readonly ObservedCertificate[], nowMs: number): string[] {
  const distinct = Map.groupBy(certificates, ({ fingerprint, unfit }) => `${fingerprint} ${unfit}`);
  return [...distinct.values()].map((occurrences) => {
    const { fromMs, untilMs, unfit } = occurrences[0]!;
    const what = describeCertificate(occurrences);
    if (code === 'certificate-unfit')
      return `${isRejectedOnlyLocally(code, occurrences) ? 'etcd-warden rejects' : 'members or clients reject'} ${what}: ${unfit}`;
    if (code === 'certificate-not-yet-valid')
      return `${what} is valid only from ${timeText(fromMs)}, in ${formatDurationShort(fromMs - nowMs)}`;
    return untilMs <= nowMs
      ? `${what} expired on ${timeText(untilMs)}, ${formatDurationShort(nowMs - untilMs)} ago`
      : `${what} expires on ${timeText(untilMs)}, in ${formatDurationShort(untilMs - nowMs)}`;
  });
}

function describeCertificate(occurrences: readonly ObservedCertificate[]): string {
  const { kind, subject, place: location, file, member } = occurrences[0]!;
  if (kind === 'ca') return `the CA ${subject} (${location})`;
  if (kind === 'client') return `the etcd-warden client certificate ${location}`;
  if (file?.path === location) return `the certificate ${location} (--${file.flag} of ${member ?? 'the API server'})`;
  const ports = Map.groupBy(occurrences, (one) => (one.kind === 'peer' ? 'peer port' : 'client port'));
  const owners = [...ports].map(([port, ones]) => `${ones.map(({ member, place: address }) => member ?? address).join(', ')} (${port})`);
  return `the certificate of ${owners.join(' and ')}`;
}

/** Formats a time to the minute, because some certificates are valid for only hours. */
export function timeText(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}

// How to renew certificates on each platform. Since 3.2, etcd reads its certificate and key for each new client or peer
// connection. It reads CA files only at startup (client/pkg/transport/listener.go).

/** `rancher` stands for either RKE2 or k3s. */
export type Issuer = 'kubeadm' | 'rke2' | 'k3s' | 'rancher' | undefined;

type Remedy = Pick<Finding, 'remedy' | 'remedyParts' | 'steps'>;

/**
 * Certificates show who issued them, even when etcd-warden runs on a different host. kubeadm names its CA `etcd-ca`. So
 * does Kubespray, but its certificates have the subject `etcd-...`. RKE2 and k3s name their CAs `etcd-server-ca@TIME`
 * and `etcd-peer-ca@TIME`.
 */
function platformOf(seen: readonly Pick<ObservedCertificate, 'issuer' | 'subject'>[], files: readonly string[]): Issuer {
  for (const platform of ['rke2', 'k3s'] as const) if (files.some((file) => file.includes(`/rancher/${platform}/`))) return platform;
  if (seen.some(({ issuer }) => /^etcd-(?:server|peer)-ca@\d+$/.test(issuer))) return 'rancher';
  return seen.some(({ issuer, subject }) => issuer === 'etcd-ca' && !subject.startsWith('etcd-')) ? 'kubeadm' : undefined;
}

/** Certificates with the same owner have one remedy. */
type Owner = 'platform' | 'operator' | 'auto-tls' | 'ca' | 'kubernetes-ca';

/** The files that `kubeadm certs renew` writes. */
const KUBEADM_FILE =
  /\/pki\/(?:etcd\/(?:server|peer|healthcheck-client)|apiserver(?:-etcd-client|-kubelet-client)?|front-proxy-client)\.crt$/;

function ownerOf(certificate: ObservedCertificate, platform: Issuer): Owner {
  const { kind, place, file } = certificate;
  if (kind === 'server' && file === undefined && isAutoTls(certificate)) return 'auto-tls';
  if (kind === 'ca') return file?.ofApiServer === true ? 'kubernetes-ca' : 'ca';
  const path = kind === 'client' ? place : file?.path;
  const isManaged = path === undefined ? platform !== undefined : KUBEADM_FILE.test(path) || /\/rancher\/(?:rke2|k3s)\//.test(path);
  return isManaged ? 'platform' : 'operator';
}

interface Installation {
  readonly platform: Issuer;
  /** Whether this host runs a member. */
  readonly isStacked: boolean;
}

/** The kubelet starts the containers again. Unlike moving the manifests, an interruption leaves nothing stopped. */
const RESTART_CONTROL_PLANE = 'pidof kube-apiserver kube-controller-manager kube-scheduler | xargs -r kill';

/** @param certificates ordered by expiry, the earliest first */
function renewalOf(
  owner: Owner,
  certificates: readonly ObservedCertificate[],
  { platform, isStacked }: Installation,
  nowMs: number,
): Remedy {
  const { untilMs = 0 } = certificates[0] ?? {};
  const when = untilMs > nowMs ? ` before ${new Date(untilMs).toISOString().slice(0, 10)}` : '';
  if (owner === 'kubernetes-ca') return { remedy: `Rotate this CA of Kubernetes${when}. kubeadm does not renew CAs.` };
  if (owner === 'ca') return caRemedy(platform, when);
  if (owner === 'operator') return replacementRemedy(certificates, when);
  if (owner === 'auto-tls') return autoTlsRemedy(certificates, when);
  const hosts = hostsOf(certificates);
  if (platform !== undefined && platform !== 'kubeadm')
    return {
      ...remedyWithNote(
        `Restart ${productOf(platform)} on one server at a time${when}.`,
        'At startup it renews the certificates that expire within 90 days.',
      ),
      steps: hosts.map((where) => ({
        title: 'restart one server at a time, and wait until its member responds again',
        where,
        commands: restartOf(platform),
      })),
    };
  const notes = [
    'the other control plane nodes usually need the same, and so do copies of /etc/kubernetes/admin.conf, such as ~/.kube/config',
    ...(certificates.some(({ file }) => file?.flag === 'etcd-certfile') && !isStacked ? [EXTERNAL_ETCD_NOTE] : []),
  ];
  return {
    ...remedyWithNote(
      `Renew all of kubeadm's certificates${when}, and restart the control plane pods, on one node at a time.`,
      'kubeadm issues them together, so they expire together. etcd needs no restart, because it reads the files for each new connection.',
    ),
    steps: hosts.map((where): Step => ({
      title: "renew all of kubeadm's certificates, and restart the control plane pods, one node at a time",
      where,
      commands: ['kubeadm certs renew all', RESTART_CONTROL_PLANE],
      notes,
    })),
  };
}

const EXTERNAL_ETCD_NOTE = "with an external etcd, renew apiserver-etcd-client on a host that has the key of etcd's CA, and copy it here";

/** Returns each host once. Undefined stands for this host, if no member's port names it. */
function hostsOf(certificates: readonly ObservedCertificate[]): (string | undefined)[] {
  const isLocal = ({ kind, file }: ObservedCertificate): boolean => kind === 'client' || file !== undefined;
  const hosts = Map.groupBy(certificates, (one) => (isLocal(one) ? '' : (one.member ?? one.place)));
  return [...hosts].map(([name, ones]) => {
    const { member, place } = ones.find((one) => one.member !== undefined && URL.canParse(one.place)) ?? {};
    return member === undefined ? name || undefined : memberLocation(member, canonicalHostOf(place!));
  });
}

/** etcd generates the certificate at startup, and only if its files are missing (SelfCert in client/pkg/transport/listener.go). */
function autoTlsRemedy(certificates: readonly ObservedCertificate[], when: string): Remedy {
  const members = [...new Set(certificates.map(({ member, place }) => member ?? place))];
  return remedyWithNote(
    `Remove fixtures/client from the data directory of ${members.join(', ')}, and restart etcd, one member at a time${when}.`,
    'With --auto-tls, etcd then generates a new certificate. Give it to the clients that trust the old one.',
  );
}

function replacementRemedy(certificates: readonly ObservedCertificate[], when: string): Remedy {
  const distinct = (values: readonly string[]): string[] => [...new Set(values)];
  const ports = certificates.filter(({ kind, file }) => kind !== 'client' && file === undefined);
  const paths = distinct(certificates.filter((one) => !ports.includes(one)).map(({ file, place }) => file?.path ?? place));
  const flags = distinct(
    ports.map(({ kind }) => (kind === 'peer' ? '--peer-cert-file and --peer-key-file' : '--cert-file and --key-file')),
  );
  const members = distinct(ports.map(({ member, place }) => member ?? place));
  const what = [
    ...(paths.length === 0 ? [] : [`${paths.join(', ')} and ${plural(paths.length, 'its key', 'their keys')}`]),
    ...(ports.length === 0 ? [] : [`the files of ${flags.join(', and of ')} on ${members.join(', ')}`]),
  ];
  const has = (...kinds: readonly ObservedCertificate['kind'][]): boolean => certificates.some(({ kind }) => kinds.includes(kind));
  const reload = has('server', 'peer')
    ? 'etcd needs no restart, because it reads them for each new connection.'
    : has('client') && 'etcd-warden needs no restart, because it reads the file for each new connection.';
  const restart = has('apiserver') && 'Then restart the API server.';
  return remedyWithNote(`Replace ${what.join(', and ')}${when}.`, [restart, reload].filter(Boolean).join(' '));
}

/** The certificates do not show whether the platform is RKE2 or k3s. */
const SERVERS = { rke2: [RKE2], k3s: [K3S], rancher: [RKE2, K3S] } as const;

function productOf(platform: keyof typeof SERVERS): string {
  return SERVERS[platform].map(({ product }) => product).join(' or ');
}

function restartOf(platform: keyof typeof SERVERS): string[] {
  const [first, other] = SERVERS[platform].map(({ unit }) => command('systemctl', 'restart', unit));
  return [other === undefined ? first! : `${first}  # with ${K3S.product}: ${other}`];
}

function caRemedy(platform: Issuer, when: string): Remedy {
  if (platform !== undefined && platform !== 'kubeadm')
    return remedyWithNote(
      `Prepare new CAs, and load them with \`${SERVERS[platform].map(({ name }) => name).join('` or `')} certificate rotate-ca\`${when}.`,
      'A restart does not renew them.',
    );
  const kubeadm = platform === 'kubeadm' ? 'kubeadm does not renew CAs. ' : '';
  return remedyWithNote(
    `Rotate the CA${when}.`,
    `${kubeadm}Add the new CA to the files of --trusted-ca-file and --peer-trusted-ca-file, and to the CA files of all clients. etcd reads these files only at startup, so restart the members one at a time (\`etcd-warden member restart\`). Then renew all certificates, and finally remove the old CA.`,
  );
}
