/** The backups that can stand in for a member's damaged database, or check its values. */
import type { BaseBackup } from './data-dir-source.ts';

export interface StoredBase {
  readonly id: string;
  readonly clusterId: string;
  readonly databaseBytes: number;
  open(): Promise<BaseBackup>;
}

/** Provides the usable backups, newest first. It is called only for damaged data, and the stores are open only during `work`. */
export type WithBases = (work: (bases: readonly StoredBase[]) => Promise<void>) => Promise<void>;

/** If the member's data continues none of the newest backups, it continues no older one. */
const MAX_BACKUPS = 3;

/** @param clusterId undefined if it was lost with the raft log. Only the records can then show which backup fits. */
export function newestOfCluster(bases: readonly StoredBase[], clusterId: string | undefined): StoredBase[] {
  return bases.filter((base) => clusterId === undefined || base.clusterId === clusterId).slice(0, MAX_BACKUPS);
}
