/** Checks that restored members will accept writes. etcd raises NOSPACE only when it rejects the first one. */
import type { MaintenanceConfig } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, MemberStatus } from '../../etcd/types.ts';
import { type MetricsReader, openMetrics } from '../../maintenance/observe/metrics.ts';
import { quotaBytesOf, sufficientQuotaOf } from '../../platform/quota-setting.ts';
import { maximum, minimum } from '../../util/values.ts';
import { formatBytes } from '../../util/units.ts';
import type { RestoredCheck, RestoredMember } from './types.ts';

/** Adds the members that exceed their quota to a comparison. A quota that cannot be read does not change the outcome. */
export async function checkQuotas(
  compared: RestoredCheck,
  access: ClusterAccess,
  config: MaintenanceConfig['metrics'],
  signal: AbortSignal,
): Promise<RestoredCheck> {
  const metrics = openMetrics(access, config);
  const checks = await Promise.all(compared.members.map((member) => checkMember(member, access, metrics, signal)));
  signal.throwIfAborted();
  const notes = [...compared.notes, ...checks.flatMap(({ note }) => note ?? [])];
  const excesses = checks.flatMap(({ excess }) => excess ?? []);
  if (excesses.length === 0) return { ...compared, notes };

  const isDataRight = compared.outcome === 'restored' || compared.outcome === 'agreed';
  return {
    ...compared,
    notes,
    outcome: isDataRight ? 'no-space' : compared.outcome,
    reasons: [...compared.reasons, describeExcesses(excesses)],
  };
}

interface Excess {
  readonly name: string;
  readonly dbSize: number;
  readonly quota: number;
  readonly hasAlarm: boolean;
}

async function checkMember(
  { name, endpoint }: RestoredMember,
  access: ClusterAccess,
  metrics: MetricsReader,
  signal: AbortSignal,
): Promise<{ readonly excess?: Excess; readonly note?: string }> {
  if (endpoint === undefined) return {};
  const status = await withMember(access, endpoint, (client) => client.status(signal)).catch(() => undefined);
  if (status === undefined) return { note: `the quota of ${name} was not checked, because it has stopped responding` };
  const { quota, error = 'they do not show it' } = await fetchQuota(status, metrics, signal);
  if (quota === undefined) return { note: `the quota of ${name} was not checked, because only its metrics report it: ${error}` };
  if (status.dbSize < quota) return {};
  return { excess: { name, dbSize: status.dbSize, quota, hasAlarm: status.alarms.some(({ type }) => type === 'NOSPACE') } };
}

function describeExcesses(excesses: readonly Excess[]): string {
  const names = excesses.map(({ name }) => name).join(', ');
  const bytes = maximum(excesses.map(({ dbSize }) => dbSize));
  const smallest = minimum(excesses.map(({ quota }) => quota));
  const disarm = excesses.some(({ hasAlarm }) => hasAlarm) ? ', then run `etcdctl alarm disarm`' : '';
  const cause = `the database has ${formatBytes(bytes)}, which exceeds the quota of ${formatBytes(smallest)} on member ${names}`;
  return `${cause}: restart etcd there with a quota-backend-bytes of ${sufficientQuotaOf(bytes)} or more${disarm}`;
}

interface ReportedQuota {
  /** Undefined if neither the status nor the metrics of the member report it. */
  readonly quota: number | undefined;
  /** Why the metrics cannot be read. */
  readonly error?: string;
}

export async function fetchQuota(status: MemberStatus, metrics: MetricsReader, signal: AbortSignal): Promise<ReportedQuota> {
  if (status.dbSizeQuota !== undefined) return { quota: quotaBytesOf(status.dbSizeQuota) };
  const member = { id: hex(status.memberId), isSilent: false };
  try {
    const { quotaBytes } = await metrics.read(status.endpoint, { signal, member });
    return { quota: quotaBytes === undefined ? undefined : quotaBytesOf(quotaBytes) };
  } catch (error) {
    return { quota: undefined, error: asError(error).message };
  }
}
