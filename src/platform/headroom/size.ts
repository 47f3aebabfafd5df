/** Decides how much of a disk must stay free for etcd and the kubelet. Pure. */
import type { Headroom, MeasuredDisk } from '../../store/local/headroom.ts';

/** Who else needs the disk. */
export interface DiskUsers {
  /** `databaseBytes` is what a defragmentation writes. */
  readonly etcd?: { readonly databaseBytes: number } | undefined;
  /** `freeWithoutUs` is the bytes that would be free without our stores and local files. */
  readonly kubelet?: { readonly freeWithoutUs: number } | undefined;
}

/** etcd allocates WAL files of 64 MB, and exits if it cannot. A busy member adds many before it purges any. */
const WAL = { share: 0.1, minBytes: 128_000_000, maxBytes: 2 ** 30 };
/** Apart from the database, no headroom is a larger share of its disk. */
export const MAX_SHARE = 0.2;

/** The kubelet's defaults for imagefs and nodefs, and a last step for hosts that have lowered both. */
const EVICTION_PERCENTS = [15, 10, 5];
/** Logs and images must not cross the threshold right after we have stopped at it. */
const EVICTION_MARGIN_SHARE = 0.01;

export function headroomOf(disk: MeasuredDisk, { etcd, kubelet }: DiskUsers): Headroom | undefined {
  const needs = [etcd && etcdHeadroomOf(disk, etcd.databaseBytes), kubelet && kubeletHeadroomOf(disk, kubelet.freeWithoutUs)];
  return needs.filter((need) => need !== undefined).toSorted((a, b) => b.bytes - a.bytes)[0];
}

function etcdHeadroomOf({ capacityBytes }: MeasuredDisk, databaseBytes: number): Headroom {
  const wantedBytes = Math.max(WAL.minBytes, WAL.share * capacityBytes);
  const walBytes = Math.min(wantedBytes, WAL.maxBytes, MAX_SHARE * capacityBytes);
  return { bytes: walBytes + databaseBytes, purpose: `for etcd's WAL${databaseBytes > 0 ? ' and a defragmentation' : ''}` };
}

/** A threshold that other data has crossed on its own does not count: stopping the backups would not bring the disk back. */
function kubeletHeadroomOf({ capacityBytes }: MeasuredDisk, freeWithoutUs: number): Headroom | undefined {
  const bytesAt = (percent: number): number => (capacityBytes * percent) / 100;
  const percent = EVICTION_PERCENTS.find((each) => freeWithoutUs > bytesAt(each));
  if (percent === undefined) return undefined;
  const marginBytes = Math.min(EVICTION_MARGIN_SHARE * capacityBytes, (freeWithoutUs - bytesAt(percent)) / 2);
  return { bytes: bytesAt(percent) + marginBytes, purpose: `because the kubelet may evict pods below ${percent} %` };
}
