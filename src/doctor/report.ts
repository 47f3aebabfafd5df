import { FINDINGS } from '../telemetry/findings/findings.ts';
import { maximum } from '../util/arrays.ts';
import type { CheckName, CheckReport, Finding, Verdict } from './types.ts';

/** Verdicts in order of increasing severity. */
const RANK: readonly Verdict[] = ['ok', 'unknown', 'warn', 'bad'];

export function worst(verdicts: readonly Verdict[]): Verdict {
  return RANK[maximum([0, ...verdicts.map((verdict) => RANK.indexOf(verdict))])] ?? 'ok';
}

export function verdictOf({ code }: Finding): Verdict {
  return FINDINGS[code].verdict;
}

/** Whether `doctor --strict` fails because of this check. */
export function failsStrictly({ verdict, findings, gaps }: CheckReport): boolean {
  const isOnlyAdvisory = findings.length > 0 && gaps.length === 0 && findings.every(({ code }) => FINDINGS[code].advisory === true);
  return verdict !== 'ok' && !isOnlyAdvisory;
}

/** The verdict is that of the worst finding. Without findings, a gap makes it `unknown`. */
export function reportOf(
  check: CheckName,
  {
    measured,
    findings,
    gaps = [],
  }: { readonly measured: string; readonly findings: readonly Finding[]; readonly gaps?: readonly string[] },
): CheckReport {
  const verdicts = findings.map(verdictOf);
  const sorted = findings.toSorted((a, b) => RANK.indexOf(verdictOf(b)) - RANK.indexOf(verdictOf(a)));
  return { check, verdict: worst([...verdicts, gaps.length > 0 ? 'unknown' : 'ok']), measured, findings: sorted, gaps };
}
