/** Checks when the certificates of a cluster expire: those of its members, their CAs, and etcd-warden's client certificate. */
import { accessOf } from '../../etcd/client/access.ts';
import { credentialsOf } from '../../etcd/client/credentials.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { JobContext } from '../../context.ts';
import { formatDurationShort } from '../../util/units.ts';
import { gatherCertificates, type GatheredCertificates } from '../certificates/gather.ts';
import { expiriesOf, evaluateCertificates, timeText } from '../certificates/evaluate.ts';
import { portsOf } from '../certificates/ports.ts';
import { cachedCertificates, cacheCertificates } from '../certificates/cache.ts';
import { reportOf } from '../report.ts';
import type { Check, CheckReport } from '../types.ts';

export const certificates: Check = {
  name: 'certificates',
  async run(checkContext) {
    const { cluster, view, context } = checkContext;
    const nowMs = context.now().getTime();
    const known = cachedCertificates(checkContext, nowMs);
    if (known !== undefined && evaluateCertificates(known, { nowMs }).length === 0)
      return report(cluster, { seen: known, gaps: [] }, nowMs);
    const gathered = await gather(cluster, view, context);
    cacheCertificates(checkContext, gathered, nowMs);
    return report(cluster, gathered, nowMs);
  },
};

/**
 * Checks the configured endpoints. This works even if no member responds, for example because all certificates expired
 * on the same day.
 * @throws only when the signal aborts
 */
export async function checkConfiguredCertificates(cluster: ClusterConfig, context: JobContext): Promise<CheckReport> {
  return report(cluster, await gather(cluster, undefined, context), context.now().getTime());
}

async function gather(cluster: ClusterConfig, view: ClusterView | undefined, { signal }: JobContext): Promise<GatheredCertificates> {
  const access = accessOf(cluster);
  const { ports, skipped } = portsOf(view, credentialsOf(access).endpoints);
  const { seen, gaps } = await gatherCertificates(ports, access, signal);
  return { seen, gaps: [...skipped, ...gaps] };
}

function report({ tls }: ClusterConfig, { seen, gaps }: GatheredCertificates, nowMs: number): CheckReport {
  const files = [tls.caFile, tls.certFile].filter((file) => file !== undefined);
  const findings = evaluateCertificates(seen, { nowMs, files });
  const [first] = seen.toSorted((a, b) => a.untilMs - b.untilMs);
  const count = new Set(seen.map(({ fingerprint }) => fingerprint)).size;
  const measured =
    first === undefined
      ? gaps.length === 0
        ? 'the cluster does not use TLS'
        : 'no certificate was found'
      : `${count} ${count === 1 ? 'certificate' : 'certificates'}, ${
          first.untilMs > nowMs
            ? `the first expires on ${timeText(first.untilMs)}, in ${formatDurationShort(first.untilMs - nowMs)}`
            : `the first expired on ${timeText(first.untilMs)}`
        }`;
  return { ...reportOf('certificates', { measured, findings, gaps }), expiries: expiriesOf(seen) };
}
