import type { ClusterAccess } from '../../etcd/types.ts';
import type { OtherHistory } from './account/types.ts';

/** Where the records of a history can be read. */
export type Records =
  | { readonly kind: 'database'; readonly path: string }
  | { readonly kind: 'member'; readonly access: ClusterAccess; readonly endpoint: string }
  /** A backup, with or without the change log after it. `branch` is equal for those that were checked to continue each other. */
  | { readonly kind: 'stored'; readonly branch: string; readonly salt: string; readonly fingerprints: readonly string[] }
  /** `reason` completes "because ...". */
  | { readonly kind: 'unreadable'; readonly reason: string };

/** A history that has yet to be compared. */
export interface DataCopy {
  readonly history: Omit<OtherHistory, 'evidence'>;
  readonly records: Records;
}
