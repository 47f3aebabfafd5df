/** Determines whether a member is near its quota or has too much free space. */
import { maximum } from '../../util/values.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import type { AlarmState, ClusterState, MemberState, Policy, Quota } from './types.ts';
import { byId, type View } from './view.ts';

export interface Sizes {
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  /** Undefined if the member has no quota. */
  readonly quotaBytes: number | undefined;
}

type QuotaLimit = Pick<Policy, 'quotaShare'>;

/** The defaults of these options. */
export const DEFAULT_THRESHOLDS = { quotaShare: 0.8, freeShare: 0.45, minFree: 100 * 1024 * 1024 } as const;

/**
 * Returns the limit below which a member is out of danger, and NOSPACE may be disarmed. A lower `quotaShare` only makes
 * routine defragmentation begin earlier.
 */
export function safeLimitOf({ quotaShare }: QuotaLimit): QuotaLimit {
  return { quotaShare: Math.max(quotaShare, DEFAULT_THRESHOLDS.quotaShare) };
}

export function sizesOf({ dbSize, dbSizeInUse, quota }: Pick<MemberState, 'dbSize' | 'dbSizeInUse' | 'quota'>): Sizes {
  return { dbSize, dbSizeInUse, quotaBytes: quota.bytes };
}

export function freeBytes({ dbSize, dbSizeInUse }: Pick<Sizes, 'dbSize' | 'dbSizeInUse'>): number {
  return Math.max(0, dbSize - dbSizeInUse);
}

/** Returns the share of the quota that the database uses, or 0 without a quota. */
export function quotaShareOf({ dbSize, quotaBytes }: Sizes): number {
  return quotaBytes === undefined ? 0 : dbSize / Math.max(1, quotaBytes);
}

export function isNearQuota(sizes: Sizes, { quotaShare }: QuotaLimit): boolean {
  return quotaShareOf(sizes) >= quotaShare;
}

/** The share of the quota at which an alert fires. */
export const ALMOST_FULL = 0.95;

/** Whether defragmentation takes an almost full member out of danger, however few bytes it frees. */
export function isRelievedByDefrag(sizes: Sizes, policy: QuotaLimit): boolean {
  return quotaShareOf(sizes) > ALMOST_FULL && !wouldFill(sizes.dbSizeInUse, sizes, safeLimitOf(policy));
}

/** Near the quota, a gain below `minGain` is worthwhile only if it prevents NOSPACE. Elsewhere, `minFree` sets the minimum. */
export function gainsEnoughNearQuota(sizes: Sizes, policy: Pick<Policy, 'quotaShare' | 'minGain'>): boolean {
  return freeBytes(sizes) >= policy.minGain || isRelievedByDefrag(sizes, policy);
}

/**
 * Whether the next write raises NOSPACE and defragmentation prevents that. A member that was down during recovery can
 * return in this state.
 */
export function isAboutToRaiseNoSpace(sizes: Sizes, policy: QuotaLimit): boolean {
  return quotaShareOf(sizes) >= 1 && !wouldFill(sizes.dbSizeInUse, sizes, safeLimitOf(policy));
}

/** Whether this many bytes would still be near the quota. */
export function wouldFill(bytes: number, sizes: Sizes, policy: QuotaLimit): boolean {
  return isNearQuota({ ...sizes, dbSize: bytes }, policy);
}

/**
 * Whether the member is out of danger, but its data does not fit below a lowered `quotaShare`. Its last defragmentation
 * has shown that, and the next one would end the same way.
 */
export function staysAboveLoweredShare(member: MemberState, { past }: Pick<ClusterState, 'past'>, policy: QuotaLimit): boolean {
  const sizes = sizesOf(member);
  const last = past.defrags[member.id];
  if (last === undefined || isNearQuota(sizes, safeLimitOf(policy))) return false;
  return wouldFill(last.afterBytes, sizes, policy) && wouldFill(sizes.dbSizeInUse, sizes, policy);
}

export function isFragmented(sizes: Sizes, { freeShare, minFree }: Pick<Policy, 'freeShare' | 'minFree'>): boolean {
  const free = freeBytes(sizes);
  return free >= minFree && free / sizes.dbSize >= freeShare;
}

export function shareText(share: number): string {
  return `${Math.round(share * 100)} %`;
}

/**
 * Some members report their quota neither in Status nor in readable metrics, such as kubeadm members before etcd 3.6.6.
 * Their quota may be smaller than the etcd default. But NOSPACE is active, so the largest file in the cluster has
 * reached it: recovery uses that size as the quota.
 */
export function sizesInRecovery(member: MemberState, view: View): Sizes {
  const sizes = sizesOf(member);
  return isQuotaKnown(member) ? sizes : { ...sizes, quotaBytes: largestFile(view) };
}

/** Whether a file of this size would keep the member from being disarmed. */
export function isTooFullInRecovery(bytes: number, member: MemberState, view: View): boolean {
  return wouldFill(bytes, sizesInRecovery(member, view), safeLimitOf(view.policy));
}

/** Assumes at least the default quota. If the quota is smaller, etcd rejects the test write. */
export function sizesForDisarming(member: MemberState, view: View): Sizes {
  const sizes = sizesOf(member);
  return isQuotaKnown(member) ? sizes : { ...sizes, quotaBytes: Math.max(sizes.quotaBytes ?? 0, largestFile(view)) };
}

function isQuotaKnown({ quota }: MemberState): boolean {
  return quota.source !== 'default' || quota.bytes === undefined;
}

function largestFile({ members, state }: View): number {
  return maximum(members.map(({ id, dbSize }) => Math.max(dbSize, state.past.defrags[id]?.beforeBytes ?? 0)));
}

export interface Crossing {
  readonly what: 'no-space' | 'near-quota' | 'too-free';
  readonly member: string | undefined;
  readonly message: string;
}

export interface CrossedMember extends Sizes {
  readonly id: string;
  readonly name: string;
  readonly voter: boolean;
}

/** The daemon's cheap check between rounds. */
export function crossedThresholds(
  members: readonly CrossedMember[],
  alarms: readonly AlarmState[],
  policy: Pick<Policy, 'quotaShare' | 'freeShare' | 'minFree' | 'minGain'>,
): Crossing[] {
  const noSpace = alarms.some(({ type }) => type === 'NOSPACE');
  const found: Crossing[] = noSpace ? [{ what: 'no-space', member: undefined, message: 'NOSPACE is active' }] : [];
  for (const member of [...members].sort(byId)) {
    const { name, dbSize, voter } = member;
    const free = freeBytes(member);
    // etcd does not defragment learners.
    if (!voter) continue;
    if (isNearQuota(member, policy)) {
      if (!gainsEnoughNearQuota(member, policy)) continue;
      const message = `${memberText(name)} uses ${shareText(quotaShareOf(member))} of its quota, and defragmentation would free ${formatBytes(free)}`;
      found.push({ what: 'near-quota', member: name, message });
    } else if (isFragmented(member, policy)) {
      found.push({
        what: 'too-free',
        member: name,
        message: `${memberText(name)} has ${formatBytes(free)} free in its ${formatBytes(dbSize)} database`,
      });
    }
  }
  return found;
}

// Describes the limits in messages. A limit that comes from an option names it, and a guess says that it is one.

/** Returns text such as `its quota of 2.00 GiB`. */
export function quotaText(source: Quota['source'], bytes: number): string {
  if (source === 'default') return `an assumed quota of ${formatBytes(bytes)}`;
  return `its quota of ${formatBytes(bytes)}${source === 'configured' ? ' (maintenance.quota)' : ''}`;
}

/** Returns the share of the quota below which NOSPACE is disarmed. */
export function safeLimitText(policy: Pick<Policy, 'quotaShare'>): string {
  const share = shareText(safeLimitOf(policy).quotaShare);
  return policy.quotaShare > DEFAULT_THRESHOLDS.quotaShare ? `${share} (maintenance.quotaShare)` : share;
}

export function quotaShareText({ quotaShare }: Pick<Policy, 'quotaShare'>): string {
  return `maintenance.quotaShare is ${shareText(quotaShare)}`;
}

export function emergencyKeepText({ emergencyKeep: { ms, revisions } }: Pick<Policy, 'emergencyKeep'>): string {
  return `maintenance.emergencyKeep (${formatDurationShort(ms)}) and maintenance.emergencyKeepRevisions (${revisions})`;
}

/** For a member that crosses no threshold, names the options whose defaults it would cross. */
export function raisedThresholdTexts(sizes: Sizes, policy: Policy): string[] {
  const texts = isNearQuota(sizes, DEFAULT_THRESHOLDS) ? [quotaShareText(policy)] : [];
  if (!isFragmented(sizes, DEFAULT_THRESHOLDS)) return texts;
  const free = freeBytes(sizes);
  if (free / sizes.dbSize < policy.freeShare) texts.push(`maintenance.freeShare is ${shareText(policy.freeShare)}`);
  if (free < policy.minFree) texts.push(`maintenance.minFree is ${formatBytes(policy.minFree)}`);
  return texts;
}
