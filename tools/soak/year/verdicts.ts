/** Decides whether the recorded hours were quiet, loud and bounded. Pure. */
import { timeOfId } from '../../../src/format/ids.ts';
import { DAY_MS, DAYS, START_MS } from './clock.ts';
import type { Incident } from './incidents.ts';
import type { Signal, Violation } from './types.ts';

export interface SignalledHour {
  readonly hourMs: number;
  readonly signals: readonly Signal[];
}

export interface MeasuredHour {
  readonly hourMs: number;
  readonly keptBackups: number;
  readonly usage: Readonly<Record<string, number>>;
}

/** An event may cause a warning, and may happen again. A warning in more hours than this repeats. */
const MAX_HOURS_WITH_WARNING = 2;
const BACKUP_FAILURE = /^(backup-failed|EtcdWarden(BackupsFail|BackupTooOld|JobFails|JobBackupTooOld))$/;
/** Between the second and the last quarter, what grows with age doubles. */
const MAX_GROWTH = 1.5;
/** Less than this shows no trend. The maintenance record, on disk and in etcd, gains a mark in each of its first 96 hours. */
const NEGLIGIBLE: Readonly<Record<string, number>> = { downloads: 4, 'keys in etcd': 4, 'bytes of state': 16_384, 'bytes in etcd': 4_096 };
/** While a backup is the newest, it may get a deferred proof, a verification and a drill. */
const CHECKS_OF_NEWEST = 3;
/** After skipped days, a verification, a drill and a backup are all due. The first two may come first, and check the old backup again. */
const CATCH_UP_CHECKS = 2;
/** An older backup is verified again after half of the default `verify.every`. */
const CHECK_INTERVAL_MS = 15 * DAY_MS;

export function quietViolations(hours: readonly SignalledHour[]): Violation[] {
  const repeats = (warning: Signal): boolean =>
    hours.filter(({ signals }) => signals.some(({ name }) => name === warning.name)).length > MAX_HOURS_WITH_WARNING;
  return hours.flatMap(({ hourMs, signals }) =>
    signals
      .filter((signal) => signal.kind !== 'warning' || repeats(signal))
      .map(({ kind, name, detail }): Violation => ({ promise: 'quiet', what: `${kind}: ${name}`, detail, hourMs })),
  );
}

/** Returns the notifications and alerts of these hours. A line in a log reaches nobody. */
export function reportsIn(hours: readonly SignalledHour[]): string[] {
  const reports = hours.flatMap(({ signals }) => signals).filter(({ kind }) => kind === 'notification' || kind === 'alert');
  return [...new Set(reports.map(({ name }) => name))];
}

export function loudViolations(incident: Incident, hours: readonly SignalledHour[]): Violation[] {
  const reports = reportsIn(hours);
  const facts = { hourMs: hours[0]!.hourMs, detail: `reported: ${reports.join(', ') || 'nothing'}` };
  const violations: Violation[] = [];
  if (!reports.some((name) => incident.reportedAs.test(name)))
    violations.push({ ...facts, promise: 'loud', what: `nobody learns that ${incident.name}` });
  if (incident.sparesBackups && reports.some((name) => BACKUP_FAILURE.test(name)))
    violations.push({ ...facts, promise: 'quiet', what: `backups are said to fail when ${incident.name}` });
  return violations;
}

/** Compares the peaks of two quarters. Usage may grow as much as the number of kept backups has. */
export function boundedViolations(hours: readonly MeasuredHour[]): Violation[] {
  const quarterOf = ({ hourMs }: MeasuredHour): number => Math.ceil((4 * (hourMs - START_MS)) / (DAYS * DAY_MS));
  const peak = (quarter: number, valueOf: (hour: MeasuredHour) => number): number =>
    Math.max(1, ...hours.filter((hour) => quarterOf(hour) === quarter).map(valueOf));
  const keptGrowth = Math.max(1, peak(4, (hour) => hour.keptBackups) / peak(2, (hour) => hour.keptBackups));
  const { hourMs, usage } = hours.at(-1)!;
  return Object.keys(usage).flatMap((resource): Violation[] => {
    const early = peak(2, (hour) => hour.usage[resource]!);
    const late = peak(4, (hour) => hour.usage[resource]!);
    const limit = Math.max(NEGLIGIBLE[resource] ?? 0, early * keptGrowth * MAX_GROWTH);
    if (late <= limit) return [];
    const detail = `from ${early} to ${late}, with ${keptGrowth.toFixed(1)} times as many backups`;
    return [{ promise: 'bounded', what: `${resource} grow with age`, detail, hourMs }];
  });
}

/** @param checks the number of checks by backup ID */
export function surplusCheckViolations(checks: ReadonlyMap<string, number>, hourMs: number): Violation[] {
  return [...checks].flatMap(([id, count]): Violation[] => {
    const ageMs = Math.max(0, hourMs - timeOfId(id)!);
    const catchUps = ageMs >= DAY_MS ? CATCH_UP_CHECKS : 0;
    const limit = CHECKS_OF_NEWEST + catchUps + Math.floor(ageMs / CHECK_INTERVAL_MS);
    if (count <= limit) return [];
    return [
      {
        promise: 'bounded',
        what: 'a backup is checked too often',
        detail: `${id} has ${count} checks instead of at most ${limit}`,
        hourMs,
      },
    ];
  });
}
