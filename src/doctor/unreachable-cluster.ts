/** What the doctor can still report when no member responds. A cluster that is down is unhealthy, and its backups matter most now. */
import type { ClusterConfig } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { probeFailureOf } from '../etcd/error-causes.ts';
import type { ClusterView } from '../etcd/types.ts';
import { checkConfiguredCertificates } from './checks/certificates.ts';
import { evaluateDisks } from './disk-findings.ts';
import { readMemberDisks } from './disks.ts';
import { findLocalMembers } from './local-members.ts';
import { restartHazards } from './members/next-restart.ts';
import { reportOf } from './report.ts';
import type { DoctorCheck, CheckReport, Finding, CheckContext } from './types.ts';
import { outageFinding, outageSummary } from './assessment/outage.ts';

/** A placeholder view for a cluster about which nothing is known. */
export function emptyView(cluster: string): ClusterView {
  return {
    cluster,
    clusterId: 0n,
    members: [],
    quorum: false,
    voters: 0,
    leader: undefined,
    listed: undefined,
    alarms: [],
    strays: [],
    silent: [],
    notes: [],
  };
}

/** The findings that `status` can report after a failed probe. */
export async function diagnoseProbeError(
  cluster: ClusterConfig,
  error: Error,
  context: Parameters<typeof checkConfiguredCertificates>[1],
): Promise<readonly Finding[]> {
  const isTlsFailure = error instanceof WardenError && error.code === 'tls-failed';
  const certificates = isTlsFailure ? await checkConfiguredCertificates(cluster, context) : undefined;
  return certificates?.locksOut === true ? certificates.findings : [outageFinding(cluster, error)];
}

/**
 * @param checkContext a check context with an empty view
 * @param isKnownDown this host shows that its member is down, whatever the error is
 * @throws the probe error if the cluster may be healthy and only etcd-warden cannot connect to it
 */
export async function checkUnreachableCluster(
  checkContext: CheckContext,
  error: Error,
  checks: readonly DoctorCheck[],
  isKnownDown = false,
): Promise<CheckReport[]> {
  const code = error instanceof WardenError ? error.code : '';
  if (!isKnownDown && probeFailureOf(error) === 'rejected' && code !== 'tls-failed') throw error;
  const { locksOut, ...certificates } = await checkConfiguredCertificates(checkContext.cluster, checkContext.context);
  // If etcd-warden's own CA or certificate file is wrong, the members may be healthy.
  if (!isKnownDown && code === 'tls-failed' && !locksOut) throw error;
  return Promise.all(
    checks.map(async (check): Promise<CheckReport> => {
      if (check.name === 'certificates') return certificates;
      if (check.name === 'backups') return check.run(checkContext);
      // With a bad certificate, the health of the members cannot be determined.
      const measured = locksOut ? 'no member can be queried with these certificates' : outageSummary(error);
      if (check.name !== 'members' || locksOut) return reportOf(check.name, { measured, findings: [], gaps: [measured] });
      const hazards = restartHazards(await findLocalMembers(checkContext.cluster, undefined, checkContext.context.signal));
      const disks = isKnownDown ? [] : evaluateDisks((await readMemberDisks(checkContext.cluster, undefined, checkContext.context)).disks);
      return reportOf('members', { measured, findings: [outageFinding(checkContext.cluster, error), ...disks, ...hazards] });
    }),
  );
}
