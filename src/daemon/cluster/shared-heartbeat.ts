/** Decides whether a cluster keeps the daemon from pinging a heartbeat URL that it shares with others. Pure. */
import { hasOnlyDirectories, isAboutAge } from '../../doctor/assessment/backups.ts';
import type { FindingCode } from '../../telemetry/findings/findings.ts';
import type { ClusterStatus } from './controller.ts';
import { assessStoredBackups } from './protection-tracker.ts';

/** With a URL of its own, the cluster would send no ping while it has one of these. */
const SILENCING_CODES: ReadonlySet<FindingCode> = new Set([
  'backup-failed',
  'no-backup',
  'too-old',
  'backups-unknown',
  'newest-suspect',
  'generation-unaccepted',
]);

/** Whether the last backup of the cluster is known to have been no success, or the next one is overdue. */
export function withholdsHeartbeat(status: ClusterStatus, nowMs: number): boolean {
  const { inventory, listingError, newest, lastError } = status;
  const isUnknown = [inventory, listingError, newest, lastError].every((fact) => fact === undefined);
  if (isUnknown) return false;
  const { findings, backups } = assessStoredBackups(status, nowMs);
  const isNewestPartial = backups?.newest?.id !== backups?.newestComplete?.id;
  const counted = isServedByActiveDaemon(status, nowMs) ? findings.filter((finding) => !isAboutAge(finding)) : findings;
  return isNewestPartial || counted.some(({ code }) => SILENCING_CODES.has(code));
}

/** With a directory on each host, a standby sees none of the new backups, but etcd records them. */
function isServedByActiveDaemon({ leadership, lastServedMs, maxAgeMs, inventory }: ClusterStatus, nowMs: number): boolean {
  if (leadership?.role !== 'standby' || lastServedMs === undefined) return false;
  return hasOnlyDirectories(inventory) && nowMs - lastServedMs <= maxAgeMs;
}
