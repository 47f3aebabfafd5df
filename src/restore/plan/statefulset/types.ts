import type { Container, ObjectMeta, PodSpec } from '../../../kubernetes/objects.ts';
import type { JsonObject } from '../../../kubernetes/types.ts';
import type { PodVolumeMount, EtcdPod, EtcdStatefulSet } from '../../../platform/statefulset/read.ts';

export interface PodMember {
  readonly name: string;
  readonly pod: EtcdPod;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly dataDir: string;
  readonly walDir: string | undefined;
  /** The PVCs that hold these directories, with their mount paths in the pod. */
  readonly mounts: readonly PodVolumeMount[];
}

/** An etcd-warden container in the same namespace. The Jobs reuse its image and its access to the stores. */
export interface WardenContainer {
  /** The workload in kubectl notation, such as `deployment/etcd-warden`. */
  readonly workload: string;
  readonly container: Container;
  readonly podSpec: PodSpec;
  readonly podMetadata: ObjectMeta | null | undefined;
  readonly image: string;
  readonly config: string;
  /** Whether the container is an etcd sidecar, where commands can reach both the cluster and the stores. */
  readonly isSidecar: boolean;
}

/** What a Job or a helper pod needs to work on the volumes, and to reach the members and the stores. */
export interface JobInput {
  readonly set: EtcdStatefulSet;
  readonly members: readonly PodMember[];
  readonly warden: WardenContainer | undefined;
  readonly image: string;
  /** The owner of the etcd files, if the manifest does not specify one. */
  readonly owner: { readonly uid: number; readonly gid: number } | undefined;
  /** The name of a Secret with the store credentials. */
  readonly secret: string | undefined;
  /** Whether the planning command logged in to a store with Azure Workload Identity. */
  readonly azureIdentity?: boolean;
  /** The flags that the Jobs use instead of the flags for this host. */
  readonly flags: readonly string[];
  /** The flags needed to connect to etcd. */
  readonly access: readonly string[];
  /** Files on this host that the flags refer to. The plan puts them into a Secret. */
  readonly files: readonly { readonly key: string; readonly path: string }[];
  /** The name of that Secret. */
  readonly filesSecret?: string;
}

export interface StatefulSetInput extends JobInput {
  /** A member template with {@link ORDINAL} as its pod ordinal. Undefined if the member names are irregular. */
  readonly pattern: PodMember | undefined;
  /** The command that takes a backup from this host if no etcd-warden container can. */
  readonly backup: string;
}

/** The placeholder in the manifest that is printed once for all Jobs. The shell command replaces it. */
export const ORDINAL = 'ORDINAL';

export interface PlannedJob {
  readonly step: 'read-backup' | 'restore' | 'check' | 'clean-up';
  readonly member: string | null;
  readonly manifest: JsonObject;
}
