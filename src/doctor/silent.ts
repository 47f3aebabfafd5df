/** What can still be said when no member answers: a cluster that is down is sick, and its backups matter most now. */
import type { ClusterConfig } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import type { ClusterView } from '../etcd/types.ts';
import { remedyWithNote } from '../telemetry/findings/remedy.ts';
import { configuredCertificates } from './checks/certificates.ts';
import { reportOf } from './report.ts';
import type { Check, CheckReport, Finding, Scene } from './types.ts';

/** Other errors, such as a refused password, are mistakes in the settings of etcd-warden. */
const SILENCE: ReadonlySet<string> = new Set(['unreachable', 'timeout', 'no-quorum', 'request-timed-out', 'login-needs-quorum']);

/** Stands for a cluster of which nothing is known. */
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

/** Whether an error of a look means that the cluster is down, and not that we cannot reach it. */
export function isSilence(error: Error): boolean {
  return error instanceof WardenError && SILENCE.has(error.code);
}

/** Newer releases (3.5.28 and later) tell nothing without a login, and etcd checks passwords only with a quorum. */
function whySilent(error: Error): string {
  const needsLogin = error instanceof WardenError && error.code === 'login-needs-quorum';
  return needsLogin ? 'etcd accepts no password, because the cluster has no quorum' : 'no member answers';
}

/** Of a single address, nothing tells whether others work. */
export function silence({ endpoints }: Pick<ClusterConfig, 'endpoints'>, error: Error): Finding {
  const summary = whySilent(error);
  const measured = `${summary}: ${error.message}`;
  const [only = ''] = endpoints;
  if (endpoints.length > 1) return { code: 'no-quorum', measured, summary };
  return {
    code: 'no-quorum',
    measured: `${measured}; only ${only} was asked, so other members may work`,
    summary,
    ...remedyWithNote(
      'Name all members with `--endpoints` or in the configuration, and ask again.',
      'If etcd has only this member, start it. Restore the cluster only if its data is lost: docs/restore.md.',
    ),
  };
}

/** What `status` can tell without a look. Empty: the error itself tells everything. */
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
 * @param scene with an empty view
 * @throws the error of the look if the cluster may be well, and only we cannot reach it
 */
export async function examineSilence(scene: Scene, error: Error, checks: readonly Check[]): Promise<CheckReport[]> {
  const code = error instanceof WardenError ? error.code : '';
  if (!isSilence(error) && code !== 'tls-failed') throw error;
  const certificates = await configuredCertificates(scene.cluster, scene.context);
  // With a wrong CA or certificate file of ours, the members may be well.
  if (code === 'tls-failed' && certificates.verdict !== 'bad') throw error;
  return Promise.all(
    checks.map(async (check): Promise<CheckReport> => {
      if (check.name === 'certificates') return certificates;
      if (check.name === 'backups') return check.run(scene);
      // With a bad certificate, no one can tell whether the members work.
      const isBlind = certificates.verdict === 'bad';
      const measured = isBlind ? 'no member can be asked with these certificates' : whySilent(error);
      if (check.name !== 'members' || isBlind) return reportOf(check.name, { measured, findings: [], gaps: [measured] });
      return reportOf('members', { measured, findings: [silence(scene.cluster, error)] });
    }),
  );
}
