/** Predicts how long a defragmentation blocks a member, from the pauses of earlier ones. */
import type { MemberState, MaintenanceHistory, PastDefrag } from './types.ts';

/**
 * The rate in bytes per second that is assumed before the first measurement. Users report 200 to 270 MB/s for 3.8 to 8
 * GB on good disks (gardener/etcd-backup-restore #1061).
 */
const DEFAULT_RATE = 200e6;
/**
 * At any size, etcd creates, syncs, renames and maps a file. Measured on 3.4.23 and 3.6.16, in
 * memory and on ext4: 3 to 8 ms for an empty database, and 12 to 20 ms for 1 MiB, of which the copy
 * takes 5.
 */
const FIXED_OVERHEAD_MS = 12;
/** The member also unmaps and deletes its old file. On a busy host, that took 2.2 s for 2 GiB of free pages. */
const RELEASE_RATE = 1e9;
/** A smaller copy measures the opening and syncing of a file, not the speed of copying. */
export const MIN_MEASURABLE_BYTES = 8 * 1024 * 1024;

/** The median of this many rates is used. Other load on the host can change a single rate by half. */
const MAX_STORED_RATES = 5;

/** Whether the member served requests for most of the defragmentation. */
export function wasInBackground({ tookMs, pausedMs = tookMs }: Pick<PastDefrag, 'tookMs' | 'pausedMs'>): boolean {
  return pausedMs < tookMs / 2;
}

/**
 * Returns the rates to store with this defragmentation, including those of earlier ones. An upgrade or a feature gate
 * can change whether a member blocks, and earlier rates then predict nothing.
 */
export function ratesToStore(defrag: PastDefrag, before: PastDefrag | undefined): readonly number[] {
  const earlier = before !== undefined && wasInBackground(before) === wasInBackground(defrag) ? ratesOf(before) : [];
  return [...(rateIn(defrag) === undefined ? [] : [rateIn(defrag)!]), ...earlier].slice(0, MAX_STORED_RATES);
}

/**
 * Uses the member's own defragmentations, then those of other members, then the default rate. A member may block
 * although another one does not, so only the blocking ones of other members count.
 */
export function rateOf(past: MaintenanceHistory, memberId: string): { bytesPerSecond: number; learned: boolean } {
  const own = medianOf(ratesOf(past.defrags[memberId]));
  if (own !== undefined) return { bytesPerSecond: own, learned: true };
  const blocking = Object.values(past.defrags).filter((each) => !wasInBackground(each));
  const others = medianOf(blocking.flatMap((each) => medianOf(ratesOf(each)) ?? []));
  return others === undefined ? { bytesPerSecond: DEFAULT_RATE, learned: false } : { bytesPerSecond: others, learned: true };
}

function ratesOf(defrag: PastDefrag | undefined): readonly number[] {
  return defrag?.rates ?? [rateIn(defrag)].flatMap((rate) => rate ?? []);
}

/** For an even count, returns the slower middle value: a pause that is shorter than predicted is the safer error. */
function medianOf(rates: readonly number[]): number | undefined {
  const sorted = [...rates].sort((a, b) => a - b);
  return sorted[Math.floor((sorted.length - 1) / 2)];
}

export function predictedPauseMs({ dbSize, dbSizeInUse, rate }: Pick<MemberState, 'dbSize' | 'dbSizeInUse' | 'rate'>): number {
  const copySeconds = dbSizeInUse / rate.bytesPerSecond;
  const releaseSeconds = Math.max(0, dbSize - dbSizeInUse) / RELEASE_RATE;
  // A measured rate already includes the release of an ordinary share of free pages.
  const seconds = rate.learned ? Math.max(copySeconds, releaseSeconds) : copySeconds + releaseSeconds;
  return Math.ceil(FIXED_OVERHEAD_MS + seconds * 1000);
}

function rateIn(defrag: PastDefrag | undefined): number | undefined {
  if (defrag === undefined) return undefined;
  const { beforeBytes, inUseBytes, tookMs, pausedMs = tookMs } = defrag;
  // The pause of a nearly empty file says nothing about the speed of copying.
  const wasMostlyRelease = (beforeBytes - inUseBytes) / RELEASE_RATE > (2 * inUseBytes) / DEFAULT_RATE;
  if (wasMostlyRelease) return undefined;
  if (inUseBytes < MIN_MEASURABLE_BYTES || !(pausedMs > FIXED_OVERHEAD_MS)) return undefined;
  return (inUseBytes / (pausedMs - FIXED_OVERHEAD_MS)) * 1000;
}
