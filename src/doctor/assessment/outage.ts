/** Builds `no-quorum` without a view of the members. With a view, members/presence.ts counts the voters. */
import type { ClusterConfig } from '../../config/types.ts';
import { WardenError } from '../../errors.ts';
import { isCutOff } from '../../etcd/error-causes.ts';
import { remedyWithNote } from '../../telemetry/findings/remedy.ts';
import type { Finding } from '../types.ts';
import type { MaintenanceFacts } from './facts.ts';

/** Completes a `no-quorum` finding if no packet of this host reaches any member. */
export const CUT_OFF = {
  isCutOff: true,
  ...remedyWithNote(
    'Check that this host can reach the endpoints: DNS, routes and firewalls.',
    'The cluster may be healthy. Run `etcd-warden status` on the host of a member before you start or restore anything.',
  ),
} as const satisfies Partial<Finding>;

/** etcd 3.5.28 and later report nothing without authentication, and etcd checks passwords only with quorum. */
export function outageSummary(error: Error): string {
  const needsLogin = error instanceof WardenError && error.code === 'login-needs-quorum';
  return needsLogin ? 'etcd cannot authenticate users, because the cluster has no quorum' : 'no member responds';
}

/** With a single endpoint, it is unknown whether other members are healthy. */
export function outageFinding({ endpoints }: Pick<ClusterConfig, 'endpoints'>, error: Error): Finding {
  const finding = outage(outageSummary(error), error.message);
  if (isCutOff(error)) return { ...finding, ...CUT_OFF };
  if (endpoints.length > 1) return finding;
  return {
    ...finding,
    measured: `${finding.measured}; only ${endpoints[0] ?? ''} was queried, so other members may be healthy`,
    ...remedyWithNote(
      'List all members with `--endpoints` or in the configuration, and retry.',
      'If the endpoint is a tunnel or a proxy, check that first. If etcd has only this member, start it. Run `etcd-warden recover` only if its data is lost or damaged: docs/recovery.md.',
    ),
  };
}

export function monitoredOutage({ signals }: MaintenanceFacts): Finding[] {
  if (signals?.noQuorum !== true) return [];
  if (signals.isCutOff === true) return [{ ...outage('no member responds', 'this host cannot reach the endpoints'), ...CUT_OFF }];
  return [outage('the cluster has no quorum, or no member responds', 'etcd accepts no writes')];
}

function outage(summary: string, detail: string): Finding {
  return { code: 'no-quorum', measured: `${summary}: ${detail}`, summary };
}
