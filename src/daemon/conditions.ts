/** Selects the problems for which the daemon sends notifications. */
import type { Finding } from '../doctor/types.ts';
import type { ReadyReport } from '../http/types.ts';
import type { Condition } from '../notify/types.ts';
import { FINDINGS, type FindingCode } from '../telemetry/findings/findings.ts';
import type { FindingText } from '../telemetry/findings/types.ts';
import type { ClusterStatus } from './cluster-runner.ts';
import { passingFindings } from './findings.ts';
import { FIRST_LOOK } from './other-clusters.ts';

/** In these states, the daemon cannot send a notification. */
const NOT_SENT: ReadonlySet<string> = new Set<FindingCode>(['stopping', 'scheduler-stuck']);

/** These are notified only if they persist, because a store outage of a few minutes does no harm here. */
const PATIENT: ReadonlySet<string> = new Set<FindingCode>(['watch-incomplete']);

/** @param findings per cluster, from `findingsOf`. They contribute the problems that do not affect readiness. */
export function conditionsOf(
  clusters: readonly ClusterStatus[],
  report: ReadyReport,
  findings: Readonly<Record<string, readonly Finding[]>> = {},
): Condition[] {
  // Until the stores are listed, the daemon does not know whether there are backups.
  const listed = new Set(clusters.filter(({ survey }) => survey !== undefined).map(({ cluster }) => cluster));
  const reasons = report.reasons
    .filter(({ cluster, code }) => !NOT_SENT.has(code) && (code !== 'no-backup' || listed.has(cluster ?? '')))
    .filter(({ code, message }) => code !== 'watch-incomplete' || message !== FIRST_LOOK)
    .map(({ cluster, code, message }): Condition => ({
      cluster,
      code,
      severity: severityOf(code),
      text: message,
      steps: findings[cluster ?? '']?.find((finding) => finding.code === code)?.steps,
      ...(PATIENT.has(code) ? { patient: true } : {}),
    }));
  const warnings = clusters.flatMap((status) => {
    const { cluster } = status;
    const passing = passingFindings(status);
    const known = new Set(passing.map(({ code }) => code));
    const others = (findings[cluster] ?? []).filter(({ code }) => FINDINGS[code].unready !== true && !known.has(code));
    return [...passing, ...others].map(({ code, measured, steps }): Condition => {
      const condition = { cluster, code, severity: severityOf(code), text: measured, steps };
      return code === 'backup-failed' ? condition : { ...condition, patient: true };
    });
  });
  return [...reasons, ...warnings];
}

function severityOf(code: string): Condition['severity'] {
  const texts: Readonly<Record<string, FindingText | undefined>> = FINDINGS;
  return texts[code]?.verdict === 'warn' ? 'warning' : 'critical';
}
