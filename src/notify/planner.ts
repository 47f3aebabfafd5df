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
import { isWorseForm } from '../telemetry/findings/worse-forms.ts';
import type { Condition, IsUnchecked, Notice } from './types.ts';

/** `replaced`: the problem is absent, but a worse form of it is present. */
export type ProblemState = 'present' | 'unchecked' | 'replaced' | 'gone';

interface PlannedProblem {
  readonly state: ProblemState;
  /** The time since the receiver last got the problem. Undefined if it does not have it. */
  readonly sentAgoMs: number | undefined;
  /** Holds back the first notification, or the resolution. */
  readonly isDelayed: boolean;
}

interface RepeatPolicy {
  readonly receiver: Receiver['kind'];
  readonly repeatMs: number;
  /** Replaces `repeatMs` for Alertmanager, which suppresses repeats itself. */
  readonly alertRepeatMs: number;
}

export function planAction({ state, sentAgoMs, isDelayed }: PlannedProblem, policy: RepeatPolicy): 'fire' | 'resolve' | 'wait' {
  const isAlertmanager = policy.receiver === 'alertmanager';
  const isUndecided = state === 'unchecked' || state === 'replaced';
  if (isUndecided && !isAlertmanager) return 'wait';
  if (state === 'gone' || state === 'replaced') return sentAgoMs === undefined || isDelayed ? 'wait' : 'resolve';
  if (sentAgoMs === undefined) return isDelayed ? 'wait' : 'fire';
  const isFromWrongClock = sentAgoMs < 0;
  return isFromWrongClock || sentAgoMs >= (isAlertmanager ? policy.alertRepeatMs : policy.repeatMs) ? 'fire' : 'wait';
}

/** @param conditions the problems that are present */
export function stateOfAbsent(problem: Named, isUnchecked: boolean, conditions: readonly Condition[]): ProblemState {
  if (isUnchecked) return 'unchecked';
  return conditions.some((condition) => worsens(condition, problem)) ? 'replaced' : 'gone';
}

interface Takeover {
  /** The notices that are sent anyway. */
  readonly due: readonly Notice[];
  readonly isOurs: (alert: Notice) => boolean;
  readonly isUnchecked: IsUnchecked;
  /** Returns the forms in which the sender has found the problem of an alert, although they are not due. */
  readonly foundFormsOf?: (alert: Notice) => readonly Condition[];
}

/**
 * Returns the alerts of an earlier process or another host that must keep firing: those that the sender has found too,
 * and those that it cannot check. All others expire.
 */
export function planTakeover(firing: readonly Notice[], { due, isOurs, isUnchecked, foundFormsOf }: Takeover): Notice[] {
  const dueKeys = new Set(due.map(keyOf));
  const unattended = firing.filter((alert) => isOurs(alert) && !dueKeys.has(keyOf(alert)));
  return unattended.flatMap((alert): Notice[] => {
    const found = foundFormsOf?.(alert) ?? [];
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
