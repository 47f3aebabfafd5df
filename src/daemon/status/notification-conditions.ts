/** Selects the problems for which the daemon sends notifications. */
import type { Finding } from '../../doctor/types.ts';
import type { ReadyReport } from '../../http/types.ts';
import type { Condition } from '../../notify/types.ts';
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import { CERTIFICATE_FINDINGS } from '../../telemetry/findings/certificates.ts';
import { MEMBER_FINDINGS } from '../../telemetry/findings/members.ts';
import { RECOVERY_FINDINGS } from '../../telemetry/findings/recovery.ts';
import type { FindingText } from '../../telemetry/findings/types.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { deadEndpointFindings, deadVoterFindings, transientFindings } from './cluster-findings.ts';

/** In these states, the daemon cannot send a notification. */
const UNSENDABLE_CODES: ReadonlySet<string> = new Set<FindingCode>(['stopping', 'scheduler-stuck']);

/** These leave the daemon ready, but cannot wait for the long delay. */
const PROMPT_CODES: readonly FindingCode[] = ['backup-failed', 'backups-lost', 'member-disk-low'];

/** These are notified only if they persist, because a store outage of a few minutes does no harm here. */
const DELAYED_CODES: ReadonlySet<string> = new Set<FindingCode>(['watch-incomplete']);

/** A standby probes the members, runs the doctor and lists the stores. It does not maintain, prune, drill or record. */
const STANDBY_CODES: ReadonlySet<string> = new Set([
  ...[MEMBER_FINDINGS, RECOVERY_FINDINGS, CERTIFICATE_FINDINGS].flatMap(Object.keys),
  ...(['no-space', 'no-backup', 'too-old', 'backups-unknown', 'backup-failed', 'store-unreachable'] satisfies FindingCode[]),
]);

export function isCheckedByStandby(code: string): boolean {
  return STANDBY_CODES.has(code);
}

/**
 * @param findings per cluster, from `findingsOf`. They contribute the problems that do not affect readiness.
 * @param options.isFirstScanPending cluster discovery has no result yet, which is not a problem
 */
export function conditionsOf(
  clusters: readonly ClusterStatus[],
  report: ReadyReport,
  findings: Readonly<Record<string, readonly Finding[]>> = {},
  { isFirstScanPending = false } = {},
): Condition[] {
  // Until the stores are listed, the daemon does not know whether there are backups.
  const listed = new Set(clusters.filter(({ inventory }) => inventory !== undefined).map(({ cluster }) => cluster));
  const reasons = report.reasons
    .filter(({ cluster, code }) => !UNSENDABLE_CODES.has(code) && (code !== 'no-backup' || listed.has(cluster ?? '')))
    .filter(({ code }) => code !== 'watch-incomplete' || !isFirstScanPending)
    .map(({ cluster, code, message, unreached }): Condition => ({
      cluster,
      code,
      severity: severityOf(code),
      text: message,
      steps: findings[cluster ?? '']?.find((finding) => finding.code === code)?.steps,
      subjects: subjectsOf(findings[cluster ?? '']?.filter((finding) => finding.code === code) ?? []),
      ...(unreached && { isLocal: true }),
      ...(DELAYED_CODES.has(code) ? { transient: true } : {}),
    }));
  const warnings = clusters.flatMap((status) => {
    const { cluster } = status;
    const transient = transientFindings(status);
    const known = new Set(transient.map(({ code }) => code));
    // These have had their time to come back.
    const dead = [...deadVoterFindings(status), ...deadEndpointFindings(status)];
    const lasting = new Set([...PROMPT_CODES, ...dead.map(({ code }) => code)]);
    const others = (findings[cluster] ?? []).filter(({ code }) => FINDINGS[code].unready !== true && !known.has(code));
    return [...transient, ...others].map((finding): Condition => {
      const { code, measured, steps } = finding;
      const condition = { cluster, code, severity: severityOf(code), text: measured, steps, subjects: subjectsOf([finding]) };
      // A flood of live data can reach the quota within a minute.
      if (FINDINGS[code].urgent === true || code === 'live-data-grows') return { ...condition, urgent: true };
      return lasting.has(code) || FINDINGS[code].advisory === true ? condition : { ...condition, transient: true };
    });
  });
  return [...reasons, ...warnings];
}

/** Undefined unless each finding has a subject. A subject may list several members. */
export function subjectsOf(findings: readonly Finding[]): string[] | undefined {
  if (findings.length === 0 || findings.some(({ subject }) => subject === undefined)) return undefined;
  return findings.flatMap(({ subject = '' }) => subject.split(', '));
}

function severityOf(code: string): Condition['severity'] {
  const texts: Readonly<Record<string, FindingText | undefined>> = FINDINGS;
  return texts[code]?.verdict === 'warn' ? 'warning' : 'critical';
}
