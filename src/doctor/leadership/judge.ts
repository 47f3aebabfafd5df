/** Evaluates leadership stability from two metrics samples of each member. Pure. */
import type { Figures } from '../figures.ts';
import { causeOf, hasSlowDisk, type Subject } from './cause.ts';
import { earlySigns, type LeadershipFinding, timingsOf } from './early-signs.ts';
import { type Elections, electionsIn, movementOf } from './elections.ts';
import { type Case, explain, needsTimings } from './explain.ts';
import { spanBetween, spanSinceStart } from './span.ts';
import type { Timings } from './timings.ts';
import { networkText } from './words.ts';

export interface Reading {
  /** The member ID in hex. */
  readonly id: string;
  readonly name: string;
  readonly before: Figures;
  readonly after: Figures;
}

export interface Judgement {
  readonly lately: Elections;
  readonly life: Elections;
  readonly network: string | undefined;
  readonly findings: readonly LeadershipFinding[];
}

interface Context {
  readonly by: 'hand' | 'schedule';
  /** The names of members without metrics. */
  readonly missing: readonly string[];
  readonly current: Timings | undefined;
}

/** A leader that stops is replaced within two election timeouts, often before it is back. */
const STARTING_MS = 3_000;
/** With fewer fsyncs between the two samples, all fsyncs since the member started are used. */
const ENOUGH_FSYNCS = 50;

export function judge(readings: readonly Reading[], context: Context): Judgement {
  const lately = readings.map((one) => subject(one, spanBetween(one.before, one.after)));
  const life = readings.map((one) => subject(one, spanSinceStart(one.after)));
  // Fall back to the values since the start where there are no recent ones.
  const latest = lately.map((one, index) => withLife(one, life[index] ?? one));
  const elections = { lately: electionsIn(lately.map(({ span }) => span)), life: electionsIn(life.map(({ span }) => span)) };
  const started = life.filter(({ span }) => span.ageMs !== undefined && span.ageMs < elections.lately.ms + STARTING_MS).length;
  const movement = movementOf(elections.lately, elections.life, started);

  const findings: LeadershipFinding[] = [];
  if (movement === 'now') findings.push(moving(latest, life, elections.lately, context));
  // The daemon counts each election itself, so a scheduled run does not report old ones again.
  else if (movement === 'before' && context.by === 'hand') findings.push(moved(life, elections.life, context));
  for (const one of earlySigns(latest, context.current)) if (!findings.some((other) => isSame(one, other))) findings.push(one);
  return { ...elections, network: networkText(latest), findings };
}

function moving(latest: readonly Subject[], life: readonly Subject[], lately: Elections, context: Context): LeadershipFinding {
  const recent = causeOf(latest, lately, context.missing.length === 0);
  const [members, diagnosis] = recent.cause === 'unclear' ? [life, causeOf(life, lately, false)] : [latest, recent];
  return electionFinding('leader-changes', { elections: lately, failedWrites: failedWrites(latest), members, diagnosis }, context);
}

function moved(members: readonly Subject[], elections: Elections, context: Context): LeadershipFinding {
  const diagnosis = causeOf(members, elections, false);
  return electionFinding('leader-changed', { elections, failedWrites: failedWrites(members), members, diagnosis }, context);
}

function electionFinding(
  code: 'leader-changes' | 'leader-changed',
  seen: Omit<Case, 'wanted' | 'current' | 'missing'>,
  { current, missing }: Context,
): LeadershipFinding {
  const { members, diagnosis } = seen;
  const { cause, atFault } = diagnosis;
  // A paused process responds late, which must not be attributed to the network.
  const wanted = timingsOf(cause === 'process' ? members.filter((one) => !atFault.includes(one)) : members);
  const whole = { ...seen, current, missing, wanted };
  const timings = needsTimings(whole) ? { timings: wanted } : {};
  return { ...explain(code, whole), suspects: atFault.map(({ id }) => id), cause, ...timings };
}

/** Each problem is reported in only one finding. */
function isSame(one: LeadershipFinding, other: LeadershipFinding): boolean {
  return one.cause === other.cause || one.suspects.some((id) => other.suspects.includes(id));
}

function failedWrites(members: readonly Subject[]): number {
  return members.reduce((sum, { span }) => sum + span.failedWrites, 0);
}

function subject({ id, name, before, after }: Reading, span: Subject['span']): Subject {
  const busy = [before.busyMs, after.busyMs].filter((one) => one !== undefined);
  return { id, name, span, busyMs: busy.length === 0 ? undefined : Math.min(...busy) };
}

function withLife(one: Subject, life: Subject): Subject {
  const { span } = one;
  const roundTrips = Object.entries(span.roundTrips).map(([id, trips]) => [id, trips.count > 0 ? trips : life.span.roundTrips[id]]);
  const fsync = span.fsync.count >= ENOUGH_FSYNCS || hasSlowDisk(one) ? span.fsync : life.span.fsync;
  return { ...one, span: { ...span, fsync, roundTrips: Object.fromEntries(roundTrips) } };
}
