/** Orders the findings of a doctor run, and formats them as JSON. */
import { type Step, stepJson } from '../step.ts';
import { FINDINGS, findingTextOf } from '../telemetry/findings/findings.ts';
import { maximum } from '../util/values.ts';
import type { CheckName, CheckReport, Finding, Verdict } from './types.ts';

/** Verdicts in order of increasing severity. */
const RANK: readonly Verdict[] = ['ok', 'unknown', 'warn', 'bad'];

export function worst(verdicts: readonly Verdict[]): Verdict {
  return RANK[maximum([0, ...verdicts.map((verdict) => RANK.indexOf(verdict))])] ?? 'ok';
}

export function verdictOf({ code }: Finding): Verdict {
  return FINDINGS[code].verdict;
}

export function failsStrictly({ verdict, findings, gaps }: CheckReport): boolean {
  const isOnlyAdvisory = findings.length > 0 && gaps.length === 0 && findings.every(({ code }) => FINDINGS[code].advisory === true);
  return verdict !== 'ok' && !isOnlyAdvisory;
}

/** The verdict is that of the worst finding. Without findings, a gap makes it `unknown`. */
export function reportOf(
  check: CheckName,
  { measured, findings, gaps = [] }: Pick<CheckReport, 'measured' | 'findings'> & Partial<Pick<CheckReport, 'gaps'>>,
): CheckReport {
  const verdicts = findings.map(verdictOf);
  const sorted = findings.toSorted((a, b) => RANK.indexOf(verdictOf(b)) - RANK.indexOf(verdictOf(a)));
  return { check, verdict: worst([...verdicts, gaps.length > 0 ? 'unknown' : 'ok']), measured, findings: sorted, gaps };
}

/** Returns the steps to show below a finding, where a reason that repeats it adds nothing. */
export function stepsWithoutCause({ measured, summary, steps = [] }: Finding): Step[] {
  return steps.map((step) => (step.why === measured || step.why === summary ? { ...step, why: undefined } : step));
}

/** Formats a finding for `doctor --json` and the API, as described in docs/reference/json.md. Unknown values are `null`. */
export function findingJson(finding: Finding): Record<string, unknown> {
  const { code, subject, measured, evidence = [], remedy, steps = [] } = finding;
  const { verdict, title, why, act } = findingTextOf(finding);
  return {
    code,
    verdict,
    title,
    subject: subject ?? null,
    measured,
    why,
    evidence,
    remedy: remedy ?? act,
    steps: steps.map(stepJson),
  };
}
