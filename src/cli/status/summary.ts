/** Summarizes the status of one cluster, for the overview of all clusters. */
import { count } from '../../util/plural.ts';
import { formatAgo } from '../../util/units.ts';
import type { ClusterSummary } from '../command.ts';
import { headlinesOf } from './findings-text.ts';
import { protectionOf } from './protection.ts';
import type { StatusReport } from './report.ts';

export function statusSummaryOf(report: StatusReport): ClusterSummary {
  const { reasons, warnings } = headlinesOf(report.advice.advised, report.faults);
  if (reasons.length > 0) return { state: 'bad', line: reasons.join('; ') };
  if (warnings.length > 0) return { state: 'warn', line: warnings.join('; ') };
  return { state: 'ok', line: healthText(report) };
}

function healthText({ etcd, stores, nowMs }: StatusReport): string {
  const view = etcd.kind === 'probed' ? etcd.view : undefined;
  const latest = stores.kind === 'listed' ? protectionOf(stores.catalog, view).latest : undefined;
  const facts = [
    view && count(view.members.length, 'member'),
    latest && `newest verified backup ${formatAgo(nowMs - Date.parse(latest.time))}`,
    stores.kind === 'off' && 'backups are off',
  ];
  return facts.filter(Boolean).join(', ');
}
