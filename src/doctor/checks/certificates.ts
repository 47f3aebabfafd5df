/** Checks when the certificates of a cluster expire: those of its members, their CAs, etcd-warden, and this host's API server. */
import { accessOf } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { JobContext } from '../../context.ts';
import { minimum } from '../../util/values.ts';
import { plural } from '../../util/words.ts';
import { formatDurationShort } from '../../util/units.ts';
import {
  autoTlsPortsOf,
  autoTlsText,
  cacheCertificates,
  cachedCertificates,
  gatherCertificates,
  type LocalCertificates,
  plainPortsText,
  type PortCertificates,
  portsOf,
  readLocalCertificates,
  usedCertificatesOf,
  withFiles,
} from '../certificates/gather.ts';
import { expiriesOf, evaluateCertificates, timeText } from '../certificates/evaluate.ts';
import type { ObservedCertificate } from '../certificates/chain.ts';
import { findLocalMembers } from '../local-members.ts';
import { reportOf } from '../report.ts';
import type { DoctorCheck, CheckReport } from '../types.ts';

export const certificates: DoctorCheck = {
  name: 'certificates',
  async run(checkContext) {
    const { cluster, view, context } = checkContext;
    const nowMs = context.now().getTime();
    const known = cachedCertificates(checkContext, nowMs);
    if (known !== undefined && evaluateCertificates(known.seen, { nowMs }).length === 0) return report(cluster, view, known, context);
    const gathered = await gather(cluster, view, context);
    cacheCertificates(checkContext, gathered, nowMs);
    return report(cluster, view, gathered, context);
  },
};

/**
 * Checks the configured endpoints and the files of this host. This works even if no member responds, for example
 * because all certificates expired on the same day.
 * @returns `locksOut`: whether a bad certificate keeps etcd-warden from connecting
 * @throws only when the signal aborts
 */
export async function checkConfiguredCertificates(
  cluster: ClusterConfig,
  context: JobContext,
): Promise<CheckReport & { readonly locksOut: boolean }> {
  const gathered = await gather(cluster, undefined, context);
  const locksOut = evaluateCertificates(gathered.seen, { nowMs: context.now().getTime() }).some(({ code }) => !code.includes('-expires-'));
  return { ...(await report(cluster, undefined, gathered, context)), locksOut };
}

async function gather(cluster: ClusterConfig, view: ClusterView | undefined, { signal }: JobContext): Promise<PortCertificates> {
  const access = accessOf(cluster);
  const { ports, skipped } = portsOf(view, credentialsOf(access).endpoints);
  const gathered = await gatherCertificates(ports, access, signal);
  return { ...gathered, gaps: [...skipped, ...gathered.gaps] };
}

async function report(
  cluster: ClusterConfig,
  view: ClusterView | undefined,
  ports: PortCertificates,
  { now, signal }: JobContext,
): Promise<CheckReport> {
  const nowMs = now().getTime();
  const host = await findLocalMembers(cluster, view, signal);
  const members = view?.members ?? [];
  const local = await readLocalCertificates(host, [...cluster.endpoints, ...members.flatMap(({ clientUrls }) => clientUrls)]);
  const seen = withFiles(ports.seen, local.seen);
  const files = [cluster.tls.caFile, cluster.tls.certFile].filter((file) => file !== undefined);
  const findings = evaluateCertificates(seen, { nowMs, files });
  const gaps = [...ports.gaps, ...local.gaps];
  const done = (measured: string): CheckReport => ({
    ...reportOf('certificates', { measured, findings, gaps }),
    expiries: expiriesOf(seen),
  });
  if (seen.length > 0) return done([expiryText(seen, nowMs), autoTlsText(ports.autoTls), scopeText(local)].filter(Boolean).join('; '));
  const launches = host.members.map(({ instance }) => instance.effective);
  const autoTls = autoTlsText([...ports.autoTls, ...launches.flatMap(autoTlsPortsOf)]);
  if (gaps.length === 0 && members.length > 0) return done(autoTls ?? plainPortsText(members));
  const namesNoCertificate = launches.some((launch) => launch.complete && usedCertificatesOf(launch).length === 0);
  if (gaps.length === 0 && namesNoCertificate)
    return done(autoTls ?? 'the etcd of this host names no certificate; the other members were not checked');
  if (gaps.length === 0) gaps.push('no member responds, and this host shows no certificate of etcd');
  return done(autoTls ?? 'no certificate was found');
}

function expiryText(seen: readonly ObservedCertificate[], nowMs: number): string {
  const untilMs = minimum(seen.map((one) => one.untilMs));
  const count = new Set(seen.map(({ fingerprint }) => fingerprint)).size;
  const first =
    untilMs > nowMs ? `expires on ${timeText(untilMs)}, in ${formatDurationShort(untilMs - nowMs)}` : `expired on ${timeText(untilMs)}`;
  return `${count} ${plural(count, 'certificate')}, the first ${first}`;
}

/** Clients' certificates are only in their files, so an `ok` must not be taken for them. */
function scopeText({ seen, hidden }: LocalCertificates): string {
  if (hidden.length > 0) return `not checked: ${hidden.join(', ')}, which this user may not read`;
  return seen.some(({ kind }) => kind === 'apiserver')
    ? "not checked: the certificates of clients other than this host's API server"
    : 'not checked: the certificates of other clients, such as API servers';
}
