import { EXPECTED_REFUSALS } from '../telemetry/thresholds.ts';
import type { Notice, Plan, Refusal } from './planner/types.ts';

/** Returns the refusals for which the daemon raises an alert. While etcd rejects writes, that is all of them. */
export function obstaclesOf({ refusals, noSpace }: Pick<Plan, 'refusals' | 'noSpace'>): readonly Refusal[] {
  return refusals.filter(({ rule }) => noSpace || !EXPECTED_REFUSALS.has(rule));
}

export function isWarning({ code }: Pick<Notice, 'code'>): boolean {
  return code !== 'near-quota' && code !== 'compaction-takeover';
}

export function noticeText(notice: Notice): string {
  return `${isWarning(notice) ? 'warning' : 'note'}: ${notice.message}`;
}
