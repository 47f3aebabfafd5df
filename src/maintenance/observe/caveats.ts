/** Says what an observation could not measure. A caveat changes no outcome, and causes no notification. */
import { metricsUrlFailureText } from '../../etcd/client/member-metrics.ts';
import { DEFAULT_QUOTA } from '../../platform/quota-setting.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes } from '../../util/units.ts';
import type { MemberState } from '../planner/types.ts';
import { namesOf } from '../planner/view.ts';

export interface Caveats {
  /** Undefined if every member that responds reports its quota, or `maintenance.quota` is set. */
  readonly assumedQuota: string | undefined;
  /** Why `maintenance.metricsUrl` does not work. Empty if it works, or is not set. */
  readonly metricsUrl: readonly string[];
}

export function caveatsOf(members: readonly MemberState[], metricsUrl: string | undefined): Caveats {
  const responding = members.filter(({ reachable }) => reachable);
  return {
    assumedQuota: assumedQuotaText(responding),
    metricsUrl: metricsUrl === undefined ? [] : metricsUrlFailures(responding, metricsUrl),
  };
}

export function caveatTexts(caveats: Caveats | undefined): string[] {
  if (caveats === undefined) return [];
  const { assumedQuota, metricsUrl } = caveats;
  return assumedQuota === undefined ? [...metricsUrl] : [assumedQuota, ...metricsUrl];
}

function assumedQuotaText(members: readonly MemberState[]): string | undefined {
  const assumed = members.filter(({ quota }) => quota.source === 'default');
  if (assumed.length === 0) return undefined;
  const assumption = `the quota of ${whose(assumed)} is assumed to be etcd's default of ${formatBytes(DEFAULT_QUOTA)}, because etcd does not report it`;
  return `${assumption}: set maintenance.quota (--quota) to the value of --quota-backend-bytes`;
}

/** Members with the same error share a sentence. */
function metricsUrlFailures(members: readonly MemberState[], template: string): string[] {
  const byError = Map.groupBy(members, ({ gaugesError }) => gaugesError);
  return [...byError].flatMap(([error, failed]) => (error === undefined ? [] : metricsUrlFailureText(template, whose(failed), error)));
}

function whose(members: readonly MemberState[]): string {
  return members.length === 1 ? memberText(members[0]!.name) : namesOf(members);
}
