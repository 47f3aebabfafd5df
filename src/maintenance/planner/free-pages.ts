/**
 * With one or two voters, decides whether a file near its quota may keep its free pages. A defragmentation would pause
 * the whole cluster, and etcd writes to free pages before it grows the file.
 */
import { storedBytesOf } from './live-data.ts';
import { MAX_UNUSABLE_SHARE } from './quota/growth.ts';
import { isCutShort } from './quota/pressure.ts';
import { ALMOST_FULL, freeBytes, isAboutToRaiseNoSpace, isNearQuota, quotaShareOf, sizesOf, type Sizes } from './thresholds.ts';
import type { ClusterState, MemberState, Policy } from './types.ts';
import { happenedWithin } from './view.ts';

/** From this share of the quota on, a file keeps no free pages. The EtcdQuotaNear alert has the same limit. */
export const MAX_KEPT_FILE_SHARE = 0.99;
/** The default of --max-request-bytes. etcd adds a request to the size of the file, even if free pages could take it. */
const MAX_REQUEST_BYTES = 1.5 * 1024 * 1024;
/** The time for the daemon's next probe, the start of a job, and a cut before the defragmentation. */
const REACTION_SECONDS = 60;
/** If a cut should stop the growth, the defragmentation waits for it until this is all the time that is left. */
const LAST_RESORT_SECONDS = 10;
/** A deep cut leaves little history. Its writer gets this long to show that it continues. */
const RECENT_CUT_MS = 10 * 60_000;
/** Between two periodic compactions, as by the API server or etcd, the history doubles. This leaves a margin. */
const MIN_HISTORY_PER_FREE_BYTE = 0.5;

type Limits = Pick<Policy, 'quotaShare' | 'minGain' | 'allowSingleMember' | 'compaction'>;

export function pausesWholeCluster(members: readonly { readonly voter: boolean }[]): boolean {
  return members.filter(({ voter }) => voter).length <= 2;
}

/** Whether maintenance leaves the free pages to new history. The bytes in use then show how full the member is, not the file. */
export function keepsFreePages(member: MemberState, state: ClusterState, policy: Limits): boolean {
  return mayKeepFreePages(member, state, policy) && hasRoomToGrow(member, state, policy) && willHistoryRefill(member, state);
}

/** Counting reads many keys, so it is done only if a defragmentation or a finding depends on the size of the history. */
export function needsHistorySize(state: ClusterState, policy: Limits): boolean {
  const isDue = (member: MemberState): boolean => freeBytes(member) >= policy.minGain || quotaShareOf(sizesOf(member)) > ALMOST_FULL;
  return state.members.some((member) => mayKeepFreePages(member, state, policy) && isDue(member));
}

function mayKeepFreePages(member: MemberState, { members }: ClusterState, policy: Limits): boolean {
  const avoidsPauses = pausesWholeCluster(members) && !policy.allowSingleMember;
  const limitsBytesInUse = policy.compaction !== 'off';
  return avoidsPauses && limitsBytesInUse && member.voter && isNearQuota(sizesOf(member), policy);
}

function hasRoomToGrow(member: MemberState, state: ClusterState, policy: Limits): boolean {
  const sizes = sizesOf(member);
  const share = quotaShareOf(sizes);
  if (share >= MAX_KEPT_FILE_SHARE || cannotWait(member, state, policy)) return false;
  const { growth } = state;
  if (share <= ALMOST_FULL || growth?.sinceLastRunMs === undefined) return true;
  // Nothing watches the file between the runs of a timer, so the writes must fit even if no free page takes them.
  return roomOf(sizes) > (growth.bytesPerSecond * growth.horizonMs) / 1000;
}

function willHistoryRefill(member: MemberState, state: ClusterState): boolean {
  const { live, past, revision, compactRevision = 0n, nowMs } = state;
  if (live === undefined) return isCutShort(state);
  if (isCutShort(state) && happenedWithin(past.cut?.atMs ?? 0, RECENT_CUT_MS, nowMs)) return true;
  // Half-empty pages look like history, but without revisions there is none.
  const historyBytes = Math.min(member.dbSizeInUse - storedBytesOf(live), Number(revision - compactRevision) * MAX_REQUEST_BYTES);
  return historyBytes >= MIN_HISTORY_PER_FREE_BYTE * freeBytes(member);
}

/** Whether only an immediate defragmentation prevents NOSPACE, whose recovery would pause the member too. */
export function cannotWait(member: MemberState, state: ClusterState, policy: Pick<Policy, 'quotaShare'>): boolean {
  if (isAboutToRaiseNoSpace(sizesOf(member), policy)) return true;
  return pausesWholeCluster(state.members) && isOutOfRoom(member, state.fileBytesPerSecond ?? 0, policy);
}

/** Whether one large write or the growth of the file is about to reach the quota, although much of the file is free. */
export function isOutOfRoom(
  member: Pick<MemberState, 'dbSize' | 'dbSizeInUse' | 'quota'>,
  fileBytesPerSecond: number,
  policy: Pick<Policy, 'quotaShare'>,
): boolean {
  const sizes = sizesOf(member);
  const roomBytes = roomOf(sizes);
  const hasOutgrownAssumedQuota = member.quota.source === 'default' && roomBytes < 0;
  if (sizes.quotaBytes === undefined || hasOutgrownAssumedQuota || !isNearQuota(sizes, policy)) return false;
  const marginBytes = (1 - ALMOST_FULL) * sizes.quotaBytes;
  const largeWriteBytes = Math.min(MAX_REQUEST_BYTES, marginBytes);
  const gainsRoom = freeBytes(sizes) >= Math.max(roomBytes, marginBytes);
  const isLeftToCuts = freeBytes(sizes) <= MAX_UNUSABLE_SHARE * sizes.quotaBytes;
  const seconds = isLeftToCuts ? LAST_RESORT_SECONDS : REACTION_SECONDS;
  return gainsRoom && roomBytes < largeWriteBytes + fileBytesPerSecond * seconds;
}

function roomOf({ dbSize, quotaBytes = Infinity }: Sizes): number {
  return quotaBytes - dbSize;
}
