/** Evaluates certificates by their validity periods. Pure. */
import { DAY_MS, formatDurationShort } from '../../util/units.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import type { CertificateKind, Finding } from '../types.ts';
import { ownerOf, platformOf, renewalOf } from './renewal.ts';
import type { ObservedCertificate } from './types.ts';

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
  return [
    ...new Set(
      certificates.map(
        ({ kind, member, subject, place: location }) =>
          member ?? (kind === 'ca' ? subject : kind === 'apiserver' ? 'the API server' : location),
      ),
    ),
  ]
    .toSorted()
    .join(', ');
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
