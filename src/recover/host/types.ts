import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { OperatedEtcd } from '../../platform/service/operator.ts';
import type { EtcdService } from '../../platform/service/types.ts';

/** The member of this host, as it was before a recovery changed anything. It goes into the journal. */
export interface LocalMember extends DataPaths {
  readonly platform: 'kubeadm' | 'systemd' | 'statefulset' | 'docker' | 'plain';
  /** Such as `etcd.service`. */
  readonly label: string;
  /** The unit without `.service`, the file name of the manifest without `.yaml`, the container, or a hash of a process's data directory. */
  readonly unit: string;
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Where this host reaches the member. */
  readonly localUrl: string;
  /** Where other hosts reach it. */
  readonly clientUrl: string;
  readonly hasData: boolean;
  /** The user of the unit, if there is no directory whose owner the new one could get. */
  readonly owner: string | undefined;
  /** The release of the binary that the unit starts, if it can be run here. */
  readonly etcdVersion?: string | undefined;
  /** Without TLS and `client-cert-auth`, a client certificate does not log a user in. */
  readonly ignoresCommonName?: boolean;
  /** From its WAL, in hex. */
  readonly identity: { readonly clusterId: string; readonly memberId: string } | undefined;
  /** The static pods of a control plane that keeps its data in this etcd. */
  readonly pods: readonly string[];
  /** The units of such a control plane, the API server first. Older journals lack them. */
  readonly units?: readonly string[];
  /** The other active units that systemd stops together with etcd, or with those units. */
  readonly dependents: readonly string[];
  /** Set in a helper pod, which has the volume of a StatefulSet's member. A rebuild there is for all pods at once. */
  readonly pod?: MemberPod | undefined;
  /** Set for a bare process and a container, whose settings only an operator can change. */
  readonly operated?: OperatedMember | undefined;
}

/** What a stopped process or container no longer shows. */
export interface OperatedMember {
  /** It has no secrets. */
  readonly launch: OperatedEtcd['launch'];
  /** The binary of a process, if root may run it. */
  readonly binary?: string | undefined;
  /** The image ID of a container. */
  readonly image?: string | undefined;
  /** The user of etcd, if its data directory does not show it. */
  readonly owner?: string | undefined;
  /** Set if it has a network namespace of its own. */
  readonly network?: OwnNetwork | undefined;
}

interface OwnNetwork {
  readonly localUrl: string;
  /** The Docker networks in which names are resolved. */
  readonly names: readonly string[];
  /** The data directories of the other members in these networks, by the hosts of their peer URLs. */
  readonly peerDataDirs: Readonly<Record<string, string>>;
}

interface MemberPod {
  readonly claim: string;
  readonly initialCluster: string;
  readonly service: EtcdService;
  /** The members whose disks were read too. That tells more than their status. */
  readonly compared: readonly string[];
}
