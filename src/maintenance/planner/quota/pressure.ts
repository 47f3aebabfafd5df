/**
 * Determines how many bytes a member may have in use before history has to go. etcd compares the size of the file with
 * the quota, but the file grows only when it has no free pages. Limiting the bytes in use therefore prevents NOSPACE.
 */
import { leastBytesOf, storedBytesOf } from '../live-data.ts';
import type { ClusterState, Growth, MemberState } from '../types.ts';

/** History is cut from this share of the quota on. The rest absorbs a burst that begins between two probes. */
const CUT_SHARE = 0.8;
/** With its expected growth, history may fill this share of the room that the live data leaves. */
const MAX_ROOM_SHARE = 0.93;
/** If a member is expected to reach this share of its quota, NOSPACE is imminent. */
const IMMINENT_SHARE = 0.97;
/** A cut keeps this share of the history that fits, so that the next one is not due at once. */
const KEPT_SHARE = 7 / 8;
/** Less history than this share of the quota frees too little to matter. */
const MIN_HISTORY_SHARE = 0.02;
/** The size of the live data is known to within this share. */
const LIVE_TOLERANCE = 0.05;
/** An estimate of the live data that exceeds the bytes in use by this factor is wrong. */
const IMPLAUSIBLE_FACTOR = 1.25;
/** By default, the API server has compacted a write after two intervals of five minutes. */
const KUBERNETES_HISTORY_MS = 10 * 60_000;
/** Fast growth is examined from this share of the quota on, once it has added `NOTABLE_GROWTH_SHARE`. */
const WARNING_SHARE = 0.5;
const NOTABLE_GROWTH_SHARE = 0.05;

type Sized = Pick<MemberState, 'dbSize' | 'dbSizeInUse' | 'quota'>;

export interface Usage {
  readonly inUseBytes: number;
  readonly quotaBytes: number;
}

export interface Pressure extends Usage {
  readonly member: MemberState;
  /** What no compaction frees. */
  readonly liveBytes: number;
  /** How far the file may be ahead of these bytes in use before etcd-warden can act again. */
  readonly expectedBytes: number;
  /** A cut begins at `limitBytes` in use, and aims at `targetBytes`. */
  readonly limitBytes: number;
  readonly targetBytes: number;
  readonly isImminent: boolean;
  /** The estimate of the live data could be all that stands between a cut and NOSPACE. */
  readonly doubtsEstimate: boolean;
}

/** Returns the member with the largest share of its quota in use, or undefined if no quota applies. */
export function fullestOf<Member extends Sized>(members: readonly Member[]): (Usage & { readonly member: Member }) | undefined {
  const usages = members.flatMap((member) => {
    const { bytes: quotaBytes, source } = member.quota;
    if (quotaBytes === undefined) return [];
    const hasOutgrownAssumedQuota = source === 'default' && member.dbSize > quotaBytes;
    return hasOutgrownAssumedQuota ? [] : [{ member, inUseBytes: member.dbSizeInUse, quotaBytes }];
  });
  return usages.sort((a, b) => b.inUseBytes / b.quotaBytes - a.inUseBytes / a.quotaBytes)[0];
}

export function pressureOf(members: readonly MemberState[], state: ClusterState): Pressure | undefined {
  const fullest = fullestOf(members.filter(({ reachable }) => reachable));
  if (fullest === undefined) return undefined;
  const { inUseBytes, quotaBytes } = fullest;
  const isKubernetes = state.kubernetes === true;
  const expectedBytes = expectedBytesOf(state.growth, isKubernetes ? KUBERNETES_HISTORY_MS : Infinity);
  const isImminent = inUseBytes + expectedBytes >= IMMINENT_SHARE * quotaBytes;
  // A growing number of keys confirms the estimate.
  const doubtsEstimate = isImminent && state.live?.isGrowing !== true;
  const liveBytes = Math.min(inUseBytes, Math.max(countedBytesOf(fullest, state, doubtsEstimate), floorBytesOf(fullest.member, state)));

  const roomBytes = quotaBytes - liveBytes;
  const lastSafeBytes = liveBytes + Math.max(0, MAX_ROOM_SHARE * roomBytes - expectedBytes);
  const usualBytes = Math.max(CUT_SHARE * quotaBytes, liveBytes + roomBytes / 2);
  // The API server's next compaction is minutes away, so it gets all the time that there is.
  const limitBytes = isKubernetes ? lastSafeBytes : Math.min(usualBytes, lastSafeBytes);
  const targetBytes = liveBytes + KEPT_SHARE * (limitBytes - liveBytes);
  return { ...fullest, liveBytes, expectedBytes, limitBytes, targetBytes, isImminent, doubtsEstimate };
}

/** The limit without any live data. Below it, nothing has to be counted or planned. */
function lowestLimitOf({ quotaBytes }: Usage, growth: Growth | undefined): number {
  return Math.min(CUT_SHARE * quotaBytes, MAX_ROOM_SHARE * quotaBytes - expectedBytesOf(growth));
}

export function isUnderPressure(usage: Usage, growth: Growth | undefined): boolean {
  return usage.inUseBytes >= lowestLimitOf(usage, growth);
}

export function hasGrownNotably({ inUseBytes, quotaBytes }: Usage, growth: Growth | undefined): boolean {
  return inUseBytes >= WARNING_SHARE * quotaBytes && (growth?.addedBytes ?? 0) >= NOTABLE_GROWTH_SHARE * quotaBytes;
}

/** Counting reads many keys, so it is done only if a decision or a warning depends on it. */
export function needsLiveCount({ alarms, members, growth }: ClusterState): boolean {
  if (alarms.some(({ type }) => type === 'NOSPACE')) return true;
  const fullest = fullestOf(members);
  return fullest !== undefined && (isUnderPressure(fullest, growth) || hasGrownNotably(fullest, growth));
}

export function hasHistoryWorthCutting({ inUseBytes, liveBytes, quotaBytes, doubtsEstimate }: Pressure): boolean {
  const uncertainBytes = doubtsEstimate ? 0 : LIVE_TOLERANCE * liveBytes;
  return inUseBytes - liveBytes >= Math.max(MIN_HISTORY_SHARE * quotaBytes, uncertainBytes);
}

export function isLimitedByQuota({ past: { cut }, compactRevision = 0n }: Pick<ClusterState, 'past' | 'compactRevision'>): boolean {
  return cut !== undefined && cut.revision === compactRevision;
}

/** Whether that compaction removed history that its owner wanted, which will therefore grow back into the free pages. */
export function isCutShort(state: Pick<ClusterState, 'past' | 'compactRevision'>): boolean {
  return isLimitedByQuota(state) && state.past.cut?.isEarly === true;
}

function expectedBytesOf(growth: Growth | undefined, atMostMs = Infinity): number {
  if (growth === undefined) return 0;
  const { bytesPerSecond, horizonMs, unusableBytes = 0 } = growth;
  return (bytesPerSecond * Math.min(horizonMs, atMostMs)) / 1000 + unusableBytes;
}

/** An estimate from samples can be far too high, and must not be the reason for an outage. */
function countedBytesOf({ inUseBytes }: Usage, { live }: ClusterState, isDoubted: boolean): number {
  if (live === undefined) return 0;
  const isPlausible = storedBytesOf(live) <= IMPLAUSIBLE_FACTOR * inUseBytes;
  const isTrusted = live.whole || (isPlausible && !isDoubted);
  return isTrusted ? storedBytesOf(live) : leastBytesOf(live);
}

/** Half-empty pages look like history, until a cut has removed all history and they are still there. */
function floorBytesOf({ id, dbSizeInUse }: MemberState, { past, live }: ClusterState): number {
  const floor = past.cut?.floor;
  if (floor === undefined) return 0;
  const wasDefragmentedSince = (past.defrags[id]?.atMs ?? 0) > floor.atMs;
  if (wasDefragmentedSince || dbSizeInUse < (1 - LIVE_TOLERANCE) * floor.bytes) return 0;
  const hasLostKeys = live !== undefined && live.keys < floor.keys;
  return hasLostKeys ? (floor.bytes * live.keys) / floor.keys : floor.bytes;
}
