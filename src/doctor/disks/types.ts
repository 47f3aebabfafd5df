import type { LeftoverFiles, WalUsage } from '../../data-dir/usage.ts';
import type { WalRetention } from '../../platform/wal-retention.ts';
import type { FindingCode } from '../../telemetry/findings/findings.ts';

export interface MemberDisks {
  readonly disks: readonly MemberDisk[];
  /** What this process cannot see of the members on its host. Each is a sentence with a remedy. */
  readonly gaps: readonly string[];
  /** The findings that a disk which was not measured may still have. */
  readonly unchecked: readonly FindingCode[];
}

/** One disk of a member. A member with `--wal-dir` can have two. */
export interface MemberDisk {
  /** Undefined if no member responds. */
  readonly member: string | undefined;
  /** Undefined for the volume of another pod, which reports only its free space. */
  readonly path?: string | undefined;
  readonly freeBytes: number;
  readonly capacityBytes?: number | undefined;
  /** Undefined if the file system has no such limit. */
  readonly freeInodes?: number | undefined;
  readonly holdsWal: boolean;
  /** Undefined if the WAL is on another disk, or if this user may not read it. */
  readonly wal?: WalUsage | undefined;
  readonly leftovers?: LeftoverFiles | undefined;
  readonly retention: WalRetention;
}
