/** Reports the members of a cluster for `status`. */
import { count } from '../../util/words.ts';
import { compareNames } from '../../util/values.ts';
import { formatBytes, formatDurationShort } from '../../util/units.ts';
import { countChanges, leaderHistoryFile, type LeaderCounts } from '../../daemon/cluster/raft-leader-changes.ts';
import { UNHEALTHY_CODES } from '../../doctor/assessment/assess.ts';
import type { Finding } from '../../doctor/types.ts';
import { isUnknown } from '../../etcd/cluster/voters.ts';
import { hex } from '../../etcd/ids.ts';
import { type Absent, absentOf, knownQuorum, labelOf, notesOf } from '../../etcd/cluster/cluster-view.ts';
import type { ClusterView, Member, MemberStatus } from '../../etcd/types.ts';
import { contentText } from '../../maintenance/planner/live-data.ts';
import type { PastDefrag, Quota } from '../../maintenance/planner/types.ts';
import type { MaintenanceReport } from '../../maintenance/status.ts';
import { type Column, table } from '../output/table.ts';
import { colored, labelled, type Text } from '../output/text.ts';

/** A table row, whose fields are also the JSON fields in docs/reference/json.md. */
export interface MemberReport extends Partial<Pick<MemberStatus, 'version' | 'dbSize' | 'dbSizeInUse' | 'revision' | 'raftTerm'>> {
  readonly endpoint: string;
  readonly name: string | undefined;
  readonly id?: string;
  /** `stray` means that the endpoint responds as a member of a different cluster. */
  readonly role: MemberStatus['role'] | 'unreachable' | 'stray';
  readonly quota?: number | undefined;
  readonly quotaSource?: Quota['source'] | undefined;
  /** The fraction of the quota that is used. */
  readonly used?: number | undefined;
  /** The number of raft entries by which this member trails the most advanced member. */
  readonly raftLag?: bigint;
  /** The latency of a linearizable read. Undefined for learners, and if the read failed. */
  readonly readLatencyMs?: number | undefined;
  readonly lastDefrag?: (Pick<PastDefrag, 'tookMs' | 'beforeBytes' | 'afterBytes'> & { readonly time: string }) | undefined;
  readonly alarms: readonly string[];
  readonly error: string | undefined;
}

export interface ClusterReport {
  readonly clusterId: string;
  /** `null` if only learners respond. */
  readonly quorum: boolean | null;
  /** `null` if no daemon on this host monitors the cluster. */
  readonly leaderChanges: { readonly lastHour: number; readonly lastDay: number } | null;
  readonly members: readonly MemberReport[];
  /** Includes the alarms of unreachable and removed members. `memberId` is `0` if etcd reports no member. */
  readonly alarms: readonly { readonly type: string; readonly memberId: string }[];
  readonly notes: readonly string[];
}

/** The daemon writes its state at least once an hour. */
const MAX_STATE_AGE_MS = 2 * 60 * 60_000;

/** Counts recent leader changes, if a daemon on this host has recorded them. Never rejects. */
export async function readLeaderChanges(stateDir: string, cluster: string, nowMs: number): Promise<LeaderCounts | undefined> {
  const { state } = await leaderHistoryFile(stateDir, cluster).read();
  const isMonitored = state.last !== undefined && nowMs - state.last.seenMs < MAX_STATE_AGE_MS;
  return isMonitored ? countChanges(state, nowMs) : undefined;
}

/** @param view must include the results of linearizable reads */
export function reportCluster(view: ClusterView, maintenance: MaintenanceReport | Error, changes?: LeaderCounts): ClusterReport {
  const alarms = view.alarms.map(({ type, memberId }) => ({ type, memberId: hex(memberId) }));
  const present = view.members.flatMap((member) => (member.status === undefined ? [] : [memberReport(member, member.status)]));
  return {
    clusterId: hex(view.clusterId),
    quorum: knownQuorum(view) ?? null,
    leaderChanges: changes === undefined ? null : { lastHour: changes.hour, lastDay: changes.day },
    members: [...present, ...absentOf(view).map(absentReport)].map((member) => withMaintenance(member, maintenance)),
    alarms: alarms.toSorted((a, b) => (`${a.type} ${a.memberId}` < `${b.type} ${b.memberId}` ? -1 : 1)),
    notes: notesOf(view),
  };
}

function memberReport({ readMs, error, lag }: Member, status: MemberStatus): MemberReport {
  const { endpoint, name, memberId, role, version, dbSize, dbSizeInUse, dbSizeQuota, revision, raftTerm, alarms } = status;
  return {
    endpoint,
    name,
    id: hex(memberId),
    role,
    version,
    dbSize,
    dbSizeInUse,
    quota: dbSizeQuota,
    revision,
    raftTerm,
    raftLag: lag ?? 0n,
    readLatencyMs: readMs,
    alarms: alarms.filter((alarm) => alarm.memberId === memberId || alarm.memberId === 0n).map(({ type }) => type),
    error: error?.message,
  };
}

function absentReport({ endpoint, name, error, stray }: Absent): MemberReport {
  if (stray === undefined) return { endpoint, name, role: 'unreachable', alarms: [], error };
  const { memberId, version } = stray;
  // The role and data from the foreign cluster would be misleading here.
  return { endpoint, name, id: hex(memberId), ...(version === '' ? {} : { version }), role: 'stray', alarms: [], error: name && error };
}

/** Adds the maintenance data for a member. There is none for unreachable members. */
export function withMaintenance(member: MemberReport, maintenance: MaintenanceReport | Error): MemberReport {
  const { id = '', dbSize, quota: reported } = member;
  const state = maintenance instanceof Error ? undefined : maintenance.observation.state;
  const known = state?.members.find((one) => one.id === id && one.reachable)?.quota;
  const { bytes: quota, source: quotaSource } = known ?? { bytes: reported, source: reported === undefined ? undefined : 'status' };
  const defrag = state?.past.defrags[id];
  return {
    ...member,
    quota,
    quotaSource,
    // etcd compares the database file size with the quota.
    used: dbSize === undefined || quota === undefined ? undefined : dbSize / quota,
    lastDefrag: defrag && {
      time: new Date(defrag.atMs).toISOString(),
      tookMs: defrag.tookMs,
      beforeBytes: defrag.beforeBytes,
      afterBytes: defrag.afterBytes,
    },
  };
}

/** A version or term that all members share is shown above the table, not in a column. */
interface Row extends Omit<MemberReport, 'version' | 'raftTerm'> {
  readonly version: string | undefined;
  readonly raftTerm: bigint | '' | undefined;
  readonly nowMs: number;
}

const COLUMNS: readonly (Column<Row> & { readonly isDetail?: true })[] = [
  { title: 'MEMBER', value: ({ name }) => name ?? '?' },
  { title: 'ENDPOINT', spare: 6, value: 'endpoint' },
  { title: 'ROLE', value: 'role' },
  { title: 'VERSION', spare: 3, value: 'version' },
  { title: 'SIZE', type: 'bytes', value: 'dbSize' },
  { title: 'IN USE', type: 'bytes', spare: 4, value: 'dbSizeInUse' },
  { title: 'FREE', type: 'bytes', spare: 2, isDetail: true, value: freeBytes },
  { title: 'QUOTA', type: 'number', value: ({ quota, quotaSource }) => (quota === undefined ? quotaSource && 'none' : formatBytes(quota)) },
  { title: 'USED', type: 'number', value: ({ used }) => (used === undefined ? undefined : `${Math.round(used * 100)}%`) },
  { title: 'REVISION', type: 'number', spare: 5, value: 'revision' },
  { title: 'TERM', type: 'number', spare: 7, value: 'raftTerm' },
  { title: 'LAG', type: 'number', spare: 1, isDetail: true, value: 'raftLag' },
  { title: 'READ', type: 'duration', value: 'readLatencyMs' },
  { title: 'DEFRAG', type: 'number', spare: 2, isDetail: true, value: lastDefragText },
  { title: 'ALARMS', isDetail: true, value: ({ alarms }) => alarms.join(' ') || '-' },
];

function freeBytes({ dbSize, dbSizeInUse }: Row): number | undefined {
  return dbSize === undefined || dbSizeInUse === undefined ? undefined : Math.max(0, dbSize - dbSizeInUse);
}

function lastDefragText({ lastDefrag, nowMs }: Row): string | undefined {
  return lastDefrag && `${formatDurationShort(Math.max(0, nowMs - Date.parse(lastDefrag.time)))} ago`;
}

/** Without quorum, even a healthy member fails linearizable reads, so it does not count as faulty. */
function faultyOf({ members, quorum }: ClusterReport): readonly MemberReport[] {
  const isHealthy = ({ role }: MemberReport): boolean => quorum === false && role !== 'unreachable' && role !== 'stray';
  return members.filter((member) => member.error !== undefined && !isHealthy(member));
}

export function unhealthyMembers(report: ClusterReport): string[] {
  return faultyOf(report).map(({ name, endpoint }) => name ?? endpoint);
}

export function clusterText(
  report: ClusterReport,
  maintenance: MaintenanceReport | Error,
  name: string,
  nowMs: number,
  isVerbose: boolean,
): Text {
  const { members, notes, clusterId, quorum, leaderChanges } = report;
  const changes = leaderChanges?.lastDay ?? 0;
  const terms = new Set(members.flatMap(({ raftTerm }) => raftTerm ?? []));
  const versions = new Set(members.flatMap(({ version }) => version ?? []));
  const byName = members.toSorted((a, b) => compareNames(a.name ?? a.endpoint, b.name ?? b.endpoint));
  const rows = byName.map((member): Row => {
    const { version, raftTerm } = member;
    return { ...member, version: versions.size === 1 ? '' : version, raftTerm: terms.size === 1 ? '' : raftTerm, nowMs };
  });
  const leader = members.find(({ role }) => role === 'leader')?.name;
  const facts = [
    // A problem reports a quorum that is lost or unknown.
    ...(quorum === true ? ['has quorum'] : []),
    ...(leader === undefined ? [] : [`leader ${leader}`]),
    ...(changes === 0 ? [] : [`${count(changes, 'leader change')} in the last day`]),
    ...(terms.size === 1 ? [`term ${[...terms].join('')}`] : []),
    ...(versions.size === 1 ? [`etcd ${[...versions].join('')}`] : []),
  ];
  const isFull = report.alarms.some(({ type }) => type === 'NOSPACE');
  const state = maintenance instanceof Error ? undefined : maintenance.observation.state;
  // The notes already list the unreachable members.
  const errors = faultyOf(report).filter(({ error = '' }) => !notes.some((note) => note.includes(error)));
  return [
    colored('green', `cluster ${name} (${clusterId}): ${facts.join(', ')}`, 'has quorum'),
    table(
      COLUMNS.filter(({ isDetail }) => isVerbose || isDetail !== true),
      rows,
    ),
    errors.map(({ name: member, endpoint, error }) => `${member ?? '?'} (${endpoint}): ${error}`),
    quotaText(members, isVerbose),
    isFull && state !== undefined && contentText(state),
    labelled('note', notes),
  ];
}

const ABSENCE_CODES: ReadonlySet<string> = new Set(UNHEALTHY_CODES);

/** Leaves out the errors of the members and endpoints that a problem is about. */
export function withoutExplained(report: ClusterReport, view: ClusterView, findings: readonly Finding[]): ClusterReport {
  const subjects = new Set(findings.filter(({ code }) => ABSENCE_CODES.has(code)).flatMap(({ subject }) => subject?.split(', ') ?? []));
  const lacksQuorum = findings.some(({ code }) => code === 'no-quorum');
  const isExplained = (member: Member): boolean =>
    subjects.has(labelOf(member)) || (lacksQuorum && !member.learner && !isUnknown(member, view));
  const notes = notesOf({
    ...view,
    members: view.members.filter((member) => !isExplained(member)),
    silent: view.silent.filter(({ endpoint }) => !subjects.has(endpoint)),
    strays: view.strays.filter(({ advertisedBy, endpoint }) => !subjects.has(advertisedBy ?? endpoint)),
  });
  const names = new Set(view.members.filter(isExplained).map(({ name }) => name));
  const members = report.members.map((member) => {
    const hasProblem = names.has(member.name ?? '') || subjects.has(member.endpoint);
    return hasProblem ? { ...member, error: undefined } : member;
  });
  return { ...report, members, notes };
}

const QUOTA_SOURCES: Readonly<Record<Quota['source'], string>> = {
  status: 'reported by the members',
  metrics: "from the members' metrics",
  configured: 'from the configuration, because the members do not report it',
  default: "etcd's default, because the members do not report it (set maintenance.quota)",
};

/** Shows where the quotas come from. Members are listed only if their sources differ. A first screen has only a guess. */
function quotaText(members: readonly MemberReport[], isVerbose: boolean): Text {
  const sources = new Set(members.flatMap(({ quotaSource }) => quotaSource ?? []));
  const shown = [...sources].filter((source) => isVerbose || source === 'default');
  return shown.map((source) => {
    const names = members.filter(({ quotaSource }) => quotaSource === source).map(({ name, endpoint }) => name ?? endpoint);
    return `quota${sources.size === 1 ? '' : ` of ${names.join(', ')}`}: ${QUOTA_SOURCES[source]}`;
  });
}
