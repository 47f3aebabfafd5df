/** Decides how much of a disk must stay free for etcd and the kubelet. Pure. */
import type { DiskUse, Headroom, MeasuredDisk } from '../../disk/free-space.ts';

/** Who else needs the disk. */
export interface DiskUsers {
  /** `databaseBytes` is what a defragmentation writes. */
  readonly etcd?: { readonly databaseBytes: number } | undefined;
  readonly kubelet?: Kubelet | undefined;
}

export interface Kubelet {
  /** The bytes that would be free without our stores and local files. */
  readonly freeWithoutUs: number;
  /** Which of its default thresholds applies to this disk. */
  readonly threshold: keyof typeof EVICTION_PERCENT;
}

/** etcd allocates WAL files of 64 MB, and exits if it cannot. A busy member adds many before it purges any. */
const WAL = { share: 0.1, minBytes: 128_000_000, maxBytes: 2 ** 30 };
/** Apart from the database, no headroom is a larger share of its disk. */
export const MAX_SHARE = 0.2;

/** By default, a kubelet evicts pods below these shares of free space. Highest first. RKE2 has the defaults of k3s. */
const EVICTION_PERCENT = { imagefs: 15, nodefs: 10, k3s: 5 } as const;
/** Logs and images must not cross the threshold right after we have stopped at it. */
const EVICTION_MARGIN_SHARE = 0.01;
/** Manifests and host files are written unchecked, and each writer measures the disk only once per MiB. */
export const UNCHECKED_BYTES = 4 * 2 ** 20;

/** The headroom for everything but a backup. It stays clear of the highest threshold that any kubelet has by default. */
export function headroomOf(disk: MeasuredDisk, { etcd, kubelet }: DiskUsers): Headroom | undefined {
  const threshold = kubelet && thresholdOf(disk, kubelet.freeWithoutUs, EVICTION_PERCENT.imagefs);
  return largestOf(etcd && etcdHeadroomOf(disk, etcd.databaseBytes), threshold && withMargin(threshold, disk, kubelet.freeWithoutUs));
}

/**
 * The kubelet lets images fill a disk up to its first threshold, so a backup that starts above it may cross it. So may
 * every spool: it is temporary, and other stores depend on it. {@link lastThresholdOf} limits both.
 * @param startFreeBytes the most that was free during this backup
 */
export function backupHeadroomOf(
  disk: MeasuredDisk,
  { etcd, kubelet }: DiskUsers,
  use: DiskUse,
  startFreeBytes: number,
): Headroom | undefined {
  const threshold = kubelet && thresholdOf(disk, kubelet.freeWithoutUs, EVICTION_PERCENT[kubelet.threshold]);
  const hasStartedAbove = threshold !== undefined && startFreeBytes > threshold.bytes;
  const mayCross = use === 'work' || (use === 'store' && hasStartedAbove);
  return largestOf(etcd && etcdHeadroomOf(disk, etcd.databaseBytes), mayCross ? undefined : threshold);
}

/**
 * The threshold that no backup and no spool crosses. On a k3s node of 100 GB, with backups of 1 GB:
 *
 *     free    directory store    spool for a bucket
 *     8 GB    accepts            is written
 *     6.5 GB  rejects            is written
 *     5.5 GB  rejects            is rejected, because it would cross 5 %
 *     4 GB    see below          is written, because other data has crossed 5 %
 *
 * At 4 GB, the store accepts a backup only if the disk would be below 5 % even without our files.
 * @param startFreeBytes the most that was free during this backup
 */
export function lastThresholdOf(disk: MeasuredDisk, kubelet: Kubelet, use: DiskUse, startFreeBytes: number): Headroom | undefined {
  const lastPercent = Math.min(EVICTION_PERCENT[kubelet.threshold], EVICTION_PERCENT.nodefs);
  const freeBeforeUs = use === 'work' ? startFreeBytes : Math.max(startFreeBytes, kubelet.freeWithoutUs);
  const threshold = thresholdOf(disk, freeBeforeUs, lastPercent);
  return threshold && { ...threshold, bytes: threshold.bytes + UNCHECKED_BYTES };
}

/** A directory store stops one spool earlier, so that backups to other stores go on. */
export function withSpool(headroom: Headroom | undefined, spoolBytes: number): Headroom | undefined {
  if (headroom === undefined || spoolBytes === 0) return headroom;
  return { bytes: headroom.bytes + spoolBytes, purpose: `${headroom.purpose}, and to spool backups for other stores` };
}

export function largestOf(...needs: readonly (Headroom | undefined)[]): Headroom | undefined {
  return needs.filter((need) => need !== undefined).toSorted((a, b) => b.bytes - a.bytes)[0];
}

/** The least that keeps etcd running. `limitBytes` can only lower it. */
export function runningEtcdHeadroomOf({ capacityBytes }: MeasuredDisk, limitBytes: number): Headroom {
  return { bytes: Math.min(WAL.minBytes, MAX_SHARE * capacityBytes, limitBytes), purpose: 'for the WAL of a running etcd' };
}

function etcdHeadroomOf({ capacityBytes }: MeasuredDisk, databaseBytes: number): Headroom {
  const wantedBytes = Math.max(WAL.minBytes, WAL.share * capacityBytes);
  const walBytes = Math.min(wantedBytes, WAL.maxBytes, MAX_SHARE * capacityBytes);
  return { bytes: walBytes + databaseBytes, purpose: `for etcd's WAL${databaseBytes > 0 ? ' and a defragmentation' : ''}` };
}

/** A threshold that other data has crossed on its own does not count: stopping the backups would not bring the disk back. */
function thresholdOf({ capacityBytes }: MeasuredDisk, freeWithoutUs: number, highestPercent: number): Headroom | undefined {
  const bytesAt = (percent: number): number => (capacityBytes * percent) / 100;
  const percent = Object.values(EVICTION_PERCENT).find((each) => each <= highestPercent && freeWithoutUs > bytesAt(each));
  if (percent === undefined) return undefined;
  return { bytes: bytesAt(percent), purpose: `because the kubelet may evict pods below ${percent} %` };
}

function withMargin(threshold: Headroom, { capacityBytes }: MeasuredDisk, freeWithoutUs: number): Headroom {
  const marginBytes = Math.min(EVICTION_MARGIN_SHARE * capacityBytes, (freeWithoutUs - threshold.bytes) / 2);
  return { ...threshold, bytes: threshold.bytes + marginBytes };
}
