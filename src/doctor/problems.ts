/**
 * Arranges findings as a screen or a page shows them: each problem once, with its consequences and its next step. JSON,
 * metrics and notifications keep the findings apart. Pure.
 */
import type { Step } from '../step.ts';
import { FINDINGS, type FindingCode, findingTextOf } from '../telemetry/findings/findings.ts';
import { pushAll } from '../util/values.ts';
import { isOutage } from './assessment/outage.ts';
import { restoreDangerOf } from './assessment/protection.ts';
import { stepsWithoutCause, verdictOf } from './report.ts';
import type { Finding } from './types.ts';
import { identityOf, remedyStepOf, urgentFindings } from './urgency.ts';

export interface Problem {
  /** The title, and whom it concerns. */
  readonly headline: string;
  /** They share the title, and differ in their member or store. */
  readonly findings: readonly [Finding, ...Finding[]];
  /** One sentence for each finding, unless the title has said it. Evidence follows where data is at stake. */
  readonly causes: readonly string[];
  /** They need no step of their own while the cause lasts. */
  readonly consequences: readonly Finding[];
  /** What to say about the consequences. */
  readonly effects: readonly string[];
  /** The safest way on. Empty while a more urgent problem must be solved first. */
  readonly steps: readonly Step[];
  /** Last resorts and long procedures. Each has a `furtherWay`. */
  readonly furtherSteps: readonly Step[];
  /** Set if one line is enough: the remedy in a few words. */
  readonly lasting: string | undefined;
}

/**
 * Returns the problems in the order in which to solve them.
 * @param findings the result of `advise`
 */
export function problemsOf(findings: readonly Finding[]): Problem[] {
  const causeOf = (finding: Finding): Finding | undefined => findings.find((other) => other !== finding && explains(other, finding));
  const rootOf = (finding: Finding): Finding => {
    const cause = causeOf(finding);
    return cause === undefined ? finding : rootOf(cause);
  };
  const urgent = urgentFindings(findings);
  const worstFirst = findings.toSorted((a, b) => Number(verdictOf(b) === 'bad') - Number(verdictOf(a) === 'bad'));
  const families = Map.groupBy(new Set([...urgent, ...worstFirst]), (finding) => findingTextOf(rootOf(finding)).title);

  const problems: Problem[] = [];
  for (const family of families.values()) {
    const roots = family.filter((finding) => rootOf(finding) === finding) as [Finding, ...Finding[]];
    const consequences = family.filter((finding) => !roots.includes(finding));
    const isDue = urgent.length === 0 || family.some((finding) => urgent.includes(finding));
    const steps = isDue ? newSteps(roots, problems) : [];
    problems.push({
      headline: headlineOf(...roots),
      findings: roots,
      causes: [...new Set(roots.flatMap(causesOf))],
      consequences,
      effects: [...new Set(consequences.map(effectOf))],
      steps: steps.filter(({ furtherWay }) => furtherWay === undefined),
      furtherSteps: steps.filter(({ furtherWay }) => furtherWay !== undefined),
      lasting: FINDINGS[roots[0].code].lasting,
    });
  }
  return problems;
}

/** A step that findings share is listed once. One finding may repeat a step, such as the check after each restart. */
function newSteps(findings: readonly Finding[], earlier: readonly Problem[]): Step[] {
  const listed = new Set(earlier.flatMap(({ steps, furtherSteps }) => [...steps, ...furtherSteps]).map(identityOf));
  const steps: Step[] = [];
  for (const finding of findings) {
    const own = screenStepsOf(finding).filter((step) => !listed.has(identityOf(step)));
    for (const step of own) listed.add(identityOf(step));
    pushAll(steps, own);
  }
  return steps;
}

/** @param findings they share their title */
export function headlineOf(...findings: readonly [Finding, ...Finding[]]): string {
  const subjects = new Set(findings.flatMap(({ subject }) => subject ?? []));
  const { title } = findingTextOf(findings[0]);
  return subjects.size === 0 ? title : `${title} (${[...subjects].join(', ')})`;
}

/** A title is enough, unless a restore would lose something: then the values count. */
function effectOf(finding: Finding): string {
  // The cause has named the errors, which are all that `backups-unknown` knows.
  const hasValues = restoreDangerOf(finding) !== 'no' && finding.code !== 'backups-unknown';
  return hasValues ? (finding.cause ?? finding.measured) : findingTextOf(finding).title;
}

function causesOf(finding: Finding): string[] {
  const { code, measured, cause = measured, evidence = [] } = finding;
  const isDataAtStake = FINDINGS[code].urgent === true || restoreDangerOf(finding) !== 'no';
  return [cause, ...(isDataAtStake ? evidence : [])].filter((sentence) => sentence !== '' && sentence !== findingTextOf(finding).title);
}

/** The remedy stands in if the finding has only further steps, or none. */
function screenStepsOf(finding: Finding): Step[] {
  const steps = stepsWithoutCause(finding);
  const hasFirstStep = steps.some(({ furtherWay }) => furtherWay === undefined);
  return [...(hasFirstStep ? [] : [remedyStepOf(finding)]), ...steps];
}

const STORE_FAILURES: readonly FindingCode[] = ['store-missing', 'store-hangs', 'store-unreachable', 'store-refuses'];
const ABSENCES: readonly FindingCode[] = ['member-down', 'no-spare-member', 'member-unstarted'];

/** These follow from each other in one direction only, so no chain of causes is a circle. */
function explains(cause: Finding, finding: Finding): boolean {
  const { code, role } = finding;
  if (role === 'cause') return false;
  if (role === 'symptom') return cause.role === 'cause';
  if (isOutage(cause)) return needsEtcd(finding);
  if (STORE_FAILURES.includes(cause.code)) return needsStore(finding, cause);
  if (cause.code === 'copies-missing') return finding.hasRecentCopy === true;
  if (ABSENCES.includes(cause.code)) return code === 'maintenance-refused';
  if (cause.code === 'no-space') return FOLLOW_NO_SPACE.includes(code);
  return cause.code === 'writes-left-behind' && code === 'generation-unaccepted';
}

const FOLLOW_NO_SPACE: readonly FindingCode[] = [
  'quota-near',
  'quota-soon',
  'full-of-data',
  'live-data-grows',
  'defragmentation-due',
  'maintenance-refused',
];

const FOLLOW_OUTAGE: readonly FindingCode[] = ['no-backup', 'changes-behind', 'maintenance-failed', 'maintenance-refused'];

function needsEtcd({ code, subject, isShortfall, isUnsigned }: Finding): boolean {
  // With a subject, one store or one unit has a fault of its own.
  if (code === 'too-old' || code === 'backup-failed') return subject === undefined && isShortfall !== true;
  return FOLLOW_OUTAGE.includes(code) && isUnsigned !== true;
}

/** Without a recent backup in any store, taking one is a step of its own. */
function needsStore({ code, subject, hasRecentCopy }: Finding, failure: Finding): boolean {
  if (code === 'backups-unknown' || hasRecentCopy === true) return true;
  if (subject === undefined || subject !== failure.subject) return false;
  const isMilderFailure = STORE_FAILURES.indexOf(code) > STORE_FAILURES.indexOf(failure.code);
  return isMilderFailure || code === 'too-old' || code === 'copies-missing';
}
