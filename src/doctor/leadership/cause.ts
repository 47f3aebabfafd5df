/**
 * Determines why the leader changes, and which member is at fault. Pure.
 *
 * Measured on three members of etcd 3.6, whose log blamed the disk each time:
 * - A leader that was paused for 2 s counted late heartbeats in three of four cases. At most one fsync in about 60
 *   appeared slow.
 * - A leader whose fsyncs took 0.4 s sent every heartbeat late. At 1.5 s it lost leadership, and counted no late
 *   heartbeat.
 * - A leader with 1% of a CPU had slow fsyncs too, but needed more than a second to collect its metrics.
 * - A leader whose messages were delayed by 2 s lost leadership, and counted no late heartbeat.
 */
import { HEALTH_THRESHOLDS } from '../../telemetry/thresholds.ts';
import { maximum } from '../../util/values.ts';
import { type ElectionCount, isYoung } from './leader-changes.ts';
import { quantile } from './histogram.ts';
import { isSlow, mean, type Span } from './span.ts';

export interface MemberStats {
  /** The member ID in hex. */
  readonly id: string;
  readonly name: string;
  readonly span: Span;
  /** The time that the member took to collect its metrics. It is the lower of the two samples, because one slow response proves nothing. */
  readonly busyMs: number | undefined;
}

export type InstabilityCause = 'restarts' | 'disk' | 'process' | 'network' | 'unclear';

export interface Diagnosis {
  readonly cause: InstabilityCause;
  /** Several members if they share the cause. Empty if the metrics do not identify a member. */
  readonly atFault: readonly MemberStats[];
}

export interface Link {
  readonly from: MemberStats;
  readonly to: MemberStats;
  /** The mean round-trip time. It is also high if a few responses are very late because of packet loss. */
  readonly seconds: number;
  /** The round-trip time that the distance alone accounts for. */
  readonly usualSeconds: number;
}

/** The share of the late heartbeats that makes one member the only suspect. The others may have had a brief hiccup. */
const DOMINANT_SHARE = 0.75;
/** The minimum of late heartbeats per election. A member that loses leadership during a pause may count none. */
const LATE_PER_ELECTION = 0.25;
/** A healthy member collects its metrics in about 10 ms. */
const BUSY_MS = 400;
const BUSIER_THAN_OTHERS = 5;
/** A single election can have a different cause. */
const MIN_ELECTIONS = 2;

/** @param canRuleOut all members have recent metrics, so causes that the metrics do not show can be ruled out */
export function instabilityOf(members: readonly MemberStats[], elections: ElectionCount, canRuleOut: boolean): Diagnosis {
  const restarted = members.filter(({ span }) => span.restarted);
  if (restarted.length > 0) return { cause: 'restarts', atFault: restarted };
  const late = lateMembers(members, elections);
  if (late.length > 0)
    return { cause: late.every((one) => hasSlowDisk(one) && !isStarved(one, members)) ? 'disk' : 'process', atFault: late };
  const starved = members.filter((one) => isStarved(one, members));
  if (starved.length > 0) return { cause: 'process', atFault: starved };
  const slow = members.filter(hasSlowDisk);
  if (slow.length > 0) return { cause: 'disk', atFault: slow };
  const links = slowLinks(members);
  if (links.length > 0) {
    const atFault = commonOf(links);
    // A paused process responds late too. If it also sends heartbeats late, the network is not the cause.
    const isPaused = atFault.length === 1 && atFault.every(({ span }) => span.lateHeartbeats > 0);
    return { cause: isPaused ? 'process' : 'network', atFault };
  }
  // Leaders were on time and disks were fast, so only the network is left.
  const hasDisconnects = members.some(({ span }) => span.disconnects > 0);
  if (canRuleOut && (hasDisconnects || elections.count >= MIN_ELECTIONS)) return { cause: 'network', atFault: [] };
  const young = members.filter(({ span }) => isYoung(span.ageMs));
  return young.length > 0 && young.length < members.length ? { cause: 'restarts', atFault: young } : { cause: 'unclear', atFault: [] };
}

export function hasSlowDisk({ span }: MemberStats): boolean {
  return isSlow(span.fsync, HEALTH_THRESHOLDS.fsyncSeconds);
}

/**
 * Whether the member collects its metrics much more slowly than the others, because it is paused or starved of CPU. A
 * slow disk does not delay that.
 */
export function isStarved({ id, busyMs = 0 }: MemberStats, members: readonly MemberStats[]): boolean {
  const others = members.flatMap((one) => (one.id === id || one.busyMs === undefined ? [] : [one.busyMs]));
  return others.length > 0 && busyMs >= Math.max(BUSY_MS, BUSIER_THAN_OTHERS * maximum(others));
}

export function slowLinks(members: readonly MemberStats[]): Link[] {
  return linksOf(members).filter(({ seconds }) => seconds > HEALTH_THRESHOLDS.peerSeconds);
}

export function linksOf(members: readonly MemberStats[]): Link[] {
  return members.flatMap((from) =>
    Object.entries(from.span.roundTrips).flatMap(([id, histogram]) => {
      const to = members.find((one) => one.id === id);
      // etcd smooths these values, so a few samples are enough.
      const seconds = mean(histogram);
      if (to === undefined || seconds === undefined) return [];
      return [{ from, to, seconds, usualSeconds: Math.min(seconds, quantile(histogram, 0.5) ?? seconds) }];
    }),
  );
}

/** Returns the member that all slow links have in common, or both ends if there is only one link. */
export function commonOf(slow: readonly Link[]): readonly MemberStats[] {
  // Ignore links that are only slightly slow.
  const links = slow.filter(({ seconds }) => seconds >= maximum(slow.map((one) => one.seconds)) / 2);
  const ends = new Set(links.flatMap(({ from, to }) => [from, to]));
  const common = [...ends].filter((one) => links.every(({ from, to }) => from === one || to === one));
  return common.length > 0 ? common : [...ends];
}

function lateMembers(members: readonly MemberStats[], { count }: ElectionCount): readonly MemberStats[] {
  const late = members.filter(({ span }) => span.lateHeartbeats > 0);
  const total = late.reduce((sum, { span }) => sum + span.lateHeartbeats, 0);
  if (total < count * LATE_PER_ELECTION * Math.max(1, members.length - 1)) return [];
  const worst = late.filter(({ span }) => span.lateHeartbeats >= total * DOMINANT_SHARE);
  return worst.length > 0 ? worst : late;
}
