/**
 * A candidate from which lost data could be recovered. All fields are JSON-serializable: IDs are hexadecimal, and
 * 64-bit numbers are strings.
 */
export interface DataSource {
  /**
   * `member`: a running member. `disk`: the data directory of a stopped member. `backup`: the newest usable backup.
   * `changes`: that backup plus the change log after it.
   */
  readonly kind: 'member' | 'disk' | 'backup' | 'changes';
  /** The member name, or the backup ID. */
  readonly name: string;
  /** The location: the endpoint, the data directory, or the stores. `place` is its name in JSON and in `--survivor`. */
  readonly place: string;
  /** The host of a disk. Undefined for this host, or if the host is irrelevant. */
  readonly host?: string | undefined;
  /** Undefined if the cluster ID cannot be determined. */
  readonly clusterId: string | undefined;
  /** The term and index at the end of the raft log. A backup has no term of its own. */
  readonly term?: string | undefined;
  readonly index?: string | undefined;
  /** A disk can hold later revisions, because its log is applied only during the restore. */
  readonly revision: string | undefined;
  /** The number of log entries that are not yet applied to the database. */
  readonly waiting?: number | undefined;
  /** How many of those entries the member did not know to be committed. */
  readonly uncommitted?: number | undefined;
  /** For stored data: the index of the last raft entry that the backup contains. */
  readonly backupIndex?: string | undefined;
  /** When the cluster had this data, if known. */
  readonly time: string | undefined;
  /** The member ID in hexadecimal. */
  readonly memberId?: string | undefined;
  /** The database size and the etcd version that a running member reports. */
  readonly reported?: { readonly bytes: number; readonly version: string } | undefined;
  /** Where the member's data is on this host. The member may still be running. */
  readonly disk?: DiskLocation | undefined;
  /** Warnings about the source. `doubts` is their name in JSON. */
  readonly doubts: readonly string[];
  /** Set if the database of a disk is damaged, and the other facts describe its reconstruction. */
  readonly reconstructed?: true | undefined;
  /** Set if the source must not be used without an operator's decision. The last element of `doubts` gives the reason. */
  readonly unfit?: true | undefined;
  /** Set if the source is unfit only because it belongs to a different cluster. */
  readonly foreign?: true | undefined;
}

export interface DiskLocation {
  readonly dataDir: string;
  /** The `--wal-dir` directory, if etcd used one. */
  readonly walDir: string | undefined;
}

export interface RankedSources {
  /** The best source comes first, and unusable sources come last. */
  readonly sources: readonly DataSource[];
  readonly best: DataSource | undefined;
  /** One sentence that explains the choice. */
  readonly why: string;
  /** Disks of different clusters that are newer than the best source. Only an operator can determine whether the cluster was rebuilt. */
  readonly open: readonly DataSource[];
  /** For pods: the members that are not in `sources`, because the stores have all of their data. */
  readonly savedMembers?: readonly DataSource[];
  /** Why running members may have been missed. They could have newer data, or even a quorum. */
  readonly unknown?: string;
}
