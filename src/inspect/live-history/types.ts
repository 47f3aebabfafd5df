import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import type { Scratch } from '../../mvcc/scratch.ts';
import type { RevisionRange } from '../revisions.ts';
import type { InspectProgress, KeyDirectory, KeyRange } from '../types.ts';

export interface LiveHistoryRequest {
  readonly access: ClusterAccess;
  readonly view: ClusterView;
  /** The history may lack the keys outside this range. */
  readonly range: KeyRange;
  /** Set if only the last value of this key is needed. */
  readonly onlyKey: Buffer | undefined;
  /** Must encrypt its files, because it gets the plain data of the cluster. */
  readonly scratch: Scratch;
  /** The `member` and `backup.maxRate` of the cluster, for a snapshot. */
  readonly member: string;
  readonly maxRate: number;
  readonly progress: InspectProgress;
  readonly signal: AbortSignal;
}

/** A copy, so a later compaction does not affect it. The caller closes the directory. */
export interface LiveHistory {
  readonly directory: KeyDirectory;
  readonly held: RevisionRange;
  /** Why the history cannot be read. The directory then has only the present keys. */
  readonly obstacle?: string;
}
