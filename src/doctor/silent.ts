/** What the doctor can still report when no member responds. A cluster that is down is unhealthy, and its backups matter most now. */
import type { ClusterConfig } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import type { ClusterView } from '../etcd/types.ts';
import { remedyWithNote } from '../telemetry/findings/remedy.ts';
import { configuredCertificates } from './checks/certificates.ts';
import { reportOf } from './report.ts';
import type { Check, CheckReport, Finding, Scene } from './types.ts';

/** Other errors, such as a rejected password, indicate that etcd-warden is misconfigured. */
const SILENCE: ReadonlySet<string> = new Set(['unreachable', 'timeout', 'no-quorum', 'request-timed-out', 'login-needs-quorum']);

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

/** Whether a probe error means that the cluster is down, rather than that etcd-warden is misconfigured. */
export function isSilence(error: Error): boolean {
  return error instanceof WardenError && SILENCE.has(error.code);
}

/** etcd 3.5.28 and later report nothing without authentication, and etcd checks passwords only with quorum. */
function whySilent(error: Error): string {
  const needsLogin = error instanceof WardenError && error.code === 'login-needs-quorum';
  return needsLogin ? 'etcd cannot authenticate users, because the cluster has no quorum' : 'no member responds';
}

/** With a single endpoint, it is unknown whether other members are healthy. */
export function silence({ endpoints }: Pick<ClusterConfig, 'endpoints'>, error: Error): Finding {
  const summary = whySilent(error);
  const measured = `${summary}: ${error.message}`;
  const [only = ''] = endpoints;
  if (endpoints.length > 1) return { code: 'no-quorum', measured, summary };
  return {
    code: 'no-quorum',
    measured: `${measured}; only ${only} was queried, so other members may be healthy`,
    summary,
    ...remedyWithNote(
      'List all members with `--endpoints` or in the configuration, and retry.',
      'If etcd has only this member, start it. Restore the cluster only if its data is lost: docs/restore.md.',
    ),
  };
}

/** The findings that `status` can report after a failed probe. The list is empty if the error itself explains everything. */
export async function silenceFindings(
  cluster: ClusterConfig,
  error: Error,
  context: Parameters<typeof configuredCertificates>[1],
): Promise<readonly Finding[]> {
  if (isSilence(error)) return [silence(cluster, error)];
  const isOfTls = error instanceof WardenError && error.code === 'tls-failed';
  return isOfTls ? (await configuredCertificates(cluster, context)).findings : [];
}

/**
 * @param scene a check context with an empty view
 * @throws the probe error if the cluster may be healthy and only etcd-warden cannot connect to it
 */
export async function examineSilence(scene: Scene, error: Error, checks: readonly Check[]): Promise<CheckReport[]> {
  const code = error instanceof WardenError ? error.code : '';
  if (!isSilence(error) && code !== 'tls-failed') throw error;
  const certificates = await configuredCertificates(scene.cluster, scene.context);
  // If etcd-warden's own CA or certificate file is wrong, the members may be healthy.
  if (code === 'tls-failed' && certificates.verdict !== 'bad') throw error;
  return Promise.all(
    checks.map(async (check): Promise<CheckReport> => {
      if (check.name === 'certificates') return certificates;
      if (check.name === 'backups') return check.run(scene);
      // With a bad certificate, the health of the members cannot be determined.
      const isBlind = certificates.verdict === 'bad';
      const measured = isBlind ? 'no member can be queried with these certificates' : whySilent(error);
      if (check.name !== 'members' || isBlind) return reportOf(check.name, { measured, findings: [], gaps: [measured] });
      return reportOf('members', { measured, findings: [silence(scene.cluster, error)] });
    }),
  );
}
