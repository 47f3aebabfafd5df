/** Summarizes the status of one cluster, for the overview of all clusters. */
import { idleDirectoriesOf } from '../../doctor/assessment/backups.ts';
import { verdictOf, worst } from '../../doctor/report.ts';
import { count } from '../../util/plural.ts';
import { formatAgo } from '../../util/units.ts';
import type { ClusterSummary } from '../command.ts';
import { headlinesOf } from './findings-text.ts';
import { protectionOf } from './protection.ts';
import type { StatusReport } from './report.ts';

/** The state is that of the worst thing that the details show, and the line names all of them. */
export function statusSummaryOf(report: StatusReport): ClusterSummary {
  const { advised } = report.advice;
  const { reasons, warnings } = headlinesOf(advised, report.faults);
  if (reasons.length > 0) return { state: 'bad', line: [...reasons, report.daemon?.absence].filter(Boolean).join('; ') };
  const [concerns, unknowns] = [[...warnings, ...concernsOf(report)], unknownsOf(report)];
  const state = worst([...advised.map(verdictOf), concerns.length > 0 ? 'warn' : 'ok', unknowns.length > 0 ? 'unknown' : 'ok']);
  return { state, line: [...concerns, ...unknowns].join('; ') || healthText(report) };
}

/** These are no findings, because they are not overdue yet, or because only a command can see them. */
function concernsOf({ daemon, work, stores, maintenance }: StatusReport): string[] {
  const listed = stores.kind === 'listed' ? stores : undefined;
  const idle = listed === undefined ? [] : idleDirectoriesOf(listed.facts);
  const behind = listed?.inventory.stores.filter(({ store, missing }) => missing > 0 && !idle.includes(store)) ?? [];
  const drills = listed === undefined ? [] : protectionOf(listed.catalog).drills;
  return [
    daemon?.absence,
    daemon?.schedule.difference !== undefined && 'the daemon does not follow this configuration',
    work?.lock?.stuckWith !== undefined && 'the cluster lock is stuck',
    !(maintenance instanceof Error) && maintenance.observation.state.past.failure !== undefined && 'the last maintenance round failed',
    ...behind.map(({ store, missing }) => `store ${store} lacks ${count(missing, 'copy', 'copies')}`),
    ...drills.map(({ store, failure }) => failure !== undefined && `the drill of ${store} failed`),
  ].filter((concern) => typeof concern === 'string');
}

function unknownsOf({ work, stores, maintenance, disks }: StatusReport): string[] {
  const unlisted = stores.kind === 'listed' ? stores.catalog.unreachable : [];
  return [
    work?.error !== undefined && 'it is unknown whether a daemon is active',
    maintenance instanceof Error && 'the state of maintenance is unknown',
    disks.unchecked.length > 0 && "a member's disk was not checked",
    ...unlisted.map(({ store }) => `the backups in store ${store} are unknown`),
  ].filter((unknown) => unknown !== false);
}

function healthText({ etcd, stores, nowMs }: StatusReport): string {
  const view = etcd.kind === 'probed' ? etcd.view : undefined;
  const latest = stores.kind === 'listed' ? protectionOf(stores.catalog, view).latest : undefined;
  const facts = [
    view && count(view.members.length, 'member'),
    latest && `newest verified backup ${formatAgo(nowMs - Date.parse(latest.time))}`,
    stores.kind === 'off' && 'backups are off',
    stores.kind === 'skipped' && 'backups were not checked',
  ];
  return facts.filter(Boolean).join(', ');
}
