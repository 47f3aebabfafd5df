import type { MemberStatus } from '../../etcd/types.ts';
import { DEFAULT_QUOTA, quotaBytesOf } from '../../platform/quota-setting.ts';
import type { Quota } from '../planner/types.ts';
import type { MetricsReading } from './metrics-parser.ts';

/**
 * Returns a member's quota from the best available source.
 * @param status reports the quota since 3.6.6
 * @param metrics report it in every version; 0 until the member has applied its default
 * @param configured the fallback for members that report it in neither
 */
export function quotaOf(
  status: Pick<MemberStatus, 'dbSizeQuota'> | undefined,
  metrics: Pick<MetricsReading, 'quotaBytes'> | undefined,
  configured: number | undefined,
): Quota {
  const reported = status?.dbSizeQuota;
  if (reported !== undefined) return { bytes: bytesOf(reported), source: 'status' };
  if (metrics?.quotaBytes !== undefined) return { bytes: bytesOf(metrics.quotaBytes), source: 'metrics' };
  if (configured !== undefined) return { bytes: bytesOf(configured), source: 'configured' };
  return { bytes: DEFAULT_QUOTA, source: 'default' };
}

/** @returns undefined if the quota is off */
function bytesOf(flag: number): number | undefined {
  const bytes = quotaBytesOf(flag);
  return bytes === Infinity ? undefined : bytes;
}
