/** Describes the limits in messages. A limit that comes from an option names it, and a guess says that it is one. */
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { DEFAULT_THRESHOLDS, freeBytes, isFragmented, isNearQuota, safeLimitOf, shareText, type Sizes } from './thresholds.ts';
import type { Policy, Quota } from './types.ts';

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
