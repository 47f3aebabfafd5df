/** Prints the findings of `status`. */
import type { Fault } from '../../doctor/assessment/assess.ts';
import type { Finding } from '../../doctor/types.ts';
import type { Step } from '../../step.ts';
import { FINDINGS, findingTextOf, type FindingCode } from '../../telemetry/findings/findings.ts';
import { nextText } from '../output/steps.ts';
import { colored, labelled, type Text } from '../output/text.ts';
import { nullable } from '../../util/values.ts';

const COVERED_BY_NOTES: ReadonlySet<FindingCode> = new Set<FindingCode>(['store-unreachable', 'store-missing', 'generation-unaccepted']);

/** @param steps the next steps for the operator */
export function findingsText(findings: readonly Finding[], faults: readonly Fault[], steps: readonly Step[] = []): Text {
  const { others, reasons } = sortFindings(findings, faults);
  const warnings = others.map((finding) => `${findingTextOf(finding).title}: ${finding.measured}`);
  return [labelled('warning', warnings), nextText(steps), reasons.length > 0 && colored('red', `exit code 1: ${reasons.join('; ')}`)];
}

/** Returns the reasons for exit code 1, and the titles of all other findings. */
export function headlinesOf(findings: readonly Finding[], faults: readonly Fault[]): Record<'reasons' | 'warnings', string[]> {
  const { reasons } = sortFindings(findings, faults);
  return { reasons, warnings: [...new Set(findings.map(headline))].filter((each) => !reasons.includes(each)) };
}

function sortFindings(findings: readonly Finding[], faults: readonly Fault[]): { others: Finding[]; reasons: string[] } {
  const explaining = new Set(faults.flatMap(({ codes }) => codes));
  const others = findings.filter(({ code }) => !explaining.has(code) && !COVERED_BY_NOTES.has(code));
  const reasons = faults.flatMap(({ codes, otherwise }) => {
    const found = findings.filter(({ code }) => codes.includes(code)).map(headline);
    return found.length === 0 ? [otherwise] : found;
  });
  return { others, reasons: [...new Set(reasons)] };
}

export function headline(finding: Finding): string {
  const { subject } = finding;
  const { title } = findingTextOf(finding);
  return subject === undefined ? title : `${title} (${subject})`;
}

/** Returns the JSON fields that docs/reference/json.md describes. */
export function findingsJson(findings: readonly Finding[]): unknown {
  return findings
    .toSorted((a, b) => Number(FINDINGS[b.code].verdict === 'bad') - Number(FINDINGS[a.code].verdict === 'bad'))
    .map(({ code, subject, measured }) => nullable({ code, verdict: FINDINGS[code].verdict, subject, measured }));
}
