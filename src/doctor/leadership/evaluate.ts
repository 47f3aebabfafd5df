/** Evaluates leadership stability from two metrics samples of each member, and explains the result. Pure. */
import type { FindingCode } from '../../telemetry/findings/findings.ts';
import { LEADERSHIP_FINDINGS } from '../../telemetry/findings/members.ts';
import { HEALTH_THRESHOLDS } from '../../telemetry/thresholds.ts';
import { maximum, minimum } from '../../util/values.ts';
import { listText, plural, times } from '../../util/words.ts';
import { formatDurationShort, MINUTE_MS } from '../../util/units.ts';
import type { MetricsSample } from '../metrics-sample.ts';
import type { Finding } from '../types.ts';
import {
  commonOf,
  type Diagnosis,
  hasSlowDisk,
  type InstabilityCause,
  instabilityOf,
  isStarved,
  type Link,
  linksOf,
  type MemberStats,
  slowLinks,
} from './cause.ts';
import { above } from './histogram.ts';
import { churnOf, type ElectionCount, electionsIn } from './leader-changes.ts';
import { spanBetween, spanSinceStart } from './span.ts';
import { DEFAULT_RAFT_TIMINGS, type Timings, timingsFor, timingsText } from './timings.ts';

export interface SamplePair {
  /** The member ID in hex. */
  readonly id: string;
  readonly name: string;
  readonly before: MetricsSample;
  readonly after: MetricsSample;
}

export interface LeadershipEvaluation {
  readonly recent: ElectionCount;
  readonly sinceStart: ElectionCount;
  readonly network: string | undefined;
  readonly findings: readonly LeadershipFinding[];
}

interface Context {
  readonly by: 'operator' | 'schedule';
  /** The names of members without metrics. */
  readonly missing: readonly string[];
  readonly current: Timings | undefined;
}

/** A leader that stops is replaced within two election timeouts, often before it is back. */
const STARTING_MS = 3_000;
/** With fewer fsyncs between the two samples, all fsyncs since the member started are used. */
const MIN_FSYNCS = 50;

export function evaluateLeadership(pairs: readonly SamplePair[], context: Context): LeadershipEvaluation {
  const lately = pairs.map((one) => memberStatsOf(one, spanBetween(one.before, one.after)));
  const sinceStart = pairs.map((one) => memberStatsOf(one, spanSinceStart(one.after)));
  // Fall back to the values since the start where there are no recent ones.
  const latest = lately.map((one, index) => withSinceStartFallback(one, sinceStart[index] ?? one));
  const elections = { recent: electionsIn(lately.map(({ span }) => span)), sinceStart: electionsIn(sinceStart.map(({ span }) => span)) };
  const started = sinceStart.filter(({ span }) => span.ageMs !== undefined && span.ageMs < elections.recent.ms + STARTING_MS).length;
  const signs = earlySigns(latest, context.current);
  const hasSlowDisk = signs.some(({ code }) => code === 'slow-disk');
  const churn = churnOf(elections.recent, elections.sinceStart, started, hasSlowDisk);

  const findings: LeadershipFinding[] = [];
  if (churn === 'now') findings.push(ongoingChangesFinding(latest, sinceStart, elections.recent, context));
  // The daemon counts each election itself, so a scheduled run does not report old ones again.
  else if (churn === 'before' && context.by === 'operator') findings.push(pastChangesFinding(sinceStart, elections.sinceStart, context));
  for (const one of signs) if (!findings.some((other) => isSame(one, other))) findings.push(one);
  return { ...elections, network: networkText(latest), findings };
}

function ongoingChangesFinding(
  latest: readonly MemberStats[],
  sinceStart: readonly MemberStats[],
  lately: ElectionCount,
  context: Context,
): LeadershipFinding {
  const recent = instabilityOf(latest, lately, context.missing.length === 0);
  const [members, diagnosis] = recent.cause === 'unclear' ? [sinceStart, instabilityOf(sinceStart, lately, false)] : [latest, recent];
  return electionFinding('leader-changes', { elections: lately, failedWrites: failedWrites(latest), members, diagnosis }, context);
}

function pastChangesFinding(members: readonly MemberStats[], elections: ElectionCount, context: Context): LeadershipFinding {
  const diagnosis = instabilityOf(members, elections, false);
  return electionFinding('leader-changed', { elections, failedWrites: failedWrites(members), members, diagnosis }, context);
}

function electionFinding(
  code: 'leader-changes' | 'leader-changed',
  observed: Omit<Incident, 'wanted' | 'current' | 'missing'>,
  { current, missing }: Context,
): LeadershipFinding {
  const { members, diagnosis } = observed;
  const { cause, atFault } = diagnosis;
  // A paused process responds late, which must not be attributed to the network.
  const wanted = timingsOf(cause === 'process' ? members.filter((one) => !atFault.includes(one)) : members);
  const incident = { ...observed, current, missing, wanted };
  const timings = needsTimings(incident) ? { timings: wanted } : {};
  return { ...explain(code, incident), suspects: atFault.map(({ id }) => id), cause, ...timings };
}

/** Each problem is reported in only one finding. */
function isSame(one: LeadershipFinding, other: LeadershipFinding): boolean {
  return one.cause === other.cause || one.suspects.some((id) => other.suspects.includes(id));
}

function failedWrites(members: readonly MemberStats[]): number {
  return members.reduce((sum, { span }) => sum + span.failedWrites, 0);
}

function memberStatsOf({ id, name, before, after }: SamplePair, span: MemberStats['span']): MemberStats {
  const busy = [before.busyMs, after.busyMs].filter((one) => one !== undefined);
  return { id, name, span, busyMs: busy.length === 0 ? undefined : minimum(busy) };
}

function withSinceStartFallback(one: MemberStats, sinceStart: MemberStats): MemberStats {
  const { span } = one;
  const roundTrips = Object.entries(span.roundTrips).map(([id, trips]) => [id, trips.count > 0 ? trips : sinceStart.span.roundTrips[id]]);
  const fsync = span.fsync.count >= MIN_FSYNCS || hasSlowDisk(one) ? span.fsync : sinceStart.span.fsync;
  return { ...one, span: { ...span, fsync, roundTrips: Object.fromEntries(roundTrips) } };
}

// Detects member problems that will lead to leader elections, or already slow down writes.

interface LeadershipFinding extends Finding {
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
function earlySigns(members: readonly MemberStats[], current: Timings | undefined): readonly LeadershipFinding[] {
  return [starved(members), slowDisk(members), lateLeader(members), slowPeers(members, current)].filter((one) => one !== undefined);
}

/** All members need the same timings, so the slowest link determines them. */
function timingsOf(members: readonly MemberStats[]): Timings {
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

// Explains leader changes: their cost, the suspect, the evidence, and the causes that are ruled out.

interface Incident {
  readonly elections: ElectionCount;
  readonly failedWrites: number;
  readonly diagnosis: Diagnosis;
  readonly members: readonly MemberStats[];
  /** The names of members without metrics. */
  readonly missing: readonly string[];
  readonly current: Timings | undefined;
  readonly wanted: Timings;
}

/** Members wait between one and two election timeouts, and then elect a leader almost immediately. */
const TIMEOUTS_PER_ELECTION = 1.5;

export function explain(code: 'leader-changes' | 'leader-changed', incident: Incident): Finding {
  const { diagnosis } = incident;
  const known = diagnosis.atFault.length > 0 && diagnosis.atFault.length < incident.members.length;
  return {
    code,
    subject: known ? namesOf(diagnosis.atFault) : undefined,
    measured: costText(incident),
    evidence: [suspectText(incident), ...EVIDENCE[diagnosis.cause](incident), timingsAdvice(incident)].filter((one) => one !== undefined),
    remedy: REMEDIES[diagnosis.cause](incident),
  };
}

/** The timings are wrong only if the network between the members needs more time than they allow. */
function needsTimings({ diagnosis, wanted, current = DEFAULT_RAFT_TIMINGS }: Pick<Incident, 'diagnosis' | 'wanted' | 'current'>): boolean {
  return diagnosis.cause === 'network' && wanted.electionMs > current.electionMs;
}

function costText({ elections: { count, ms }, failedWrites: failed, current = DEFAULT_RAFT_TIMINGS }: Incident): string {
  const stopped = Math.min(ms, count * current.electionMs * TIMEOUTS_PER_ELECTION);
  const writes = failed === 0 ? '' : `, and ${failed} ${plural(failed, 'write')} failed`;
  return `the leader changed ${times(count)} in ${formatDurationShort(ms)}: about ${formatDurationShort(stopped)} without writes${writes}`;
}

const CAUSE_TEXTS: Readonly<Record<InstabilityCause, string>> = {
  restarts: 'etcd was restarted',
  disk: 'the disk is too slow',
  process: 'etcd stalls repeatedly, because it is paused or starved of CPU',
  network: 'the network is slow or loses packets',
  unclear: '',
};

function suspectText({ diagnosis: { cause, atFault }, members }: Incident): string {
  if (cause === 'unclear') return 'the metrics do not show the cause';
  if (atFault.length === 1) return `the suspect is ${namesOf(atFault)}: ${CAUSE_TEXTS[cause]}`;
  if (cause === 'network')
    return atFault.length === 0 || atFault.length === members.length
      ? 'the suspect is not a single member, but the shared network: it is slow or loses packets'
      : `the suspect is the network between ${namesOf(atFault)}`;
  return `the suspect is not a single member, but something that ${namesOf(atFault)} share: on each of them, ${CAUSE_TEXTS[cause]}`;
}

const EVIDENCE: Readonly<Record<InstabilityCause, (incident: Incident) => readonly (string | undefined)[]>> = {
  restarts: ({ diagnosis: { atFault } }) =>
    atFault.map(({ name, span }) => `${name} was started ${formatDurationShort(span.ageMs ?? 0)} ago`),
  disk: ({ members, diagnosis: { atFault } }) => [
    fsyncText(atFault),
    fsyncText(members.filter((one) => !atFault.includes(one))),
    lateText(members),
    ruledOut('the network', networkText(members)),
  ],
  process: ({ members, diagnosis: { atFault } }) => [
    lateText(members),
    ...atFault.filter((one) => isStarved(one, members)).map((one) => busyText(one, members)),
    // A process that is starved of CPU is late to notice that an fsync has completed.
    atFault.some(hasSlowDisk) ? undefined : ruledOut("the disk, which etcd's log blames", fsyncText(atFault)),
    atFault.some(({ span }) => span.lateHeartbeats > 0) ? 'not the network: a heartbeat counts as late before it is sent' : undefined,
  ],
  network: ({ members }) => {
    const slow = slowLinks(members);
    return [
      slow.length > 0 ? linksText(slow, members) : undefined,
      ruledOut('a disk', fsyncText(members)),
      `not the CPU: ${members.some(({ span }) => span.lateHeartbeats > 0) ? 'few' : 'no'} heartbeats were sent late`,
    ];
  },
  unclear: ({ members, missing }) => [
    missing.length > 0 ? `${missing.join(', ')} returned no metrics, and may be the cause` : undefined,
    lateText(members),
    fsyncText(members),
    networkText(members),
  ],
};

function ruledOut(what: string, why: string | undefined): string | undefined {
  return why && `not ${what}: ${why}`;
}

function timingsAdvice(incident: Incident): string | undefined {
  const { diagnosis, wanted, current } = incident;
  const assumed =
    current === undefined ? `, if they have etcd's defaults (${timingsText(DEFAULT_RAFT_TIMINGS)})` : ` from ${timingsText(current)}`;
  if (needsTimings(incident)) return `the usual round trips need ${timingsText(wanted)}: raise them on all members${assumed}`;
  switch (diagnosis.cause) {
    case 'disk':
      return `do not raise the timings: that would only hide the slow disk. The network needs no more than ${timingsText(wanted)}`;
    case 'process':
      return `do not raise the timings: that would only hide the pauses. The network needs no more than ${timingsText(wanted)}`;
    case 'network':
      return `the timings are not the cause: the round trips need no more than ${timingsText(wanted)}`;
    default:
      return undefined;
  }
}

const REMEDIES: Readonly<Record<InstabilityCause, (incident: Incident) => string>> = {
  restarts: ({ diagnosis: { atFault } }) => `Check the etcd log on ${namesOf(atFault)} to find out why etcd exited.`,
  disk: ({ diagnosis: { atFault } }) =>
    `Find out what else writes to the disk of ${namesOf(atFault)}. Move that workload to a different disk, or etcd to a faster one.`,
  process: ({ diagnosis: { atFault } }) =>
    atFault.length === 1
      ? `Find out what starves etcd of CPU on ${namesOf(atFault)}: a CPU limit, a busy host, swapping, or a hypervisor that suspends the VM.`
      : `Check what the hosts of ${namesOf(atFault)} share: a hypervisor, storage, a CPU limit or a job that runs on all of them.`,
  network: (incident) =>
    needsTimings(incident)
      ? 'If the distance between the members is the cause, raise the timings in the order below. Otherwise fix the network first.'
      : 'Find out where packets between the members are lost or delayed.',
  unclear: () => 'Rerun this check while the leader is changing, or pass the etcd log to `etcd-warden doctor --log FILE`.',
};

// Formats member measurements as sentences.

function namesOf(members: readonly Pick<MemberStats, 'name'>[]): string {
  return listText(members.map(({ name }) => name));
}

/** Reports counts instead of a percentile, because with few fsyncs a single long one determines the percentile. */
function fsyncText(members: readonly MemberStats[]): string | undefined {
  const count = members.reduce((sum, { span }) => sum + span.fsync.count, 0);
  const slow = members.reduce((sum, { span }) => sum + above(span.fsync, HEALTH_THRESHOLDS.fsyncSeconds), 0);
  if (count === 0) return undefined;
  return `${slow === 0 ? 'none' : slow} of ${count} WAL fsyncs on ${namesOf(members)} took more than ${secondsText(HEALTH_THRESHOLDS.fsyncSeconds)}`;
}

/** Lists late heartbeats, such as `m2 6, m1 none and m3 none`. */
function lateText(members: readonly MemberStats[]): string {
  const sorted = members.toSorted((a, b) => b.span.lateHeartbeats - a.span.lateHeartbeats);
  return `heartbeats sent late as leader: ${namesOf(sorted.map(({ name, span }) => ({ name: `${name} ${span.lateHeartbeats || 'none'}` })))}`;
}

function busyText(one: MemberStats, members: readonly MemberStats[]): string | undefined {
  const others = members.flatMap(({ id, busyMs }) => (id === one.id || busyMs === undefined ? [] : [busyMs]));
  if (one.busyMs === undefined || others.length === 0) return undefined;
  return `${one.name} needed ${formatDurationShort(one.busyMs)} to collect its metrics, the others at most ${formatDurationShort(maximum(others))}`;
}

export function worstOf(links: readonly Link[]): Link | undefined {
  return links.toSorted((a, b) => b.seconds - a.seconds)[0];
}

function networkText(members: readonly MemberStats[]): string | undefined {
  const worst = worstOf(linksOf(members));
  return worst && `the slowest round trip is ${secondsText(worst.seconds)}, from ${worst.from.name} to ${worst.to.name}`;
}

/** Lists the slow links, and the slowest of the remaining links for comparison. */
function linksText(slow: readonly Link[], members: readonly MemberStats[]): string {
  const rest = worstOf(linksOf(members).filter(({ from, to }) => !slow.some((one) => one.from.id === from.id && one.to.id === to.id)));
  const listed = slow.map(({ from, to, seconds }) => `${from.name} to ${to.name} ${secondsText(seconds)}`);
  return `round trips: ${listed.join(', ')}${rest === undefined ? '' : `; all others at most ${secondsText(rest.seconds)}`}`;
}

export function secondsText(seconds: number): string {
  return formatDurationShort(Math.max(1, seconds * 1000));
}

// Says which findings the metrics cannot rule out. A restart of the daemon or of a member discards the evidence.

/** Stalls and elections come in bursts, which a few seconds can miss. */
const MIN_OBSERVED_MS = MINUTE_MS;
const ALL_CODES = Object.keys(LEADERSHIP_FINDINGS) as FindingCode[];

/** @param observedMs the time since the first doctor run of this process */
export function uncheckedByMetrics(pairs: readonly SamplePair[], observedMs: number): readonly FindingCode[] {
  const hasRestarted = pairs.some(({ before, after }) => spanBetween(before, after).restarted);
  if (pairs.length === 0 || hasRestarted || observedMs < MIN_OBSERVED_MS) return ALL_CODES;
  const hasFewFsyncs = pairs.some(({ after }) => spanSinceStart(after).fsync.count < MIN_FSYNCS);
  return hasFewFsyncs ? ['slow-disk'] : [];
}
