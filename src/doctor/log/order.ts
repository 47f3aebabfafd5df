/**
 * Restores the order of events. `journalctl -r` and log viewers show the newest line first, `cat etcd.log*` starts with
 * the newest file, and exports may have no order at all.
 */
import type { LoggedEvent } from '../../etcd/log/reader.ts';

/** Within one log, times can go back by this much: etcd 3.4 logs some lines in whole seconds. */
const JITTER_MS = 2_000;
/** More breaks than this share mean that the lines are shuffled, not that files were concatenated. */
const MAX_BREAK_SHARE = 0.15;

/** Also gives events without a time that of the event before them: a crashing process prints none. */
export function inOrder(logged: readonly LoggedEvent[]): readonly LoggedEvent[] {
  const isReversed = directionOf(logged) < 0;
  let lastMs: number | undefined;
  const events = (isReversed ? logged.toReversed() : logged).map((each) => {
    lastMs = each.timeMs ?? lastMs;
    return each.timeMs === lastMs ? each : { ...each, timeMs: lastMs };
  });
  const runs: LoggedEvent[][] = [];
  for (const each of events) {
    const run = runs.at(-1);
    if (run === undefined || timeOf(each) < timeOf(run.at(-1)!) - JITTER_MS) runs.push([each]);
    else run.push(each);
  }
  if (runs.length <= 1) return events;
  // Many lines do not name their member, so the logs of several members must stay in one piece each.
  const keepsRuns = runs.length <= Math.max(3, events.length * MAX_BREAK_SHARE) && hasSeveralMembers(events);
  return keepsRuns ? runs.sort((a, b) => timeOf(a[0]!) - timeOf(b[0]!)).flat() : sortEvents(runs);
}

function timeOf({ timeMs }: LoggedEvent): number {
  return timeMs ?? 0;
}

/** Negative if the time goes back more often than forward. Without times, the raft terms tell. */
function directionOf(events: readonly LoggedEvent[]): number {
  const trend = (values: readonly number[]): number =>
    values.reduce((sum, value, at) => sum + Math.sign(value - (values[at - 1] ?? value)), 0);
  const times = events.flatMap(({ timeMs }) => timeMs ?? []);
  return trend(times) || trend(events.flatMap(({ event }) => (event.kind === 'leader' ? [event.term] : [])));
}

function hasSeveralMembers(events: readonly LoggedEvent[]): boolean {
  const seen = new Map<string, string>();
  const differs = (key: string, value: string | undefined): boolean => {
    if (value === undefined) return false;
    if (!seen.has(key)) seen.set(key, value);
    return seen.get(key) !== value;
  };
  return events.some(
    ({ event, origin }) =>
      differs(`id ${origin}`, event.self) || differs(`name ${origin}`, event.kind === 'settings' ? event.name : undefined),
  );
}

/** Files can overlap, so an event that an earlier run has too is dropped. */
function sortEvents(runs: readonly (readonly LoggedEvent[])[]): LoggedEvent[] {
  const seen = new Set<string>();
  const events = runs.flatMap((run) => {
    const keys = run.map((each) => JSON.stringify(each));
    const fresh = run.filter((_, at) => !seen.has(keys[at]!));
    for (const key of keys) seen.add(key);
    return fresh;
  });
  // Within one tick of the clock, a leader is lost before the next one is elected.
  const rankOf = ({ event }: LoggedEvent): number => (event.kind === 'leader' ? 2 * event.term - (event.to === '' ? 1 : 0) : 0);
  events.sort((a, b) => timeOf(a) - timeOf(b));
  const leaders = events.filter(({ event }) => event.kind === 'leader').sort((a, b) => timeOf(a) - timeOf(b) || rankOf(a) - rankOf(b));
  let next = 0;
  return events.map((each) => (each.event.kind === 'leader' ? leaders[next++]! : each));
}
