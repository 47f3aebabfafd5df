/** Sums up what reached the person on call. All lists are sorted. */
import type { ReceivedRequest } from '../network/receiver.ts';
import type { Installation } from './installation.ts';
import type { FiringAlert } from './replay.ts';
import type { Labels } from './routing.ts';

export interface Outcome {
  /** The critical alerts that fired for the incident. */
  readonly alerts: readonly string[];
  /** The codes that the webhook got for the incident. */
  readonly notifications: readonly string[];
  /** The critical alerts and notifications that ended before the repair. */
  readonly endedEarly: readonly string[];
  /** Those that had not ended after it. */
  readonly leftOpen: readonly string[];
  /** Alerts of any severity and notifications without an incident: before it, in a quiet case, or of the healthy installation. */
  readonly noise: readonly string[];
}

/** The drill has one for each release of Prometheus. */
export interface DrillResult {
  readonly outcome: Outcome;
  /** The alerts that fired, grouped and ordered by the minute in which each began. */
  readonly batches: readonly (readonly Labels[])[];
}

interface Moment {
  readonly minute: number;
  /** How many calls the webhook of the affected installation has got. */
  readonly calls: number;
}

interface Recording {
  readonly affected: Installation;
  readonly healthy: Installation;
  readonly alerts: readonly FiringAlert[];
  /** Undefined in a quiet case. */
  readonly incident: { readonly begin: Moment; readonly repaired: Moment; readonly endMinute: number } | undefined;
}

interface SentNotice {
  readonly code: string;
  readonly status: 'firing' | 'resolved';
}

const NEVER: Moment = { minute: Infinity, calls: Infinity };

export function outcomeOf({ affected, healthy, alerts, incident }: Recording): Outcome {
  const { begin = NEVER, repaired = NEVER, endMinute = Infinity } = incident ?? {};
  const isOfIncident = ({ subject, minute }: FiringAlert): boolean => minute > begin.minute && !subject.startsWith(healthy.name);
  const critical = alerts.filter((alert) => isOfIncident(alert) && alert.severity === 'critical');
  const firingAt = (minute: number): string[] => critical.filter((alert) => alert.minute === minute).map(({ name }) => name);
  const interrupted = critical.filter(({ name, minute }) => minute < repaired.minute && !firingAt(minute + 1).includes(name));

  const calls = affected.webhookCalls;
  const notices = noticesIn(calls.slice(begin.calls));
  const lastStatuses = new Map(notices.map(({ code, status }) => [code, status]));
  const earlyEndings = noticesIn(calls.slice(begin.calls, repaired.calls)).filter(({ status }) => status === 'resolved');

  return {
    alerts: sorted(critical.map(({ name }) => name)),
    notifications: sorted(lastStatuses.keys()),
    endedEarly: sorted([...interrupted.map(({ name }) => name), ...earlyEndings.map(({ code }) => code)]),
    leftOpen: sorted([...firingAt(endMinute), ...[...lastStatuses.keys()].filter((code) => lastStatuses.get(code) === 'firing')]),
    noise: sorted([
      ...alerts.filter((alert) => !isOfIncident(alert)).map(({ name, subject }) => `${subject}: ${name}`),
      ...noticesIn(calls.slice(0, begin.calls)).map(({ code }) => `${affected.name}: ${code}`),
      ...noticesIn(healthy.webhookCalls).map(({ code }) => `${healthy.name}: ${code}`),
    ]),
  };
}

export function batchesOf(alerts: readonly FiringAlert[]): Labels[][] {
  const byTime = alerts.toSorted((a, b) => a.minute - b.minute);
  const starts = [...Map.groupBy(byTime, ({ labels }) => JSON.stringify(labels)).values()].map(([first]) => first!);
  return [...Map.groupBy(starts, ({ minute }) => minute).values()].map((batch) => batch.map(({ labels }) => labels));
}

function noticesIn(calls: readonly ReceivedRequest[]): SentNotice[] {
  return calls.flatMap(({ body }) => (JSON.parse(body) as { notices: SentNotice[] }).notices);
}

function sorted(names: Iterable<string>): string[] {
  return [...new Set(names)].sort();
}
