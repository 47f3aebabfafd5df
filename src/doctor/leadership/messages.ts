/** Formats member measurements as sentences. Pure. */
import { maximum } from '../../util/arrays.ts';
import { listText } from '../../util/plural.ts';
import { formatDurationShort } from '../../util/units.ts';
import { HEALTH_THRESHOLDS } from '../../telemetry/thresholds.ts';
import { linksOf, type Link, type MemberStats } from './cause.ts';
import { above } from './histogram.ts';

export function namesOf(members: readonly Pick<MemberStats, 'name'>[]): string {
  return listText(members.map(({ name }) => name));
}

/** Reports counts instead of a percentile, because with few fsyncs a single long one determines the percentile. */
export function fsyncText(members: readonly MemberStats[]): string | undefined {
  const count = members.reduce((sum, { span }) => sum + span.fsync.count, 0);
  const slow = members.reduce((sum, { span }) => sum + above(span.fsync, HEALTH_THRESHOLDS.fsyncSeconds), 0);
  if (count === 0) return undefined;
  return `${slow === 0 ? 'none' : slow} of ${count} WAL fsyncs on ${namesOf(members)} took more than ${secondsText(HEALTH_THRESHOLDS.fsyncSeconds)}`;
}

/** Lists late heartbeats, such as `m2 6, m1 none and m3 none`. */
export function lateText(members: readonly MemberStats[]): string {
  const sorted = members.toSorted((a, b) => b.span.lateHeartbeats - a.span.lateHeartbeats);
  return `heartbeats sent late as leader: ${namesOf(sorted.map(({ name, span }) => ({ name: `${name} ${span.lateHeartbeats || 'none'}` })))}`;
}

export function busyText(one: MemberStats, members: readonly MemberStats[]): string | undefined {
  const others = members.flatMap(({ id, busyMs }) => (id === one.id || busyMs === undefined ? [] : [busyMs]));
  if (one.busyMs === undefined || others.length === 0) return undefined;
  return `${one.name} needed ${formatDurationShort(one.busyMs)} to collect its metrics, the others at most ${formatDurationShort(maximum(others))}`;
}

export function worstOf(links: readonly Link[]): Link | undefined {
  return links.toSorted((a, b) => b.seconds - a.seconds)[0];
}

export function networkText(members: readonly MemberStats[]): string | undefined {
  const worst = worstOf(linksOf(members));
  return worst && `the slowest round trip is ${secondsText(worst.seconds)}, from ${worst.from.name} to ${worst.to.name}`;
}

/** Lists the slow links, and the slowest of the remaining links for comparison. */
export function linksText(slow: readonly Link[], members: readonly MemberStats[]): string {
  const rest = worstOf(linksOf(members).filter(({ from, to }) => !slow.some((one) => one.from.id === from.id && one.to.id === to.id)));
  const listed = slow.map(({ from, to, seconds }) => `${from.name} to ${to.name} ${secondsText(seconds)}`);
  return `round trips: ${listed.join(', ')}${rest === undefined ? '' : `; all others at most ${secondsText(rest.seconds)}`}`;
}

export function secondsText(seconds: number): string {
  return formatDurationShort(Math.max(1, seconds * 1000));
}
