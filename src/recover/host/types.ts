import type { DataPaths } from '../../data-dir/data-dir.ts';
import type { EtcdService } from '../../platform/service/types.ts';

/** The member of this host, as it was before a recovery changed anything. It goes into the journal. */
export interface LocalMember extends DataPaths {
  readonly platform: 'kubeadm' | 'systemd' | 'statefulset';
  /** Such as `etcd.service`. */
  readonly label: string;
  /** The unit without `.service`, or the file name of the manifest without `.yaml`. */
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
}

interface MemberPod {
  readonly claim: string;
  readonly initialCluster: string;
  readonly service: EtcdService;
  /** The members whose disks were read too. That tells more than their status. */
  readonly compared: readonly string[];
}
