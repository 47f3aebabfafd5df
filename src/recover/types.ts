/** What a recovery decides at its question. It goes into the journal, so IDs are in hex and large numbers are strings. */
import type { Pod } from './kubeadm/manifests.ts';
import type { RebuildFacts } from './kubeadm/rebuild.ts';

export interface OldMember {
  readonly id: string;
  /** The ID, if the member has never started. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The addresses at which this host can query it. */
  readonly clientUrls: readonly string[];
  readonly learner: boolean;
  /**
   * `self`: the member of this host. `responds`: it reports its status. `listens`: only its peer port accepts
   * connections. `stopped`: its host refuses connections. `unknown`: its host does not respond. `replaced`: a member of
   * another cluster runs at its address.
   */
  readonly state: 'self' | 'responds' | 'listens' | 'stopped' | 'unknown' | 'replaced';
}

/** A cluster that the recovery supersedes. */
export interface OldCluster {
  /** Undefined if the only evidence of the cluster is a snapshot file. */
  readonly clusterId: string | undefined;
  readonly members: readonly OldMember[];
}

/** Names the same data in every run. */
export type FixedSource =
  | {
      readonly kind: 'disk';
      readonly path: string;
      readonly walDir: string | undefined;
      readonly onto: string | undefined;
      readonly revision: string | undefined;
    }
  | { readonly kind: 'backup' | 'changes'; readonly id: string; readonly revision: string | undefined; readonly time: string }
  /** `identity` is undefined for this member's own database. */
  | { readonly kind: 'file'; readonly path: string; readonly identity: string | undefined; readonly revision: string | undefined };

export interface Rebuild {
  /** The source as the operator named it. Empty if the recovery chose it. */
  readonly named: string;
  readonly source: FixedSource;
  /** The operator was told that the end of the raft log cannot be applied. */
  readonly dropsLog: boolean;
  readonly token: string;
  /** Undefined for `--no-bump`, and for data without Kubernetes keys. */
  readonly bump: string | undefined;
  /** The prefixes of `--only` and `--without`. */
  readonly only: readonly string[];
  readonly without: readonly string[];
  readonly defragmented: boolean;
  readonly acceptSuspect: boolean;
  readonly hadQuorum: boolean;
  readonly etcdVersion: string;
  /** The cluster of this host comes first. */
  readonly clusters: readonly OldCluster[];
  /** The names of the members that the operator declared off. */
  lost: readonly string[];
  /** The names of the members that have to be stopped first. */
  readonly running: readonly string[];
  readonly kubernetes: boolean;
  /** Set if the recovery also builds the kubeadm control plane of this host. */
  readonly controlPlane?: NewControlPlane | undefined;
}

export interface NewControlPlane extends RebuildFacts {
  readonly manifests: Readonly<Record<Pod, string>>;
  /** The host had no etcd manifest, so there is nothing to stop, or to start again after an undo. */
  readonly isNewHost: boolean;
}

export interface Joining {
  /** As the operator gave it. */
  readonly host: string;
  /** The client URL of the recovered member. */
  readonly endpoint: string;
}
