/** What the probe alone shows about the quota, if etcd is too slow for the further calls. Pure. */
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, MemberStatus } from '../../etcd/types.ts';
import { quotaShareOf } from '../../maintenance/planner/thresholds.ts';
import { memberText } from '../../util/names.ts';
import { formatBytes } from '../../util/units.ts';
import { probedAlarm } from '../assessment/alarms.ts';
import type { CheckReport, Finding } from '../types.ts';
import { LIMITS } from './evaluate.ts';

export function evaluateProbedQuota(view: ClusterView): Pick<CheckReport, 'measured' | 'findings'> {
  const alarm = probedAlarm('NOSPACE', view);
  const [fullest] = statusesOf(view).toSorted((a, b) => usedShareOf(b) - usedShareOf(a) || b.dbSize - a.dbSize);
  if (fullest === undefined) return { measured: 'the database sizes are unknown', findings: alarm };
  const measured = sizeText(fullest);
  const near: Finding[] = usedShareOf(fullest) > LIMITS.near ? [{ code: 'quota-near', subject: fullest.name, measured }] : [];
  return { measured, findings: alarm.length > 0 ? alarm : near };
}

/** Only etcd 3.6.6 and later report their quota in the status. */
function quotaOf({ dbSizeQuota = 0 }: MemberStatus): number | undefined {
  return dbSizeQuota > 0 ? dbSizeQuota : undefined;
}

/** Free pages do not count, because maintenance may keep them on purpose. */
function usedShareOf(status: MemberStatus): number {
  const { dbSizeInUse } = status;
  return quotaShareOf({ dbSize: dbSizeInUse, dbSizeInUse, quotaBytes: quotaOf(status) });
}

function sizeText(status: MemberStatus): string {
  const { name, endpoint, dbSize, dbSizeInUse } = status;
  const size = `${memberText(name || endpoint)} has ${formatBytes(dbSize)}, of which ${formatBytes(dbSizeInUse)} are in use`;
  const quota = quotaOf(status);
  return quota === undefined ? size : `${size}; its quota is ${formatBytes(quota)}`;
}
