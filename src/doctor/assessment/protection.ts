/** Decides whether a cluster is protected. `status`, its exit code, the status page and the systemd status only print the result. */
import { FINDINGS, type FindingCode } from '../../telemetry/findings/findings.ts';
import type { RestoreDanger } from '../../telemetry/findings/types.ts';
import { evaluateRejections } from '../backups/evaluate.ts';
import { type BackupFacts, hasRecentCopy } from '../backups/facts.ts';
import type { Finding } from '../types.ts';

/** `limited` and `exposed` follow from the worst `endangersRestore` of the findings. `unknown`: the backups are off, or not listed. */
export type ProtectionState = 'protected' | 'limited' | 'exposed' | 'unknown';

export interface Protection {
  readonly state: ProtectionState;
  /** The findings that leave the cluster exposed. */
  readonly causes: readonly Finding[];
}

/** With a recent backup in another store, these only mean that one store is behind, unless it has been for too long. */
export const ONE_STORE_CODES: ReadonlySet<FindingCode> = new Set(['no-backup', 'backups-unknown', 'too-old', 'store-missing']);

export function protectionOf(findings: readonly Finding[], backups: BackupFacts | undefined, nowMs: number): Protection {
  const isOnlyBehind = backups !== undefined && hasRecentCopy(backups, nowMs) && evaluateRejections(backups, nowMs).length === 0;
  const isCovered = ({ code }: Finding): boolean => isOnlyBehind && ONE_STORE_CODES.has(code);
  const causes = findings.filter((finding) => restoreDangerOf(finding) === 'yes' && !isCovered(finding));
  if (causes.length > 0) return { state: 'exposed', causes };
  if (backups === undefined) return { state: 'unknown', causes };
  return { state: findings.some((finding) => restoreDangerOf(finding) !== 'no') ? 'limited' : 'protected', causes };
}

/**
 * A failed attempt leaves the newest backup as it is. A backup with a shortfall replaces it, and lacks something. If that
 * stops a restore, another finding says so, such as `identity-mismatch`, or `too-old` for backups that nobody trusts.
 */
export function restoreDangerOf({ code, isShortfall, lacksData }: Pick<Finding, 'code' | 'isShortfall' | 'lacksData'>): RestoreDanger {
  if (lacksData === true) return 'yes';
  return isShortfall === true ? 'partly' : (FINDINGS[code].endangersRestore ?? 'no');
}
