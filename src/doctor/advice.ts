/**
 * Decides what the operator should do next, and in which order. `doctor`, `status`, the status page, /readyz and
 * notifications show these steps. The planners are consulted first, so that no printed command is refused. Pure.
 */
import { CERTIFICATE_FAULT_CODES } from '../telemetry/findings/certificates.ts';
import { FINDINGS, type FindingCode, findingTextOf } from '../telemetry/findings/findings.ts';
import { LEADERSHIP_FINDINGS } from '../telemetry/findings/members.ts';
import { QUOTA_FINDINGS } from '../telemetry/findings/quota.ts';
import { UPGRADE_FINDINGS } from '../telemetry/findings/upgrade.ts';
import type { Step } from '../step.ts';
import { withCommands } from '../suggest/complete.ts';
import { acceptSteps, dataSteps, leftBehindSteps, writeSteps } from './advice/data.ts';
import { disputeSteps } from './advice/dispute.ts';
import { absenceSteps, learnerSteps, quorumSteps, foreignMemberSteps, unreachableSteps } from './advice/members.ts';
import { suspectSteps } from './advice/recover.ts';
import { diskSteps, spaceSteps } from './advice/space.ts';
import type { Adviser, AdviceFacts } from './advice/types.ts';
import { withPodAdvice } from './advice/volumes.ts';
import { isOutage } from './assessment/outage.ts';
import type { Finding } from './types.ts';

const backupSteps: Adviser = ({ measured }, { warden }) => [
  { title: 'take a backup', why: measured, commands: [warden('backup')], answer: '"complete"' },
];

/** Only a newer backup ends a shortfall, even if its cause is gone. */
const shortfallSteps: Adviser = (finding, facts) => {
  if (finding.isShortfall !== true) return finding.steps ?? [];
  return backupSteps(finding, facts).map((step) => ({ ...step, title: 'take a backup once the cause is fixed' }));
};

/** Findings that are not listed here provide their own steps. */
const ADVISERS: Partial<Record<FindingCode, Adviser>> = {
  'no-quorum': quorumSteps,
  'cluster-unreachable': unreachableSteps,
  'cluster-disputed': disputeSteps,
  'foreign-member': foreignMemberSteps,
  'corrupt-alarm': dataSteps,
  'members-disagree': dataSteps,
  'members-diverged': dataSteps,
  'writes-time-out': writeSteps,
  'no-space': spaceSteps,
  'defrag-paused': diskSteps,
  'defrag-lacks-space': diskSteps,
  'no-spare-member': absenceSteps,
  'member-down': absenceSteps,
  'member-unstarted': absenceSteps,
  'learner-left': learnerSteps,
  'no-backup': backupSteps,
  'too-old': backupSteps,
  'backup-failed': shortfallSteps,
  'verification-failed': backupSteps,
  'changes-broken': backupSteps,
  'newest-suspect': suspectSteps,
  'generation-unaccepted': acceptSteps,
  'writes-left-behind': leftBehindSteps,
};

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
const OUTAGE_CODES: ReadonlySet<FindingCode> = new Set(URGENT.slice(0, 2).flat());

/** These findings are not actionable without quorum. */
const NEEDS_QUORUM: ReadonlySet<string> = new Set(
  [LEADERSHIP_FINDINGS, QUOTA_FINDINGS, UPGRADE_FINDINGS].flatMap((table) => Object.keys(table)),
);

/**
 * Attaches to each finding the steps that apply to the current state of this cluster.
 * @param hasOutage whether any finding, including one of another check, reports an outage
 */
export function advise(findings: readonly Finding[], facts: AdviceFacts, hasOutage = findings.some(isOutage)): Finding[] {
  return findings
    .filter(({ code }) => !hasOutage || code === 'no-space' || !NEEDS_QUORUM.has(code))
    .map((finding) => {
      // The flags of this host do not fit a step on another host.
      const complete = (step: Step): Step => (step.where === undefined ? withCommands(step, facts.complete) : step);
      if (finding.role !== undefined) return { ...finding, steps: finding.steps?.map(complete) ?? [] };
      if (finding.isFinal === true && (!hasOutage || FINDINGS[finding.code].verdict === 'bad'))
        return { ...finding, steps: finding.steps?.map(complete) ?? [] };
      if (hasOutage && !OUTAGE_CODES.has(finding.code)) return { ...finding, steps: [] };
      const steps = ADVISERS[finding.code]?.(finding, facts) ?? finding.steps ?? [];
      const advised = withPodAdvice({ ...finding, steps }, facts);
      return { ...advised, steps: advised.steps?.map((step) => withCommands(step, (line) => facts.complete(line))) ?? [] };
    });
}

/**
 * Returns the next steps in order.
 * @param findings the result of {@link advise}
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
  const codes = findings.some(isOutage) ? [...OUTAGE_CODES] : URGENT.flat();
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
