/** Checks that restored members will accept writes. etcd raises NOSPACE only when it rejects the first one. */
import type { MaintenanceConfig } from '../../config/types.ts';
import { withMember } from '../../etcd/client/member-client.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterAccess, MemberStatus } from '../../etcd/types.ts';
import { type MetricsReader, openMetrics } from '../../maintenance/observe/metrics.ts';
import { quotaBytesOf, sufficientQuotaOf } from '../../platform/quota-setting.ts';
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
  const found = await Promise.all(compared.members.map((member) => findExcess(member, access, metrics, signal)));
  signal.throwIfAborted();
  const silent = compared.members.filter((_, index) => found[index] === 'silent');
  const notes = [...compared.notes, ...silent.map(({ name }) => `the quota of ${name} was not checked, because it has stopped responding`)];
  const excesses = found.filter((excess) => typeof excess === 'object');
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

async function findExcess(
  { name, endpoint }: RestoredMember,
  access: ClusterAccess,
  metrics: MetricsReader,
  signal: AbortSignal,
): Promise<Excess | 'silent' | undefined> {
  if (endpoint === undefined) return undefined;
  const status = await withMember(access, endpoint, (client) => client.status(signal)).catch(() => undefined);
  if (status === undefined) return 'silent';
  const quota = await fetchQuota(status, metrics, signal);
  if (quota === undefined || status.dbSize < quota) return undefined;
  return { name, dbSize: status.dbSize, quota, hasAlarm: status.alarms.some(({ type }) => type === 'NOSPACE') };
}

function describeExcesses(excesses: readonly Excess[]): string {
  const names = excesses.map(({ name }) => name).join(', ');
  const bytes = Math.max(...excesses.map(({ dbSize }) => dbSize));
  const smallest = Math.min(...excesses.map(({ quota }) => quota));
  const disarm = excesses.some(({ hasAlarm }) => hasAlarm) ? ', then run `etcdctl alarm disarm`' : '';
  const cause = `the database has ${formatBytes(bytes)}, which exceeds the quota of ${formatBytes(smallest)} on member ${names}`;
  return `${cause}: restart etcd there with a quota-backend-bytes of ${sufficientQuotaOf(bytes)} or more${disarm}`;
}

/** @returns undefined if neither the status nor the metrics of the member report its quota */
export async function fetchQuota(status: MemberStatus, metrics: MetricsReader, signal: AbortSignal): Promise<number | undefined> {
  if (status.dbSizeQuota !== undefined) return quotaBytesOf(status.dbSizeQuota);
  const member = { id: hex(status.memberId), isSilent: false };
  const reading = await metrics.read(status.endpoint, { signal, member }).catch(() => undefined);
  return reading?.quotaBytes === undefined ? undefined : quotaBytesOf(reading.quotaBytes);
}
