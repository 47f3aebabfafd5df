/** The results of the phases that plan a control plane. */
import type { JsonObject } from '../../kubernetes/types.ts';
import type { OldNetwork } from './addresses.ts';
import type { ClusterData } from './cluster-data.ts';
import type { FileSet } from './file-sets.ts';
import type { ChosenKeys, EncryptionFile } from './keys.ts';

/** What the data to recover says about its Kubernetes cluster. */
export interface RecoveredCluster {
  readonly data: ClusterData;
  /** Undefined if the data is not encrypted at rest. */
  readonly encryption: EncryptionFile | undefined;
  /** kubeadm's ClusterConfiguration. */
  readonly configuration: JsonObject;
  readonly version: string;
  readonly certificatesDir: string;
}

/** What this host and the backups still have of the old control plane. */
export interface OldControlPlane extends OldNetwork {
  readonly keys: ChosenKeys;
  /** The files of one control-plane host. The set is empty if none were found. */
  readonly host: FileSet;
}

/** This host as a control-plane node. */
export interface NewNode {
  readonly name: string;
  /** The host is a node of the cluster already, so its kubelet keeps its settings. */
  readonly hasJoined: boolean;
  readonly address: string;
  /** The URL of its API server. */
  readonly server: string;
  /** The files that kubeadm has generated for it. */
  readonly generated: FileSet;
  /** From kubeadm's preflight checks. */
  readonly warnings: readonly string[];
}
