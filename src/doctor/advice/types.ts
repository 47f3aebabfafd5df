import type { HashComparison } from '../../etcd/hashkv/hash-comparison.ts';
import type { ClusterView } from '../../etcd/types.ts';
import type { ClusterState, Policy } from '../../maintenance/planner/types.ts';
import type { DetectedPlatform } from '../../platform/platform.ts';
import type { SidecarPod, VolumeReport } from '../../platform/sidecar.ts';
import type { RecordedDifference } from '../../etcd/hashkv/recorded-difference.ts';
import type { RankedSources } from '../../restore/candidates/types.ts';
import type { Step } from '../../step.ts';
import type { CommandBuilders } from '../rolling/command-builders.ts';
import type { Finding } from '../types.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';

/** Known only in a pod of the chart's `sidecar` mode. */
export interface SidecarFacts {
  readonly pod: SidecarPod;
  /** Lacks the pods that did not respond. Undefined if the pods were not queried. */
  readonly volumes: ReadonlyMap<string, VolumeReport> | undefined;
}

/** Known only on a Docker host, while no member responds. */
export interface DockerFacts {
  /** The running containers that the endpoints may mean, but do not lead to. */
  readonly unreached: readonly EtcdInstance[];
  /** The endpoints can mean no other etcd that was found. */
  readonly areAllRunning: boolean;
}

/** The result of one cluster probe, and the means to write commands that connect to the cluster. */
export interface AdviceFacts extends CommandBuilders {
  /** Undefined if no member responds. */
  readonly view: ClusterView | undefined;
  /** Needed only while NOSPACE is active. */
  readonly maintenance?: { readonly state: ClusterState; readonly policy: Policy } | undefined;
  /** Undefined if the members' data was not compared in this run. */
  readonly hashes?: HashComparison | undefined;
  /** The difference found by the newest backup that was compared with the members. */
  readonly recorded?: RecordedDifference | undefined;
  /** The sources from which the data could be recovered after quorum is lost. */
  readonly newest?: RankedSources | undefined;
  /** Why `newest` does not cover all backups. */
  readonly unsearched?: string | undefined;
  /** The ID of the backup that `--latest` means now. Undefined if the stores were not listed. */
  readonly newestBackup?: string | undefined;
  /** How etcd is run on the members' hosts, as far as it can be detected on this host. */
  readonly host: DetectedPlatform | undefined;
  readonly docker?: DockerFacts | undefined;
  readonly sidecar?: SidecarFacts | undefined;
  readonly endpoints: readonly string[];
  /** Without a store, there is no backup to restore. */
  readonly hasStore: boolean;
}

export type Adviser = (finding: Finding, facts: AdviceFacts) => readonly Step[];

/** etcd grants no lock during NOSPACE, so a command would otherwise leave the work to the active daemon. */
export function withoutLock({ view }: Pick<AdviceFacts, 'view'>): readonly string[] {
  return view?.alarms.some(({ type }) => type === 'NOSPACE') === true ? ['--no-coordinate'] : [];
}
