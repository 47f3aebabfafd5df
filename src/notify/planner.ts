/**
 * Decides what a receiver is told about each problem. The daemon and single runs both follow these rules; they differ
 * only in where they remember what was sent, and in what they delay. Pure.
 *
 *   the problem is   Alertmanager                 other receivers
 *   present          fire, and keep resending     fire, and repeat after `notify.repeat`
 *   unchecked        keep resending (1)           nothing
 *   replaced         resolve (2)                  nothing, until the worse form is gone too
 *   gone             resolve                      resolve
 *
 * (1) Alertmanager resolves an alert that is not resent.
 * (2) It would page for both forms.
 */
import type { Receiver } from '../config/types.ts';
import { isWorseForm } from '../telemetry/findings/findings.ts';
import type { Condition, IsUnchecked, Notice } from './types.ts';

/** `replaced`: the problem is absent, but a worse form of it is present. */
export type ProblemState = 'present' | 'unchecked' | 'replaced' | 'gone';

interface PlannedProblem {
  readonly state: ProblemState;
  /** The time since the receiver last got the problem. Undefined if it does not have it. */
  readonly sentAgoMs: number | undefined;
  /** Holds back the first notification, or the resolution. */
  readonly isDelayed: boolean;
  readonly receiver: Receiver['kind'];
  /** How often this receiver gets a problem that lasts. */
  readonly repeatMs: number;
}

export function planAction({ state, sentAgoMs, isDelayed, receiver, repeatMs }: PlannedProblem): 'fire' | 'resolve' | 'wait' {
  const isUndecided = state === 'unchecked' || state === 'replaced';
  if (isUndecided && receiver !== 'alertmanager') return 'wait';
  if (state === 'gone' || state === 'replaced') return sentAgoMs === undefined || isDelayed ? 'wait' : 'resolve';
  if (sentAgoMs === undefined) return isDelayed ? 'wait' : 'fire';
  const isFromWrongClock = sentAgoMs < 0;
  return isFromWrongClock || sentAgoMs >= repeatMs ? 'fire' : 'wait';
}

/** @param conditions the problems that are present */
export function stateOfAbsent(problem: Named, isUnchecked: boolean, conditions: readonly Condition[]): ProblemState {
  if (isUnchecked) return 'unchecked';
  return conditions.some((condition) => worsens(condition, problem)) ? 'replaced' : 'gone';
}

/**
 * Returns the alerts of an earlier process or another host that must keep firing: those that the sender has found too,
 * also in a worse form, and those that it cannot check. All others expire.
 * @param due the notices that are sent anyway
 * @param delayed the present problems that may not be due yet
 */
export function planTakeover(
  firing: readonly Notice[],
  due: readonly Notice[],
  isUnchecked: IsUnchecked,
  delayed: readonly Condition[] = [],
): Notice[] {
  const unattended = firing.filter((alert) => !due.some((notice) => keyOf(notice) === keyOf(alert)));
  return unattended.flatMap((alert): Notice[] => {
    const same = byKey(delayed).get(keyOf(alert));
    const found = same === undefined ? delayed.filter((condition) => worsens(condition, alert)) : [same];
    if (found.length > 0) return found.map((condition) => ({ ...condition, sinceMs: alert.sinceMs, resolved: false }));
    return isUnchecked(alert) ? [{ ...alert, isUnchecked: true }] : [];
  });
}

type Named = Pick<Condition, 'cluster' | 'code'>;

export function worsens(condition: Named, milder: Named): boolean {
  return condition.cluster === milder.cluster && isWorseForm(condition.code, milder.code);
}

export function keyOf({ cluster = '', code }: Condition): string {
  return `${cluster}/${code}`;
}

/** Joins conditions with the same code, for example two missing stores of one cluster. */
export function byKey(conditions: readonly Condition[]): Map<string, Condition> {
  const all = new Map<string, Condition>();
  for (const condition of conditions) {
    const same = all.get(keyOf(condition));
    all.set(keyOf(condition), same === undefined ? condition : joined(same, condition));
  }
  return all;
}

function joined(first: Condition, second: Condition): Condition {
  const subjects = first.subjects && second.subjects && [...first.subjects, ...second.subjects];
  return { ...first, text: `${first.text}; ${second.text}`, ...(first.subjects && { subjects }) };
}
