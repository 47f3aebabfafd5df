/**
 * How large a WAL gets, and which settings shrink it. etcd keeps all WAL files since its last raft snapshot, and at
 * least `--max-wals` of them. Compaction and defragmentation remove none. Pure.
 */
import { WAL_FILE_BYTES } from '../data-dir/wal.ts';
import type { WalUsage } from '../data-dir/usage.ts';
import { settingOf, type UsedSettings } from './settings.ts';

export interface WalRetention {
  /** The raft entries between two raft snapshots. */
  readonly snapshotCount: number;
  /** Infinity if etcd purges no file. */
  readonly maxWals: number;
}

export interface WalOnDisk {
  readonly wal: WalUsage;
  readonly freeBytes: number;
  readonly capacityBytes: number;
}

const DEFAULT_MAX_WALS = 5;
/** The default since etcd 3.6, and the setting of kubeadm. */
const USUAL_SNAPSHOT_COUNT = 10_000;
const OLD_SNAPSHOT_COUNT = 100_000;
/** The advice stays above these. Fewer files would leave little log to replay if the database is damaged. */
const LOWEST: WalRetention = { snapshotCount: 10, maxWals: 2 };

/** What is unknown gets the lower default, which raises no false warning. */
export function walRetentionOf(used: UsedSettings | undefined, version = ''): WalRetention {
  const numberOf = (flag: string): number => Number.parseInt((used && settingOf(used, flag)) ?? '', 10);
  const isKnown = used?.complete === true || used?.isRecorded === true;
  const hasOldDefault = isKnown && /^3\.[45]\./.test(version);
  const maxWals = numberOf('max-wals');
  return {
    snapshotCount: numberOf('snapshot-count') || (hasOldDefault ? OLD_SNAPSHOT_COUNT : USUAL_SNAPSHOT_COUNT),
    maxWals: maxWals === 0 ? Infinity : maxWals || DEFAULT_MAX_WALS,
  };
}

/** The size just before a purge, if entries stay as large as in the newest full file. Infinity if nothing is purged. */
export function peakWalBytesOf({ entriesPerFile = Infinity }: WalUsage, { snapshotCount, maxWals }: WalRetention): number {
  const keptFiles = Math.max(maxWals, Math.ceil(snapshotCount / entriesPerFile));
  // One more file is written before the purge, and another is preallocated.
  return (keptFiles + 2) * WAL_FILE_BYTES;
}

/** @returns the flags with which the WAL would need about half of its room, or none if other files fill the disk */
export function smallerWalFlagsOf({ wal, freeBytes, capacityBytes }: WalOnDisk, current: WalRetention): string[] {
  const isLargePart = wal.bytes >= (capacityBytes - freeBytes) / 4;
  if (wal.entriesPerFile === undefined || !isLargePart) return [];
  const fittingFiles = Math.floor((wal.bytes + freeBytes) / WAL_FILE_BYTES);
  const maxWals = Math.min(DEFAULT_MAX_WALS, Math.max(LOWEST.maxWals, Math.floor(fittingFiles / 2) - 2));
  const snapshotCount = Math.max(LOWEST.snapshotCount, toOneDigit(wal.entriesPerFile));
  return [
    ...(snapshotCount < current.snapshotCount ? [`--snapshot-count=${snapshotCount}`] : []),
    ...(maxWals < current.maxWals ? [`--max-wals=${maxWals}`] : []),
  ];
}

/** Rounds down. */
function toOneDigit(value: number): number {
  const unit = 10 ** Math.floor(Math.log10(value));
  return Math.floor(value / unit) * unit;
}
