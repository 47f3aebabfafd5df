/** Decides which findings and steps come first. It loads no planner, because an idle daemon has it in memory. Pure. */
import type { Step } from '../step.ts';
import { CERTIFICATE_FAULT_CODES } from '../telemetry/findings/certificates.ts';
import { FINDINGS, type FindingCode, findingTextOf } from '../telemetry/findings/findings.ts';
import { isOutage } from './assessment/outage.ts';
import type { Finding } from './types.ts';

/** The most urgent codes come first. While any of them is present, the steps of all other findings can wait. */
const URGENT: readonly (readonly FindingCode[])[] = [
  // Certificate problems can be the reason why members cannot connect to each other.
  CERTIFICATE_FAULT_CODES,
  // The steps for an outage start or restart members.
  ['cluster-disputed', 'force-new-cluster-set', 'cluster-unreachable', 'no-quorum'],
  ['cluster-split', 'foreign-member', 'corrupt-alarm', 'members-disagree', 'members-diverged', 'writes-time-out'],
  ['writes-left-behind'],
  ['defrag-paused', 'no-space', 'quota-near'],
  ['patroni-waiting'],
  ['no-spare-member', 'member-down', 'member-unstarted'],
  [
    'backups-hidden',
    'store-missing',
    'store-hangs',
    'store-refuses',
    'backups-stopped',
    'backups-unknown',
    'no-backup',
    'too-old',
    'newest-suspect',
    'verification-failed',
    'changes-broken',
    'drill-failed',
  ],
  ['generation-unaccepted', 'certificate-expires-very-soon', 'endpoint-silent', 'member-disk-low'],
];
export const OUTAGE_CODES: ReadonlySet<FindingCode> = new Set(URGENT.slice(0, 2).flat());
/** A member that is started on a full disk exits again. */
const URGENT_IN_OUTAGE: readonly FindingCode[] = [...OUTAGE_CODES, 'member-disk-low'];

/**
 * Returns the next steps in order.
 * @param findings the result of `advise`
 */
export function nextSteps(findings: readonly Finding[]): Step[] {
  const urgent = urgentFindings(findings).flatMap(stepsOf);
  const steps = urgent.length > 0 ? urgent : findings.flatMap(({ steps: own = [], ...finding }) => withReason(own, finding));
  return [...new Map(steps.map((step) => [identityOf(step), step])).values()];
}

/** Returns the findings for which all others wait, the most urgent first. */
export function urgentFindings(findings: readonly Finding[]): Finding[] {
  // While two clusters run, nothing else is repaired: not even a lost quorum.
  const twoClusters = findings.filter(({ code }) => FINDINGS[code].urgent === true);
  if (twoClusters.length > 0) return twoClusters;
  const codes = findings.some(isOutage) ? URGENT_IN_OUTAGE : URGENT.flat();
  const causes = findings.filter(({ role }) => role === 'cause');
  const open = findings.filter((finding) => finding.role === undefined && !isCovered(finding, findings));
  return [...causes, ...codes.flatMap((code) => open.filter((finding) => urgencyOf(finding) === code))];
}

/** Findings can share a step. */
export function identityOf({ title, where, commands }: Step): string {
  return JSON.stringify([title, where, commands]);
}

/** Whether the steps of another finding include those of this one, after the way back to the newest data. */
function isCovered({ code, emptied, newerData }: Finding, findings: readonly Finding[]): boolean {
  const leftBehind = findings.filter((finding) => finding.code === 'writes-left-behind');
  const hasWayBack = leftBehind.some((finding) => finding.newerData !== undefined);
  if (code === 'writes-left-behind') return emptied !== undefined && newerData === undefined && hasWayBack;
  return code === 'generation-unaccepted' && leftBehind.length > 0;
}

/** The way back from an emptied cluster precedes the advice to take a backup. */
function urgencyOf({ code, emptied }: Finding): FindingCode {
  return emptied === undefined ? code : 'writes-left-behind';
}

/** A finding without steps gets its remedy as a manual step. */
function stepsOf(finding: Finding): readonly Step[] {
  const { steps = [] } = finding;
  return withReason(steps.length > 0 ? steps : [remedyStepOf(finding)], finding);
}

export function remedyStepOf(finding: Finding): Step {
  const { remedy, remedyParts } = finding;
  const { act, actParts } = findingTextOf(finding);
  const [action, ...notes] = remedy === undefined ? (actParts ?? [act]) : (remedyParts ?? [remedy]);
  return { title: titleOf(action), commands: [], notes, decision: true };
}

/** A title starts in lower case and has no period. An acronym such as `CA` keeps its case. */
function titleOf(sentence: string): string {
  return sentence.replace(/^[A-Z](?![A-Z\d])/, (letter) => letter.toLowerCase()).replace(/\.$/, '');
}

function withReason([first, ...others]: readonly Step[], { code, measured }: Omit<Finding, 'steps'>): readonly Step[] {
  if (first === undefined) return [];
  return [first.why === undefined ? { ...first, why: measured === '' ? FINDINGS[code].title : measured } : first, ...others];
}
