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
/**
 * Copying a record takes as long as copying this many more bytes. Measured on 3.6.16: 100 to 160. etcd also syncs the
 * copy after every 10 000 records, which takes longer on a slow disk.
 */
const RECORD_COST_BYTES = 200;
/** On a busy host, the copy can take this many times as long as predicted. An unmeasured 0.93 s has become 4.05 s. */
const PREDICTION_ERROR = { measured: 2, unmeasured: 5 };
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
  const isComparable = before !== undefined && wasInBackground(before) === wasInBackground(defrag);
  const earlier = isComparable ? ratesOf(before).map((rate) => rate / slowdownOf(defrag.bytesPerRecord, before.bytesPerRecord)) : [];
  return [...(rateIn(defrag) === undefined ? [] : [rateIn(defrag)!]), ...earlier].slice(0, MAX_STORED_RATES);
}

/**
 * Uses the member's own defragmentations, then those of other members, then the default rate. A member may block
 * although another one does not, so only the blocking ones of other members count.
 */
export function rateOf(past: MaintenanceHistory, memberId: string): MemberState['rate'] {
  const own = medianOf(ratesOf(past.defrags[memberId]));
  if (own !== undefined) return { bytesPerSecond: own, learned: true, bytesPerRecord: past.defrags[memberId]?.bytesPerRecord };
  const blocking = Object.values(past.defrags).filter((each) => !wasInBackground(each));
  const others = medianOf(blocking.flatMap((each) => medianOf(ratesOf(each)) ?? []));
  if (others === undefined) return { bytesPerSecond: DEFAULT_RATE, learned: false };
  const newest = blocking.toSorted((a, b) => b.atMs - a.atMs)[0];
  return { bytesPerSecond: others, learned: true, bytesPerRecord: newest?.bytesPerRecord };
}

function ratesOf(defrag: PastDefrag | undefined): readonly number[] {
  return defrag?.rates ?? [rateIn(defrag)].flatMap((rate) => rate ?? []);
}

/** For an even count, returns the slower middle value: a pause that is shorter than predicted is the safer error. */
function medianOf(rates: readonly number[]): number | undefined {
  const sorted = [...rates].sort((a, b) => a - b);
  return sorted[Math.floor((sorted.length - 1) / 2)];
}

type Database = Pick<MemberState, 'dbSize' | 'dbSizeInUse' | 'rate' | 'bytesPerRecord'>;

export function predictedPauseMs(member: Database): number {
  return pauseMsOf(member, 1);
}

/** Allows for the error of the prediction. The rate of the release is already that of a busy host. */
export function worstPauseMs(member: Database): number {
  return pauseMsOf(member, member.rate.learned ? PREDICTION_ERROR.measured : PREDICTION_ERROR.unmeasured);
}

function pauseMsOf({ dbSize, dbSizeInUse, rate, bytesPerRecord }: Database, errorFactor: number): number {
  // The default rate is that of large values.
  const slowdown = slowdownOf(bytesPerRecord, rate.learned ? rate.bytesPerRecord : Infinity);
  const copySeconds = (errorFactor * slowdown * dbSizeInUse) / rate.bytesPerSecond;
  const releaseSeconds = Math.max(0, dbSize - dbSizeInUse) / RELEASE_RATE;
  // A measured rate already includes the release of an ordinary share of free pages.
  const seconds = rate.learned ? Math.max(copySeconds, releaseSeconds) : copySeconds + releaseSeconds;
  return Math.ceil(FIXED_OVERHEAD_MS + seconds * 1000);
}

/** How much slower the copy is now that records are smaller. Their sizes are estimates, so they never shorten a prediction. */
function slowdownOf(bytesPerRecord: number | undefined, earlierBytesPerRecord: number | undefined): number {
  if (bytesPerRecord === undefined || earlierBytesPerRecord === undefined) return 1;
  return Math.max(1, (1 + RECORD_COST_BYTES / bytesPerRecord) / (1 + RECORD_COST_BYTES / earlierBytesPerRecord));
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
