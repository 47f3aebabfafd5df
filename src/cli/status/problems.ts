/** Tells the problems for which `status` fails from its warnings. */
import type { Fault } from '../../doctor/assessment/assess.ts';
import { isOutage } from '../../doctor/assessment/outage.ts';
import type { Problem } from '../../doctor/problems.ts';
import type { Finding } from '../../doctor/types.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { nullable } from '../../util/values.ts';
import type { ShownProblem } from '../output/problems.ts';

export interface StatusProblems {
  readonly problems: readonly ShownProblem[];
  /** The reasons for exit code 1 that no finding explains. */
  readonly otherFailures: readonly string[];
}

export function statusProblemsOf(problems: readonly Problem[], faults: readonly Fault[]): StatusProblems {
  const failingCodes = new Set(faults.flatMap(({ codes }) => codes));
  const findingsOf = ({ findings, consequences }: Problem): Finding[] => [...findings, ...consequences];
  const all = problems.flatMap(findingsOf);
  const isDown = all.some((finding) => isOutage(finding) || finding.role === 'cause');
  const isExplained = ({ codes, followsOutage }: Fault): boolean =>
    (followsOutage === true && isDown) || all.some(({ code }) => codes.includes(code));
  return {
    problems: problems.map((problem) => ({ ...problem, isFailure: findingsOf(problem).some(({ code }) => failingCodes.has(code)) })),
    otherFailures: [...new Set(faults.filter((fault) => !isExplained(fault)).map(({ otherwise }) => otherwise))],
  };
}

/** Returns the JSON fields that docs/reference/json.md describes. */
export function findingsJson(findings: readonly Finding[]): unknown {
  return findings
    .toSorted((a, b) => Number(FINDINGS[b.code].verdict === 'bad') - Number(FINDINGS[a.code].verdict === 'bad'))
    .map(({ code, subject, measured }) => nullable({ code, verdict: FINDINGS[code].verdict, subject, measured }));
}
