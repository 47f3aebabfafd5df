/** The verdict of one rule on one step, and the decision that follows from several verdicts. */
import type { Action, Gate, Rule } from './types.ts';

/** `defrag` includes the leadership transfer. `orphans` means disarming the alarms of removed members. */
export type Purpose = 'defrag' | 'compaction' | 'disarm' | 'orphans';

/** Commands that would not be refused now, in backticks. A field is undefined if its command would be refused. */
export interface ManualCommands {
  /** `defrag --all`, under NOSPACE with all the flags that recovery needs. */
  readonly all: string | undefined;
  /** `defrag`, for the members that cross a threshold. */
  readonly due: string | undefined;
}

/** A hint that suggests a command is a function, so that it can omit a command that would also be refused. */
export type Hint = string | ((commands: ManualCommands) => string | undefined);

export interface RuleCheck extends Gate {
  readonly hint?: Hint | undefined;
  /** When the refusal may clear automatically. */
  readonly againMs?: number | undefined;
}

export interface Decision {
  readonly action?: Action;
  /** All rules that were evaluated, in a stable order. */
  readonly checks: readonly RuleCheck[];
  /** The checks that explain why something is not done. */
  readonly reasons: readonly RuleCheck[];
  /** Nothing is left to do. */
  readonly complete?: boolean;
}

type CheckDetails = Partial<Pick<RuleCheck, 'member' | 'hint' | 'againMs'>>;

export function checkOf(rule: Rule, verdict: Gate['verdict'], message: string, details: CheckDetails = {}): RuleCheck {
  return { rule, member: undefined, verdict, message, ...details };
}

export function passedCheck(rule: Rule, message: string): RuleCheck {
  return checkOf(rule, 'passed', message);
}

export function refusedCheck(rule: Rule, message: string, details: CheckDetails = {}): RuleCheck {
  return checkOf(rule, 'refused', message, details);
}

export function isRefused({ verdict }: RuleCheck): boolean {
  return verdict === 'refused';
}

/** Downgrades a refusal to a warning, for steps that it does not stop. */
export function asWarning(check: RuleCheck): RuleCheck {
  return isRefused(check) ? { ...check, verdict: 'warned' } : check;
}

/** Returns the decision that follows from the refusals among these checks, or undefined if there are none. */
export function refusalAmong(checks: readonly RuleCheck[]): Decision | undefined {
  const reasons = checks.filter(isRefused);
  return reasons.length === 0 ? undefined : { checks, reasons };
}

export function unlessRefused(action: Action, checks: readonly RuleCheck[]): Decision {
  return refusalAmong(checks) ?? { action, checks, reasons: [] };
}

/** Returns all of `first`, plus those of `others` whose rule is not in `first`. */
export function mergeChecks(first: readonly RuleCheck[], others: readonly RuleCheck[]): readonly RuleCheck[] {
  return [...first, ...others.filter(({ rule }) => !first.some((each) => each.rule === rule))];
}
