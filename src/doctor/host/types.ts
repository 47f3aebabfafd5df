/** What the host of a member shows, as plain facts. What this user cannot see is undefined, and is never a cause. */
import type { LastRun } from '../../etcd/log/diagnosis.ts';
import type { ClusterAccess } from '../../etcd/types.ts';
import type { DataState } from '../../data-dir/data-dir.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import type { StartFacts, StartObstacle } from '../../platform/start/types.ts';
import type { Step } from '../../step.ts';
import type { FindingCode } from '../../telemetry/findings/findings.ts';

export interface HostFacts {
  readonly instance: EtcdInstance;
  /** Undefined if etcd does not run, or exited while it was examined. */
  readonly process: { readonly pid: number; readonly state: string; readonly ageMs: number } | undefined;
  /** `silent`: the client port accepts connections, but nothing responds. */
  readonly port: 'responds' | 'silent' | 'closed';
  /** As `systemctl is-active` prints it. */
  readonly unitState: string | undefined;
  /** The file with which an etcd-warden command keeps etcd stopped. */
  readonly hold: string | undefined;
  readonly pod: PodFacts | undefined;
  readonly start: StartFacts | undefined;
  readonly obstacles: readonly StartObstacle[];
  readonly disk: DiskFacts | 'hangs' | undefined;
  readonly log: LastRun | undefined;
  readonly peers: Peers;
  /** Permissions are then no reason for a gap. */
  readonly isRoot?: boolean;
  /** What could not be seen, and why. */
  readonly gaps: readonly string[];
}

export interface PodFacts {
  /** Where the manifest is, if the kubelet cannot see it. */
  readonly movedTo: string | undefined;
  readonly isManifestInvalid: boolean;
  /** The container runtime or the kubelet, if its unit is not active. */
  readonly down: { readonly unit: string; readonly error: string | undefined } | undefined;
}

export interface DiskFacts extends DataState {
  /** When the `member` directory was last replaced or changed, in epoch milliseconds. */
  readonly changedMs: number;
  readonly lock: { readonly pid?: string; readonly description: string } | undefined;
  /** The newest etcd release that has run on the data. */
  readonly release: string | undefined;
}

export interface Peer {
  readonly name: string;
  readonly url: string;
  /**
   * `stopped`: its host refuses the connection. `foreign`: it belongs to another cluster. `blocked`: only its peer port
   * is out of reach. `moved`: it responds at another address than the member list has.
   */
  readonly state: 'running' | 'stopped' | 'unreachable' | 'hung' | 'tls-failed' | 'foreign' | 'blocked' | 'moved';
  /** The TLS error, the ID of the other cluster, or the new URL. */
  readonly detail?: string | undefined;
}

export interface Peers {
  /** The other voters. */
  readonly others: readonly Peer[];
  /** They have a leader without this member. */
  readonly haveQuorum: boolean;
  /** This member responds, but a linearizable read through it fails. */
  readonly isExcluded?: boolean;
  /** The peer URL of this member in the member list, if it no longer leads here. */
  readonly lostUrl?: string | undefined;
  /** Why `member update` would harm this member. */
  readonly updateBug?: string | undefined;
  /** How etcdctl reaches the members that have a leader. */
  readonly quorumAccess?: Pick<ClusterAccess, 'endpoints' | 'tls' | 'user'> | undefined;
  /** Whether their member list says that this member has run. Undefined if none returns the list. */
  readonly knowMember: boolean | undefined;
  /** The cluster that a recovery has put in the place of this member's. */
  readonly successor: { readonly clusterId: string; readonly host: string } | undefined;
}

/** Why the member of this host does not respond. */
export interface Cause {
  readonly code: FindingCode;
  /** One sentence with values, without a period. */
  readonly message: string;
  /** The smallest fix, as one line. */
  readonly fix: string;
  /**
   * `data`: this member's data is missing, damaged or not its cluster's. `members`: too few hosts respond for a quorum;
   * only an operator knows whether that is permanent. With neither, nothing here calls for a rebuild.
   */
  readonly gone: { readonly data: boolean; readonly members: boolean };
  readonly evidence: readonly string[];
  readonly steps: readonly Step[];
}
