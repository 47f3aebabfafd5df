/** Selects the problems that the daemon notifies. */
import type { Finding } from '../../doctor/types.ts';
import type { ReadyReport } from '../../http/types.ts';
import type { Condition } from '../../notify/types.ts';
import { codesWhere, FINDINGS } from '../../telemetry/findings/findings.ts';
import type { FindingText } from '../../telemetry/findings/types.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import { deadEndpointFindings, deadVoterFindings, transientFindings } from './findings.ts';

const UNSENDABLE_CODES: ReadonlySet<string> = new Set(codesWhere(({ notify }) => notify === 'never'));
const IMMEDIATE_CODES: ReadonlySet<string> = new Set(codesWhere(({ notify }) => notify === 'at-once'));
const DELAYED_CODES: ReadonlySet<string> = new Set(codesWhere(({ notify }) => notify === 'if-lasting'));
const STANDBY_CODES: ReadonlySet<string> = new Set(codesWhere(({ standby }) => standby));
const STANDBY_ONLY_CODES: ReadonlySet<string> = new Set(codesWhere(({ foundBy }) => foundBy === 'standby'));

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
    .filter(({ cluster, code }) => code !== 'no-backup' || listed.has(cluster ?? ''))
    .filter(({ code }) => code !== 'watch-incomplete' || !isFirstScanPending)
    .map(({ cluster, code, message, unreached }): Condition => ({
      cluster,
      code,
      severity: severityOf(code),
      text: message,
      steps: findings[cluster ?? '']?.find((finding) => finding.code === code)?.steps,
      subjects: subjectsOf(findings[cluster ?? '']?.filter((finding) => finding.code === code) ?? []),
      ...(unreached && { isLocal: true }),
      ...delayOf(code),
    }));
  const warnings = clusters.flatMap((status) => {
    const { cluster } = status;
    const transient = transientFindings(status);
    const known = new Set(transient.map(({ code }) => code));
    // These have had their time to come back.
    const dead = [...deadVoterFindings(status), ...deadEndpointFindings(status)];
    const lasting = new Set(dead.map(({ code }) => code));
    const others = (findings[cluster] ?? []).filter(({ code }) => FINDINGS[code].unready !== true && !known.has(code));
    return [...transient, ...others].map((finding): Condition => {
      const { code, measured, steps } = finding;
      const condition = { cluster, code, severity: severityOf(code), text: measured, steps, subjects: subjectsOf([finding]) };
      if (STANDBY_ONLY_CODES.has(code)) return { ...condition, isFromStandby: true };
      return lasting.has(code) ? condition : { ...condition, ...delayOf(code) };
    });
  });
  return [...reasons, ...warnings].filter(({ code }) => !UNSENDABLE_CODES.has(code));
}

function delayOf(code: string): Pick<Condition, 'urgent' | 'transient'> {
  if (IMMEDIATE_CODES.has(code)) return { urgent: true };
  return DELAYED_CODES.has(code) ? { transient: true } : {};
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
