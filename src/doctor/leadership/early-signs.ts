/** Detects member problems that will lead to leader elections, or already slow down writes. Pure. */
import { HEALTH_THRESHOLDS } from '../../telemetry/thresholds.ts';
import type { Finding } from '../types.ts';
import { maximum } from '../../util/arrays.ts';
import { type InstabilityCause, commonOf, hasSlowDisk, isStarved, linksOf, slowLinks, type MemberStats } from './cause.ts';
import { DEFAULT_RAFT_TIMINGS, type Timings, timingsFor, timingsText } from './timings.ts';
import { busyText, fsyncText, lateText, linksText, namesOf } from './messages.ts';

export interface LeadershipFinding extends Finding {
  /** The IDs of the members whose disk or CPU is at fault. */
  readonly suspects: readonly string[];
  readonly cause: InstabilityCause;
  /** Set if the remedy is to change the timings. */
  readonly timings?: Timings;
}

/** Virtual machines occasionally pause for a moment. */
const LATE_PER_MINUTE = 6;
const MIN_LATE_HEARTBEATS = 10;

/** Returns the findings in order of certainty, the most certain first. */
export function earlySigns(members: readonly MemberStats[], current: Timings | undefined): readonly LeadershipFinding[] {
  return [starved(members), slowDisk(members), lateLeader(members), slowPeers(members, current)].filter((one) => one !== undefined);
}

/** All members need the same timings, so the slowest link determines them. */
export function timingsOf(members: readonly MemberStats[]): Timings {
  return timingsFor(maximum([0, ...linksOf(members).map(({ usualSeconds }) => usualSeconds)]));
}

/** A slow metrics response alone does not indicate a problem in etcd. */
function starved(members: readonly MemberStats[]): LeadershipFinding | undefined {
  const found = members.filter((one) => isStarved(one, members) && (hasSlowDisk(one) || one.span.lateHeartbeats > 0));
  const [measured, ...others] = found.flatMap((one) => busyText(one, members) ?? []);
  if (measured === undefined) return undefined;
  const fsync = fsyncText(found);
  const evidence = [
    ...others,
    lateText(members),
    ...(fsync === undefined
      ? []
      : [`${fsync}, but the disk may be fast: when starved of CPU, etcd is late to notice that an fsync has completed`]),
  ];
  return { code: 'starved-member', subject: namesOf(found), measured, evidence, suspects: found.map(({ id }) => id), cause: 'process' };
}

function slowDisk(members: readonly MemberStats[]): LeadershipFinding | undefined {
  const slow = members.filter((one) => hasSlowDisk(one) && !isStarved(one, members));
  const measured = fsyncText(slow);
  if (slow.length === 0 || measured === undefined) return undefined;
  const rest = fsyncText(members.filter((one) => !slow.includes(one)));
  return {
    code: 'slow-disk',
    subject: namesOf(slow),
    measured,
    evidence: [...(rest === undefined ? [] : [rest]), 'do not raise the etcd timings: that would only hide the slow disk'],
    suspects: slow.map(({ id }) => id),
    cause: 'disk',
  };
}

/** Reports heartbeats that are late so often that the next election is only a matter of time. */
function lateLeader(members: readonly MemberStats[]): LeadershipFinding | undefined {
  const late = members.filter(
    ({ span }) => span.lateHeartbeats >= Math.max(MIN_LATE_HEARTBEATS, (LATE_PER_MINUTE * (members.length - 1) * span.ms) / 60_000),
  );
  if (late.length === 0) return undefined;
  const evidence = [...late.map((one) => busyText(one, members)), fsyncText(late)].filter((one) => one !== undefined);
  const suspects = late.map(({ id }) => id);
  return { code: 'late-heartbeats', subject: namesOf(late), measured: lateText(members), evidence, suspects, cause: 'process' };
}

function slowPeers(members: readonly MemberStats[], current: Timings | undefined): LeadershipFinding | undefined {
  const slow = slowLinks(members).filter(({ usualSeconds }) => usualSeconds > HEALTH_THRESHOLDS.peerSeconds);
  const wanted = timingsOf(members);
  // The members are far apart, but their timings already match the distance.
  const isTuned = current !== undefined && current.electionMs >= wanted.electionMs;
  if (slow.length === 0 || isTuned) return undefined;
  const atFault = commonOf(slow);
  return {
    code: 'slow-peers',
    subject: atFault.length < members.length ? namesOf(atFault) : undefined,
    measured: linksText(slow, members),
    evidence: [
      'if only one member is affected, its etcd may instead be paused or starved of CPU',
      `this latency needs ${timingsText(wanted)} on all members. ` +
        (current === undefined
          ? `If they already have these values, ignore this. The plan assumes etcd's defaults, ${timingsText(DEFAULT_RAFT_TIMINGS)}`
          : `They currently have ${timingsText(current)}`),
    ],
    suspects: atFault.map(({ id }) => id),
    cause: 'network',
    timings: wanted,
  };
}
