/** Computes how much space a member can reclaim, and which quota would fit its data. */
import { freeBytes, safeLimitOf, sizesOf, wouldFill } from '../../maintenance/planner/thresholds.ts';
import type { MemberState } from '../../maintenance/planner/types.ts';
import type { QuotaFacts } from './types.ts';
import { historyBytesOf } from '../../maintenance/planner/live-data.ts';

/** MaxQuotaBytes in etcd's server/storage/quota.go, and "System limits" in its documentation. */
export const RECOMMENDED_QUOTA = 8 * 1024 ** 3;
const GIB = 1024 ** 3;

export function hasNospaceAlarm({ alarms }: QuotaFacts['state']): boolean {
  return alarms.some(({ type }) => type === 'NOSPACE');
}

export interface ReclaimableSpace {
  /** The bytes that a defragmentation frees now. */
  readonly free: number;
  /** The bytes that a compaction frees for a subsequent defragmentation. Undefined if unknown. */
  readonly history: number | undefined;
  /** Whether the member is still near its quota after both, as far as the history is known. */
  readonly full: boolean;
}

export function reclaimableOf(
  member: MemberState,
  facts: Pick<QuotaFacts, 'state' | 'contents' | 'compactor' | 'policy'>,
): ReclaimableSpace {
  const history = historyOf(member, facts);
  return {
    free: freeBytes(member),
    history,
    full: wouldFill(member.dbSizeInUse - (history ?? 0), sizesOf(member), safeLimitOf(facts.policy)),
  };
}

/** A backup lacks what was written after it, so the live keys come first. */
function historyOf(
  { dbSizeInUse }: MemberState,
  { contents, compactor, state: { live } }: Pick<QuotaFacts, 'state' | 'contents' | 'compactor'>,
): number | undefined {
  const measured = historyBytesOf(dbSizeInUse, live);
  if (measured !== undefined) return measured;
  // Kubernetes compacts every five minutes. Its history is assumed to be small, which is never shown as a measurement.
  if (compactor === 'kubernetes') return 0;
  return contents === undefined ? undefined : Math.min(contents.historyBytes, dbSizeInUse);
}

/**
 * Returns a power of two that fits twice the data, but no more than etcd recommends. If that is too small, returns 1.5
 * times the current size.
 */
export function raisedQuota(currentBytes: number, dataBytes: number, policy: QuotaFacts['policy']): number {
  const { quotaShare } = safeLimitOf(policy);
  const wanted = 2 ** Math.ceil(Math.log2(2 * Math.max(1, dataBytes, currentBytes / 2 + 1)));
  if (wanted <= RECOMMENDED_QUOTA) return wanted;
  if (currentBytes < RECOMMENDED_QUOTA && dataBytes < RECOMMENDED_QUOTA * quotaShare) return RECOMMENDED_QUOTA;
  return Math.ceil((Math.max(currentBytes, dataBytes) * 1.5) / GIB) * GIB;
}
