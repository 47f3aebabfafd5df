/** Assesses a cluster from the daemon's in-memory state, without querying etcd or a store. */
import { assessCluster, type Assessment } from '../../doctor/assessment/assess.ts';
import type { MonitoringFacts } from '../../doctor/assessment/facts.ts';
import { maintenanceFindings } from '../../doctor/assessment/monitored.ts';
import { evaluateAttempts } from '../../doctor/backups/evaluate.ts';
import { allEndpointsDead, evaluateDeadVoters } from '../../doctor/members/presence.ts';
import type { Finding } from '../../doctor/types.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { backupFactsOf } from '../cluster/backup-facts.ts';
import type { ClusterStatus } from '../cluster/controller.ts';

export function assessStatus(status: ClusterStatus, nowMs: number, mode: MonitoringFacts['mode'] = 'confirmed'): Assessment {
  const { backupsOff, observation, succession, maintenance, failedProbe, recording, doctorRun } = status;
  const doctorFindings = doctorRun?.checks.flatMap(({ findings }) => findings) ?? [];
  const facts = {
    backups: backupsOff === true ? undefined : backupFactsOf(status),
    view: observation?.view,
    monitoring: { mode, maintenance, failedProbe, recording, doctorFindings },
    succession,
    checked: [...(mode === 'confirmed' ? deadVoterFindings(status) : []), ...deadEndpointFindings(status)],
    causes: doctorFindings.filter(({ role }) => role === 'cause'),
  };
  return assessCluster(facts, nowMs);
}

/** Returns all problems of a cluster, worst first. */
export function findingsOf(status: ClusterStatus, nowMs: number, mode?: MonitoringFacts['mode']): Finding[] {
  return worstFirst(assessStatus(status, nowMs, mode).findings);
}

export function deadVoterFindings({ observation }: ClusterStatus): Finding[] {
  return observation === undefined ? [] : evaluateDeadVoters(observation.view, observation.absenceMs ?? 0);
}

export function deadEndpointFindings({ observation }: ClusterStatus): Finding[] {
  return observation?.deadEndpoints === undefined ? [] : [allEndpointsDead(observation.deadEndpoints)];
}

export function worstFirst(findings: readonly Finding[]): Finding[] {
  const isUrgent = ({ code, role }: Finding): boolean => role === 'cause' || FINDINGS[code].verdict === 'bad';
  return findings.toSorted((a, b) => Number(isUrgent(b)) - Number(isUrgent(a)));
}

/** Returns problems that often resolve without intervention. Does not depend on the time. */
export function transientFindings({ maintenance, ...status }: ClusterStatus): Finding[] {
  return [...(status.backupsOff === true ? [] : evaluateAttempts(status)), ...maintenanceFindings(maintenance)];
}
