/** Formats a doctor run: the worst problem first, and one line for each check that passed. */
import { findingJson, verdictOf, worst } from '../../doctor/report.ts';
import type { CheckReport, DoctorRun, Finding, Verdict } from '../../doctor/types.ts';
import { stepJson } from '../../step.ts';
import { findingTextOf } from '../../telemetry/findings/findings.ts';
import type { ClusterSummary } from '../command.ts';
import { nextText, stepsText } from '../output/steps.ts';
import { type Color, colored, indented, labelled, type Text } from '../output/text.ts';
import { headline } from '../status/findings-text.ts';

/** The fields are documented in docs/reference/json.md. */
export function doctorRunJson({ cluster, atMs, checks, steps: next = [] }: DoctorRun): object {
  return {
    cluster,
    time: new Date(atMs).toISOString(),
    verdict: worst(checks.map(({ verdict }) => verdict)),
    checks: checks.map(({ check, verdict, measured, findings, gaps, notes = [], steps = [] }) => ({
      check,
      verdict,
      measured,
      findings: findings.map(findingJson),
      gaps,
      notes,
      steps: steps.map(stepJson),
    })),
    steps: next.map(stepJson),
  };
}

const ORDER: readonly Verdict[] = ['bad', 'warn', 'unknown', 'ok'];
const COLORS: Readonly<Record<Verdict, Color>> = { bad: 'red', warn: 'yellow', unknown: 'yellow', ok: 'green' };

/** The next steps come last, where they stay visible in a terminal. Other steps are shown with their finding. */
export function doctorRunText({ checks, steps = [] }: DoctorRun): Text {
  const rankOf = ({ findings, verdict }: CheckReport): number => (findings[0]?.role === 'cause' ? -1 : ORDER.indexOf(verdict));
  const sorted = checks.toSorted((a, b) => rankOf(a) - rankOf(b));
  const titles = new Set(steps.map(({ title }) => title));
  // Checks that could not run for the same reason share a line.
  const groups = Map.groupBy(sorted, (report) => (couldNotRun(report) ? report.measured : report));
  return [Array.from(groups.values(), (group) => checkText(group, titles)), nextText(steps)];
}

/** Summarizes a doctor run for the overview of all clusters. Its details omit the checks that passed. */
export function doctorSummaryOf(run: DoctorRun, warnings: readonly string[]): ClusterSummary {
  const open = run.checks.filter(({ verdict }) => verdict !== 'ok');
  const findings = open.flatMap((check) => check.findings).filter(({ role }) => role !== 'symptom');
  const titles = findings.toSorted((a, b) => ORDER.indexOf(verdictOf(a)) - ORDER.indexOf(verdictOf(b))).map(headline);
  const unknown = open.filter(({ verdict }) => verdict === 'unknown').map(({ check }) => check);
  const problems = [...new Set(titles), unknown.length > 0 && `no result: ${unknown.join(', ')}`, ...warnings].filter(Boolean);
  return {
    state: worst([...open.map(({ verdict }) => verdict), warnings.length > 0 ? 'warn' : 'ok']),
    line: problems.length > 0 ? problems.join('; ') : `${run.checks.length - open.length} of ${run.checks.length} checks passed`,
    details: [labelled('warning', warnings), doctorRunText({ ...run, checks: open })],
  };
}

function couldNotRun({ measured, findings, gaps }: CheckReport): boolean {
  return findings.length === 0 && gaps.length === 1 && gaps[0] === measured;
}

function checkText(group: readonly CheckReport[], shown: ReadonlySet<string>): Text {
  const { verdict, measured, findings, gaps, notes = [], steps = [] } = group[0]!;
  const details = [
    ...findings
      .filter(({ role }) => role !== 'symptom')
      .map((finding) => findingText({ ...finding, steps: (finding.steps ?? []).filter(({ title }) => !shown.has(title)) }, measured)),
    ...gaps.filter((gap) => gap !== measured).map((gap) => `not measured: ${gap}`),
    ...notes.map((note) => `note: ${note}`),
    ...(steps.length === 0 ? [] : ['steps:', stepsText(steps)]),
  ];
  const names = group.map(({ check }) => check).join(', ');
  return [
    colored(COLORS[verdict], `${verdict.padEnd(7)} ${names}: ${measured}`, verdict),
    details.length > 0 && [indented(details, 2), ''],
  ];
}

/** @param headline a cause does not repeat it */
export function findingText(finding: Finding, headline?: string): Text {
  const { subject, measured, evidence = [], remedy, steps = [], role } = finding;
  const { verdict, title, why, act } = findingTextOf(finding);
  const isRepeated = role === 'cause' && measured === headline;
  const facts = [!isRepeated && measured, evidence.map((sentence) => `- ${sentence}`)];
  return [
    colored(COLORS[verdict], `${verdict === 'bad' ? 'BAD' : verdict}: ${title}${subject === undefined ? '' : ` (${subject})`}`),
    indented([facts, `why: ${why}`, `remedy: ${remedy ?? act}`, stepsText(steps)], 2),
  ];
}
