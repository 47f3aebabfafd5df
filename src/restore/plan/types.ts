/** The input and output of a restore plan. The output is JSON-serializable, and cli/restore/plan-text.ts renders it as text. */
import type { ConnectionSettings } from '../../etcd/client/etcdctl.ts';
import type { KubernetesNeeds, StoredFiles } from '../../format/types.ts';
import type { StoredMember } from '../../mvcc/members.ts';
import type { LocalApiServer } from '../../platform/instances/api-server.ts';
import type { CopiedManifest } from '../../platform/instances/pods.ts';
import type { ContainerNetwork, Directories } from '../../platform/instances/types.ts';
import type { Setting, UsedSettings } from '../../platform/settings.ts';
import type { Platform } from '../../platform/platform-table.ts';
import type { RancherNode } from '../../platform/instances/distributions.ts';
import type { Command, Note, Step } from '../../step.ts';
import type { BuilderChoice, BuildRequest, BuildTarget, EtcdMinor } from '../build/types.ts';
import type { Replacement } from '../membership.ts';
import type { PlannedJob } from './statefulset/types.ts';

export interface PlanStore {
  readonly name: string;
  readonly address: string;
  /** Whether the store is a directory on this host, which other hosts cannot read. */
  readonly local: boolean;
  /** The names of the backup's data object and manifest, relative to the address. */
  readonly objects: readonly string[];
}

/** The revisions that the change log has beyond the restored backup. Both ends are inclusive. */
export interface LeftOut {
  readonly from: string;
  readonly to: string;
  /** The arguments that restore them too, in place of `--latest`. */
  readonly args: readonly string[];
}

/** Undefined fields are unknown until the snapshot is read. */
export interface PlanSource {
  readonly kind: 'backup' | 'file';
  /** The backup ID, or the absolute path of the file. */
  readonly name: string;
  readonly time: string | undefined;
  readonly askedTime: string | undefined;
  readonly cluster: string | undefined;
  readonly revision: string | undefined;
  readonly compactRevision: string | undefined;
  readonly databaseBytes: number;
  readonly storedBytes: number | undefined;
  readonly etcdVersion: string | undefined;
  readonly kubernetes: boolean | undefined;
  readonly auth: boolean | undefined;
  /** The reason why the backup is not trusted. */
  readonly suspect: string | undefined;
  readonly alarms: readonly string[];
  readonly encrypted: boolean;
  readonly files?: StoredFiles | undefined;
  /** What the API server needs to read the data. */
  readonly apiServer?: KubernetesNeeds | undefined;
  readonly leftOut?: LeftOut | undefined;
  readonly stores: readonly PlanStore[];
}

export interface PlanTarget extends BuildTarget {
  /** Whether the member is on this host. Undefined if unknown. */
  readonly here: boolean | undefined;
  /** Whether the data directory contains files. Undefined if unknown. */
  readonly occupied: boolean | undefined;
  /** If undefined, the client URLs come from the configured endpoints, or else are guessed from the peer port. */
  readonly clientUrls: readonly string[] | undefined;
  /** Set if the unit on this host shows them. Otherwise they follow from the client URLs. */
  readonly listenClientUrls?: readonly string[];
  /** Set instead if the member gets a new address. */
  readonly formerListenClientUrls?: readonly string[];
  /** Set for a Docker container of this host that has its own network. */
  readonly container?: ContainerNetwork;
  /** The directories as etcd sees them in its container. */
  readonly inside?: Directories;
  /** The data directory that the member's etcd uses now, if the restore writes to another. */
  readonly movedFrom?: string;
  /** The separate WAL directory that the member's etcd uses now, if the restored member has none. */
  readonly staleWalDir?: string;
}

/** What a restore has found on its host. Unlike a plan, it cannot assume that the operator has stopped anything. */
export interface HostState {
  /** The data directory of an etcd that still runs, and that a restored member replaces. */
  readonly runningOn: string | undefined;
  /** Whether that etcd runs, or the kubelet would start it. */
  readonly mustStopEtcd: boolean;
  /** Whether the manifest of etcd is neither in its place, nor where a plan puts it. */
  readonly isManifestMissing: boolean;
  /** The pods of the control plane whose manifests are in their place. */
  readonly startedPods: readonly string[];
  /** Those, and the pods whose manifests are where a plan puts them. */
  readonly knownPods: readonly string[];
  readonly oldVoters: number;
  /** By restored member: the settings of the next start of the etcd that it replaces, if all of them can be read. */
  readonly nextSettings?: Readonly<Record<string, UsedSettings | undefined>>;
}

export interface PlanInput extends Pick<BuildRequest, 'acceptSuspect' | 'attempt' | 'cluster' | 'content' | 'minor'> {
  /** The timestamp in the names of the directories that are moved aside. */
  readonly time: string;
  /** The private directory for copies of the data. It has the same path on each host. */
  readonly stagingDir: string;
  readonly source: PlanSource;
  /** Only an operator accepts that: a plan never adds the flag itself. */
  readonly acceptsNoAuth?: boolean | undefined;
  /** The `quota-backend-bytes` for an etcd that is started manually. Undefined if it is unknown, and the default is enough. */
  readonly quota?: string | undefined;
  /** By member: the TLS flags for such an etcd, if this host shows them. */
  readonly tlsFlags?: Readonly<Record<string, readonly string[] | undefined>>;
  /** The value of `--initial-cluster-token`. The token of the cluster may have a suffix. */
  readonly givenToken: string | undefined;
  /** The IDs of {@link cluster} are placeholders: those of several members depend on a file that the plan has yet to save. */
  readonly areIdsUnknown?: boolean;
  /** The new raft log starts above every login token. */
  readonly rejectsOldTokens?: boolean;
  /** A single member gets the ID of an old cluster from a given token. */
  readonly repeatsClusterId?: boolean;
  readonly minorReason: string;
  /** The builder for this host. Other hosts may use a different builder, with the same result. */
  readonly builder: BuilderChoice;
  readonly requestedBuilder: BuildRequest['builder'];
  readonly platform: Platform;
  /** This command runs in our image, outside Kubernetes. */
  readonly isFromContainer?: boolean;
  readonly platformReason: string;
  /** Set on RKE2 and k3s. */
  readonly rancherNode?: RancherNode | undefined;
  /** On systemd, the file other than the unit that holds the etcd settings. */
  readonly settings?: string | undefined;
  /** The form in which this host sets the etcd settings. Defaults to flags. */
  readonly form?: Setting['source'] | undefined;
  /** The systemd unit without `.service`. Defaults to `etcd`. */
  readonly unit: string | undefined;
  /** The units, static pods or containers of all members on this host. */
  readonly units?: readonly string[] | undefined;
  /** Undefined if this host shows no Kubernetes API server. */
  readonly apiServer?: LocalApiServer | undefined;
  /** The static pods on this host that the plan stops, and that a second file defines. */
  readonly copiedManifests?: readonly CopiedManifest[];
  readonly targets: readonly PlanTarget[];
  readonly oldMembers?: readonly StoredMember[] | undefined;
  readonly replacement?: Replacement | undefined;
  /** The units of the omitted members that run on this host, by member. */
  readonly omittedUnits?: Readonly<Record<string, string | undefined>>;
  /** The peer URLs at which an etcd runs now. Those hosts have working listen URLs. */
  readonly livePeerUrls?: readonly string[];
  /** The members have new peer URLs, but one needs the directory or the port of the etcd that runs on this host. */
  readonly takesOverOriginal?: boolean;
  /** Set if the plan is printed on a host, and has members on other hosts. */
  readonly peers?: PeerSource | undefined;
  /** Set for the steps that follow a restore. */
  readonly host?: HostState | undefined;
  /** The configured client URLs of the old cluster. The new members often use the same URLs. */
  readonly endpoints?: readonly string[];
  /** The certificates and the user with which `etcdctl` reaches the cluster. */
  readonly login?: Omit<ConnectionSettings, 'endpoints'> | undefined;
  /** The keys that make Patroni wait. Undefined if the data could not be searched. */
  readonly waitingKeys?: readonly string[] | undefined;
  readonly owner: string | undefined;
  readonly skipHashCheck?: boolean;
  /** The user's flags for configuration, cluster, store and identity, which every command repeats. */
  readonly sourceFlags: readonly string[];
  /** The flag with which a restore on this host signs its record. */
  readonly signingFlags?: readonly string[];
  /** The flags that protect a backup, for a command on this host that leads to one. */
  readonly backupFlags?: readonly string[];
  /** The user's flags for access to etcd, such as `--cacert`. */
  readonly accessFlags: readonly string[];
  /** The configuration file that defines how to reach etcd. In the default location, it needs no flag. */
  readonly configFile?: string | undefined;
  /** Set if the plan is printed in a pod, whose configuration and files the hosts do not have. */
  readonly fromPod?: HostNeeds | undefined;
  /** Set for the `statefulset` platform. The planner is passed in because it needs the YAML package, which is slow to load. */
  readonly planPods?: ((input: PlanInput) => PlanParts) | undefined;
}

export type InputAfterRestore = PlanInput & { readonly host: HostState };

/** How the other hosts read the backup without this host's configuration. It contains no secret. */
export interface PeerSource {
  /** They replace `sourceFlags`, and name no store that is a directory. */
  readonly flags: readonly string[];
  /** The keys and CA certificates that those flags name. */
  readonly files: readonly string[];
  /** The environment variables for the keys that are not in a file. */
  readonly variables: readonly string[];
  /** This host has no key for the store. It may use a profile or an instance role. */
  readonly needsOwnLogin: boolean;
  /** The configuration file that the flags stand for, and the stores that `--from` selects in it. A host that has it uses it instead. */
  readonly config: { readonly file: string; readonly stores: readonly string[] } | undefined;
  /** The parts of the change log that are only in directories on this host. */
  readonly segments: readonly Pick<PlanStore, 'address' | 'objects'>[];
}

/** What a host needs in place of a pod's files. */
export interface HostNeeds {
  /** The names of the files in the directory for keys. */
  readonly keys: readonly string[];
  /** The paths of the stores that are volumes of the pod. */
  readonly volumes: readonly string[];
  /** The certificates that the host has of its own. */
  readonly certificates: readonly string[];
}

/** JSON contains these names, so scripts match on them. */
export type PlanStepName = HostStepName | SurvivorStepName | RunbookStepName | RancherStepName | StatefulSetStepName;
type HostStepName =
  | ('prepare-hosts' | 'fetch' | 'stop-clients' | 'stop-etcd' | 'restore' | 'configure' | 'start-etcd' | 'check')
  | ('move-copies' | 'start-clients' | 'restart-logins' | 'restart-caches' | 'elect-patroni' | 'roll-back' | 'clean-up');
type SurvivorStepName = 'safety-copy' | 'keep-program' | 'stop-others' | 'save' | 'accept';
type RunbookStepName = 'recover' | 'join';
type RancherStepName =
  | ('export' | 'reset' | 'start-first' | 'move-db' | 'start-api-servers' | 'start-others')
  | ('replace-nodes' | 'place-snapshot' | 'rancher-restore' | 'add-nodes');
type StatefulSetStepName = 'backup' | 'create-secret' | 'read-backup' | 'pause-gitops' | 'keep-claims' | 'resume-gitops';

export interface PlanStep extends Step {
  readonly name: PlanStepName;
  readonly why: string;
  /** For example, `every host with an API server` or `m2 (10.0.0.2)`. */
  readonly where: string;
  /** Undefined if the step is not specific to one member. */
  readonly member: string | undefined;
  /** The expected output. `answer` is its name in JSON. */
  readonly answer: string | undefined;
  readonly notes: readonly Note[];
  /** Consecutive steps that have this wait for each other, so their commands must run at the same time. */
  readonly parallel?: true;
}

export type EtcdutlProcedure =
  | { readonly possible: true; readonly commands: readonly Command[]; readonly notes: readonly Note[] }
  | { readonly possible: false; readonly reason: string };

/** Where a restored member is, and the settings with which it starts. */
export interface MemberSettings {
  readonly name: string;
  /** The member ID in hexadecimal. Undefined if the plan has no cluster ID. */
  readonly id: string | undefined;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** The host of the first peer URL, used for ssh. */
  readonly host: string;
  readonly here: boolean | undefined;
  readonly dataDir: string;
  readonly walDir: string | undefined;
  readonly flags: readonly string[];
  /** The same settings as `flags`, as environment variables. etcd rejects a setting that is given in both forms. */
  readonly environment: Readonly<Record<string, string>>;
}

export interface MemberPlan extends MemberSettings {
  /** The commands that copy the backup to the member's host. Empty if that host can read a store. */
  readonly fetch: readonly Command[];
  readonly restore: string;
  readonly etcdutl: EtcdutlProcedure;
}

export interface RestorePlan {
  readonly source: Omit<PlanSource, 'stores'> & {
    readonly gapMs: number | undefined;
    readonly stores: readonly Omit<PlanStore, 'objects'>[];
  };
  readonly attempt: number;
  readonly token: string;
  readonly tokenFrom: 'derived' | 'given';
  /** The plan chose the token that its commands give. */
  readonly tokenGenerated?: true;
  /** The cluster ID in hexadecimal. Undefined if it depends on a file that the plan has yet to save. */
  readonly clusterId: string | undefined;
  readonly initialCluster: string;
  readonly etcd: { readonly minor: EtcdMinor; readonly reason: string };
  readonly builder: BuilderChoice;
  readonly platform: { readonly name: Platform; readonly reason: string };
  readonly revisions: PlannedRevisionBump;
  readonly warnings: readonly string[];
  /** Empty on RKE2 and k3s. */
  readonly members: readonly MemberPlan[];
  readonly steps: readonly PlanStep[];
  /** Set only for a StatefulSet. The commands in the steps create these Jobs. */
  readonly jobs?: readonly PlannedJob[];
  readonly notInSnapshot: readonly { readonly what: string; readonly where: string }[];
}

/** The parts of a plan that differ between hosts, Rancher and pods. */
export type PlanParts = Pick<RestorePlan, 'members' | 'steps' | 'jobs'>;

export interface PlannedRevisionBump {
  readonly raised: 'yes' | 'no';
  readonly by?: string;
  readonly from?: string;
  readonly to?: string;
  readonly why: string;
}
