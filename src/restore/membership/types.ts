/** What is known about the clusters that a restore may replace. Their members can differ from those in the backup. */
import type { MemberAddresses } from '../../etcd/cluster/address-probes.ts';

export interface MemberList {
  /** In hexadecimal. Undefined if the WAL cannot be read. */
  readonly clusterId: string | undefined;
  readonly members: readonly MemberAddresses[];
  /** For a data directory: the member that has written it. */
  readonly own?: MemberAddresses | undefined;
}

export interface RunningCluster extends MemberList {
  /** A configured or detected endpoint leads to it. */
  readonly isAtEndpoint: boolean;
  /** The number of its members that responded. */
  readonly responders: number;
  /** False if only a server whose certificate was not verified has named some of these members. */
  readonly isTrusted: boolean;
}

/** The cluster that the restored data comes from. */
export interface SourceMembership {
  readonly members: readonly MemberAddresses[];
  /** The IDs of all its generations. */
  readonly relatedIds: readonly string[];
  /** Those from before the restored data. The original of a clone is among them. */
  readonly earlierIds: readonly string[];
}

export interface OldClusters {
  readonly source: SourceMembership;
  readonly running: readonly RunningCluster[];
  /** From the data directories of this host. */
  readonly onDisk: readonly MemberList[];
}

/** How the restored cluster relates to the old ones. */
export interface Replacement {
  /** The members of the clusters that it replaces. Empty if only the backup shows them. */
  readonly members: readonly MemberAddresses[];
  /** Those that get no restored data. They can keep serving the old data. */
  readonly omitted: readonly MemberAddresses[];
  /** The members of the source's cluster, if it runs at other addresses. The restored cluster is then its clone. */
  readonly original: readonly MemberAddresses[];
}
