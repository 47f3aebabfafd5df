/** What the operator has confirmed for a rebuild. It goes into the journal, so IDs are in hex and large numbers are strings. */
import type { FixedSource } from '../restore/loss/stored.ts';
import type { ConfirmedRebuild } from './decide/types.ts';
import type { Pod } from './kubeadm/manifests.ts';
import type { RebuildFacts } from './kubeadm/rebuild.ts';

export interface Rebuild extends ConfirmedRebuild {
  readonly source: FixedSource;
  /** The revision that the source reaches; an estimate for a raft log. Older journals lack it. */
  readonly revision?: string;
  /** The operator was told that the end of the raft log cannot be applied. */
  readonly dropsLog: boolean;
  /** The old cluster has data of the v2 API, which no source contains. */
  readonly losesV2?: boolean;
  readonly token: string;
  /** The prefixes of `--only` and `--without`. */
  readonly only: readonly string[];
  readonly without: readonly string[];
  /** Only in older journals: the leader keys that the operator was told to delete. */
  readonly keysToDelete?: readonly string[];
  readonly defragmented: boolean;
  /** The source fills the quota, and after the bump etcd would refuse to compact until a client has written. */
  readonly dropsBumpedHistory?: boolean;
  readonly acceptSuspect: boolean;
  readonly etcdVersion: string;
  readonly kubernetes: boolean;
  /** Set if the recovery also builds the kubeadm control plane of this host. */
  readonly controlPlane?: NewControlPlane | undefined;
}

export interface NewControlPlane extends RebuildFacts {
  readonly manifests: Readonly<Record<Pod, string>>;
  /** The host had no etcd manifest, so there is nothing to stop, or to start again after an undo. */
  readonly isNewHost: boolean;
  /** The pods that such a host still has, or whose processes have not exited yet. */
  readonly leftovers?: readonly string[];
}
