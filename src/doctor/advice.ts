/**
 * Decides what the operator should do next. `doctor`, `status`, the status page, /readyz and
 * notifications show these steps. The planners are consulted first, so that no printed command is refused. Pure.
 */
import { FINDINGS, type FindingCode } from '../telemetry/findings/findings.ts';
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
import { OUTAGE_CODES } from './urgency.ts';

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
