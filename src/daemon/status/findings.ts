/** Assesses a cluster from the daemon's in-memory state, and adds next steps to the findings. */
import type { Config } from '../../config/types.ts';
import { assessCluster, maintenanceFindings, type Assessment } from '../../doctor/assessment/assess.ts';
import type { MonitoringFacts } from '../../doctor/assessment/facts.ts';
import { evaluateAttempts } from '../../doctor/backups/evaluate.ts';
import { allEndpointsDead, evaluateDeadVoters } from '../../doctor/members/presence.ts';
import type { Finding } from '../../doctor/types.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import { sidecarPodOf } from '../../platform/sidecar.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { backupFactsOf } from '../cluster/protection-tracker.ts';

/** Queries neither etcd nor a store. */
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

// Adds next steps to the daemon's findings, the same ones that `doctor` and `status` show.

type Advice = typeof import('../../doctor/advice.ts') &
  typeof import('../../doctor/rolling/command-builders.ts') &
  typeof import('../../doctor/rolling/host-setup.ts') &
  typeof import('../../doctor/unreachable-cluster.ts');

export class Advisor {
  readonly #logger: Logger;
  readonly #signal: AbortSignal;
  #advice: Advice | undefined;
  #isLoading = false;
  /** Per cluster: the platform that runs etcd on its hosts, and the members for which it was detected. */
  readonly #platforms = new Map<string, { readonly members: string; platform: DetectedPlatform | undefined }>();

  constructor(logger: Logger, signal: AbortSignal) {
    this.#logger = logger;
    this.#signal = signal;
  }

  /**
   * The first finding loads the advice modules, because a healthy daemon does not need them. Until they are loaded,
   * findings are returned unchanged.
   */
  readonly advise = (findings: readonly Finding[], status: ClusterStatus, config: Config): readonly Finding[] => {
    const cluster = config.clusters[status.cluster];
    if (findings.length === 0 || cluster === undefined) return findings;
    const advice = this.#advice;
    if (advice === undefined) {
      if (!this.#isLoading) void this.load();
      return findings;
    }
    const view = status.observation?.view;
    const pod = sidecarPodOf(cluster, config);
    return advice.advise(awaitingBackup(findings, status), {
      view,
      sidecar: pod && { pod, volumes: undefined },
      host: this.#detectPlatform(status.cluster, view ?? advice.emptyView(status.cluster), config, advice),
      recorded: status.disagreement,
      endpoints: cluster.endpoints,
      hasStore: cluster.backup.stores.length > 0,
      ...advice.commandBuildersOf({ cluster, context: { config } }),
    });
  };

  /** Never rejects. */
  async load(): Promise<void> {
    this.#isLoading = true;
    try {
      const [advice, commandBuilders, hostSetup, unreachable] = await Promise.all([
        import('../../doctor/advice.ts'),
        import('../../doctor/rolling/command-builders.ts'),
        import('../../doctor/rolling/host-setup.ts'),
        import('../../doctor/unreachable-cluster.ts'),
      ]);
      this.#advice = { ...advice, ...commandBuilders, ...hostSetup, ...unreachable };
    } catch (error) {
      // After a package upgrade, the files of the old version are gone.
      this.#logger.debug({ error: asError(error) }, 'cannot load the next steps for findings until the daemon is restarted');
    }
  }

  #detectPlatform(name: string, view: ClusterView, config: Config, { detectMemberPlatform }: Advice): DetectedPlatform | undefined {
    const members = view.members.map(({ id }) => hex(id)).join();
    const known = this.#platforms.get(name);
    if (known?.members === members) return known.platform;
    const entry = { members, platform: known?.platform };
    this.#platforms.set(name, entry);
    detectMemberPlatform({ cluster: config.clusters[name]!, view, context: { signal: this.#signal } }).then(
      // A stopped etcd may leave no trace, and its steps need the platform most.
      (platform) => (entry.platform = view.members.length === 0 ? (entry.platform ?? platform) : platform),
      () => undefined,
    );
    return entry.platform;
  }
}

/** The next backup ends these findings. */
const ENDED_BY_BACKUP: ReadonlySet<Finding['code']> = new Set(['no-backup', 'too-old', 'verification-failed', 'changes-broken']);

/** While the daemon takes a backup, a second one would only wait for its lock. After a failure, a manual backup shows the error. */
function awaitingBackup(findings: readonly Finding[], { isBackingUp, lastError }: ClusterStatus): readonly Finding[] {
  if (isBackingUp !== true || lastError !== undefined) return findings;
  const steps = [{ title: 'wait for the backup that the daemon is taking', commands: [] }];
  return findings.map((finding) => (ENDED_BY_BACKUP.has(finding.code) ? { ...finding, steps, isFinal: true } : finding));
}
