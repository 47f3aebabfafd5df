/** Formats a doctor run: the problems first, then one line for each check that has none. */
import { isAboutAge } from '../../doctor/assessment/backups.ts';
import { isOutage } from '../../doctor/assessment/outage.ts';
import { problemsOf } from '../../doctor/problems.ts';
import { findingJson, verdictOf, worst } from '../../doctor/report.ts';
import type { CheckName, CheckReport, DoctorRun, Verdict } from '../../doctor/types.ts';
import { stepJson } from '../../step.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import type { ClusterSummary } from '../command.ts';
import { lastingText, problemsText, type ShownProblem } from '../output/problems.ts';
import { stepsText } from '../output/steps.ts';
import { type Color, colored, indented, labelled, type Text } from '../output/text.ts';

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

const NEED_ETCD: ReadonlySet<CheckName> = new Set<CheckName>(['leadership', 'quota', 'certificates', 'upgrade']);

export function doctorRunText({ checks }: DoctorRun, isVerbose: boolean): Text {
  const problems = shownProblemsOf(checks);
  const hasOutage = checks.some(({ findings }) => findings.some(isOutage));
  const sorted = checks.toSorted((a, b) => ORDER.indexOf(a.verdict) - ORDER.indexOf(b.verdict));
  const skipped = hasOutage && !isVerbose ? sorted.filter(({ check, verdict }) => verdict === 'unknown' && NEED_ETCD.has(check)) : [];
  return [
    problemsText(problems, isVerbose),
    sorted.filter((check) => !skipped.includes(check)).map((check) => checkText(check, isVerbose)),
    skipped.length > 0 && checkLine('unknown', skipped, 'no result while etcd is unavailable'),
    lastingText(problems, isVerbose),
  ];
}

/** Summarizes a doctor run for the overview of all clusters. Its details omit the checks that passed. */
export function doctorSummaryOf(run: DoctorRun, warnings: readonly string[], isVerbose: boolean): ClusterSummary {
  const open = run.checks.filter(({ verdict }) => verdict !== 'ok');
  const headlines = shownProblemsOf(open).map(({ headline }) => headline);
  const unknown = open.filter(({ verdict }) => verdict === 'unknown').map(({ check }) => check);
  const problems = [...headlines, unknown.length > 0 && `no result: ${unknown.join(', ')}`, ...warnings].filter(Boolean);
  return {
    state: worst([...open.map(({ verdict }) => verdict), warnings.length > 0 ? 'warn' : 'ok']),
    line: problems.length > 0 ? problems.join('; ') : `${run.checks.length - open.length} of ${run.checks.length} checks passed`,
    details: [doctorRunText({ ...run, checks: open }, isVerbose), labelled('warning', warnings)],
  };
}

/** Any cause on this host fails its check. */
function shownProblemsOf(checks: readonly CheckReport[]): ShownProblem[] {
  return problemsOf(checks.flatMap(({ findings }) => findings)).map((problem) => ({
    ...problem,
    isFailure: [...problem.findings, ...problem.consequences].some((finding) => verdictOf(finding) === 'bad' || finding.role === 'cause'),
  }));
}

/** A problem above stands for the line of its check. The age of the backups stays, unless that is the problem. */
function checkText(report: CheckReport, isVerbose: boolean): Text {
  const { check, verdict, measured, findings, gaps, limits = [], notes = [], steps = [] } = report;
  const showsAge = check === 'backups' && !findings.some(isAboutAge);
  const hasLine = isVerbose || showsAge || findings.every(({ code }) => FINDINGS[code].lasting !== undefined);
  const details = [
    gaps.filter((gap) => !hasLine || gap !== measured).map((gap) => `not measured: ${gap}`),
    labelled('note', hasLine ? notes : [...limits, ...notes]),
    steps.length > 0 && ['steps:', stepsText(steps)],
  ];
  const hasDetails = details.flat().some(Boolean);
  return hasLine ? [checkLine(verdict, [report], measured), hasDetails && indented(details, 2)] : details;
}

function checkLine(verdict: Verdict, checks: readonly CheckReport[], text: string): Text {
  return colored(COLORS[verdict], `${verdict.padEnd(7)} ${checks.map(({ check }) => check).join(', ')}: ${text}`, verdict);
}
