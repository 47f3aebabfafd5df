/**
 * Builds the finding for a failed probe: `no-quorum` if etcd may be down, and `cluster-unreachable` if only etcd-warden is
 * known to have a problem. With a view, members/presence.ts counts the voters.
 */
import type { ClusterConfig } from '../../config/types.ts';
import { errorDetails } from '../../errors.ts';
import { BLOCKED_HINT, isHang } from '../../etcd/cluster/voters.ts';
import { isRefusedEverywhere, memberErrorOf, probeFailureOf } from '../../etcd/error-causes.ts';
import { isCertificateFault } from '../../telemetry/findings/certificates.ts';
import { UNREACHED_TEXT } from '../../telemetry/findings/members.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import type { Finding } from '../types.ts';
import type { MonitoringFacts } from './facts.ts';

/** A host without etcd has no quorum to lose. */
export const NO_ETCD_OUTAGE: Finding = { code: 'cluster-unreachable', measured: 'no etcd responds at the endpoints' };

/** With either finding, etcd-warden can do no work on the cluster. */
export function isOutage({ code }: Pick<Finding, 'code'>): boolean {
  return code === 'no-quorum' || code === 'cluster-unreachable';
}

/** A member that rejects etcd-warden is running, so nothing needs to be started or recovered. */
export function mayBeDown({ code, isCutOff }: Finding): boolean {
  return code === 'no-quorum' || isCutOff === true;
}

/** etcd 3.5.28 and later report nothing without authentication, and etcd checks passwords only with quorum. */
export function outageSummary(error: Error): string {
  if (probeFailureOf(error) === 'rejected') return 'no member can be queried';
  if (!showsLostQuorum(error)) return UNREACHED_TEXT.title;
  const needsLogin = errorDetails(error).code === 'login-needs-quorum';
  return needsLogin ? 'etcd cannot authenticate users, because the cluster has no quorum' : 'the cluster has no quorum';
}

function showsLostQuorum(error: Error): boolean {
  const { code } = errorDetails(error);
  return code === 'login-needs-quorum' || code === 'no-quorum';
}

export function outageFinding({ endpoints }: Pick<ClusterConfig, 'endpoints'>, error: Error): Finding {
  switch (probeFailureOf(error)) {
    case 'rejected':
      return rejectedFinding(error);
    case 'cut-off':
      return cutOffFinding(error);
    case 'down':
      return downFinding(endpoints, error);
  }
}

function rejectedFinding(error: Error): Finding {
  const { message, hint = 'fix the settings that etcd-warden uses to connect to the members' } = errorDetails(error);
  const notes = ['the cluster may be healthy: do not restart or restore it because of this error'];
  return { code: 'cluster-unreachable', measured: message, steps: [{ title: hint, commands: [], notes, decision: true }] };
}

function cutOffFinding(error: Error): Finding {
  return {
    code: 'cluster-unreachable',
    measured: error.message,
    summary: 'this host cannot reach the endpoints',
    isCutOff: true,
    ...remedyWithNote(
      'Check that this host can reach the endpoints: DNS, routes and firewalls.',
      'The cluster may be healthy. Run `etcd-warden status` on the host of a member before you start or restore anything.',
    ),
  };
}

/** With a single endpoint, it is unknown whether other members are healthy. */
function downFinding(endpoints: readonly string[], error: Error): Finding {
  const detail = isHang(memberErrorOf(error)) ? `${error.message}; ${BLOCKED_HINT}` : error.message;
  const cause = isRefusedEverywhere(error) ? `nothing listens at ${endpoints.join(', ')}` : detail;
  const finding: Finding = { ...noQuorum(outageSummary(error), detail), cause, ...(!showsLostQuorum(error) && { isUnreached: true }) };
  if (endpoints.length > 1) return finding;
  return {
    ...finding,
    measured: `${finding.measured}; only ${endpoints[0] ?? ''} is configured, so other members may be healthy`,
    ...remedyWithNote(
      'List all members with `--endpoints` or in the configuration, and retry.',
      'If the endpoint is a tunnel or a proxy, check that first. If etcd has only this member, start it. Run `etcd-warden recover` only if its data is lost or damaged: docs/guides/recovery.md. Under Docker, follow docs/tutorials/compose.md instead.',
    ),
  };
}

export function monitoredOutage({ failedProbe, maintenance, doctorFindings }: MonitoringFacts): Finding[] {
  if (failedProbe === undefined)
    return maintenance.signals?.noQuorum === true ? [noQuorum('the cluster has no quorum', 'etcd accepts no writes')] : [];
  if (doctorFindings.some(({ code }) => code === 'no-etcd')) return [NO_ETCD_OUTAGE];
  const finding = outageFinding(failedProbe, failedProbe.error);
  if (errorDetails(failedProbe.error).code !== 'tls-failed') return [finding];
  // The certificates check knows how this platform renews them.
  const renewal = doctorFindings.filter(isCertificateFault).flatMap(({ steps = [] }) => steps);
  return [renewal.length === 0 ? finding : { ...finding, steps: renewal }];
}

function noQuorum(summary: string, detail: string): Finding {
  return { code: 'no-quorum', measured: `${summary}: ${detail}`, summary, cause: detail };
}
