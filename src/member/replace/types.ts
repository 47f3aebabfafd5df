import type { PortState } from '../../etcd/cluster/address-probes.ts';
import type { ClusterView, Member } from '../../etcd/types.ts';
import type { DataState } from '../../data-dir/data-dir.ts';

export interface ProcessState {
  readonly peerPort: PortState;
  /** Undefined if no unit or static pod was specified. */
  readonly managed: 'running' | 'stopped' | undefined;
}

/** Records what the cluster no longer knows after the removal, so that an interrupted replacement can resume. */
export interface ReplaceRecord {
  readonly name: string;
  readonly clusterId: bigint;
  readonly oldId: bigint;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** The member was a learner, and remains a learner. */
  readonly learner: boolean;
  /** The addresses of the healthy members, for the hint of a run that reaches none. Absent in records before 1.10. */
  readonly otherEndpoints?: readonly string[];
  /** An RFC 3339 timestamp. */
  readonly since: string;
}

/** Everything that determines the next step. It is probed again before each step. */
export interface ReplaceState {
  /** A name or hex ID. */
  readonly name: string;
  readonly view: ClusterView;
  readonly record: ReplaceRecord | undefined;
  readonly peerUrls: readonly string[] | undefined;
  readonly data: DataState | undefined;
  readonly process: ProcessState;
  /** The operator confirmed that the old data on another host was moved aside. */
  readonly dataMoved: boolean;
  /** The hashes of all members were compared after the last step. */
  readonly checked: boolean;
}

export type Step =
  | { readonly kind: 'move-leader'; readonly from: Member; readonly to: Member }
  | { readonly kind: 'remove' | 'start' | 'catch-up' | 'promote' | 'check'; readonly member: Member }
  | { readonly kind: 'done'; readonly member: Member }
  /** `startedAsNewCluster`: etcd was started as a new cluster after the member had been added. */
  | { readonly kind: 'stop'; readonly startedAsNewCluster?: true }
  | { readonly kind: 'move-data' }
  | { readonly kind: 'add'; readonly peerUrls: readonly string[]; readonly as: 'learner' | 'voter' };

export type StepKind = Step['kind'];

export interface Symptom {
  readonly code:
    | 'down'
    | 'other-cluster'
    | 'not-answering'
    | 'corrupt'
    | 'disk-gone'
    | 'cluster-id-mismatch'
    | 'snapshot-db'
    | 'damaged-wal'
    | 'damaged-db'
    | 'entries-lost'
    | 'disk-full'
    | 'disk-errors'
    | 'start-failed'
    | 'removed'
    | 'drops-writes'
    | 'different-data';
  readonly message: string;
}
