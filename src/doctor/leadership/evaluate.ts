/** Evaluates leadership stability from two metrics samples of each member. Pure. */
import type { MetricsSample } from '../metrics-sample.ts';
import { minimum } from '../../util/arrays.ts';
import { instabilityOf, hasSlowDisk, type MemberStats } from './cause.ts';
import { earlySigns, type LeadershipFinding, timingsOf } from './early-signs.ts';
import { type ElectionCount, electionsIn, churnOf } from './leader-changes.ts';
import { type Incident, explain, needsTimings } from './explain.ts';
import { spanBetween, spanSinceStart } from './span.ts';
import type { Timings } from './timings.ts';
import { networkText } from './messages.ts';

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
export const MIN_FSYNCS = 50;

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
