/** Builds the model of the status page. All data is in memory, so a request queries neither etcd nor a store. */
import type { BackupInventory } from '../../backup/inventory/inventory.ts';
import { TIMELINE_DAYS } from '../../backup/inventory/timeline.ts';
import { daysOverlapping, startOfDay } from '../../runs/day.ts';
import { worst } from '../../doctor/report.ts';
import type { Finding } from '../../doctor/types.ts';
import { hex } from '../../etcd/ids.ts';
import { absentOf, knownQuorum } from '../../etcd/cluster/cluster-view.ts';
import { describeNeeds } from '../../kubernetes/encryption/needed-keys.ts';
import type { PageCluster, PageDay, PageEtcd, PageJob, PageModel, PageStore } from '../../http/page/model.ts';
import { lacksCopies } from '../../http/page/summary.ts';
import { FINDINGS } from '../../telemetry/findings/findings.ts';
import { compareNames, maximum } from '../../util/values.ts';
import { DAY_MS } from '../../util/units.ts';
import type { ClusterStatus } from '../cluster/controller.ts';
import type { DrillStatus } from '../cluster/drill-schedule.ts';
import { assessStatus, worstFirst } from './findings.ts';
import { isListing } from './readiness.ts';
import { withLastBackup } from './last-backup.ts';
import { type JobKind, jobNameOf } from '../jobs/registry.ts';
import { isMinorJob, type JobView } from '../jobs/queue.ts';

export interface PageParts {
  readonly version: string;
  readonly nowMs: number;
  readonly runbookUrl?: string | undefined;
  /** Problems of the daemon itself. */
  readonly findings: readonly Finding[];
  readonly clusters: readonly ClusterStatus[];
  /** Some configured clusters have no status yet. */
  readonly starting?: boolean;
  /** Whether the daemon also monitors clusters that are known only from the stores. */
  readonly watching?: boolean;
  /** The names of clusters that were permanently retired. */
  readonly dismissed?: readonly string[];
  readonly jobs: readonly JobView[];
  readonly advise?: (findings: readonly Finding[], status: ClusterStatus) => readonly Finding[];
}

export function pageModel({ clusters, jobs, advise = (same) => same, ...parts }: PageParts): PageModel {
  const { version, nowMs, runbookUrl, findings, starting = false, watching = false, dismissed = [] } = parts;
  const pageClusters = clusters
    .map((status) => ({ ...status, inventory: status.inventory && withLastBackup(status.inventory, status.lastBackup) }))
    .map((status) => pageCluster(status, { jobs, nowMs, advise }));
  return { version, nowMs, runbookUrl, findings, clusters: pageClusters, starting, watching, dismissed };
}

function pageCluster(status: ClusterStatus, { jobs, nowMs, advise }: Required<Pick<PageParts, 'jobs' | 'nowMs' | 'advise'>>): PageCluster {
  const { cluster, inventory, doctorRun, drills, leadership, maxAgeMs, isDiscovered = false, backupsOff = false } = status;
  // Without backups, only the members can show that all is well.
  const isKnown = (backupsOff ? status.observation : inventory) !== undefined;
  const listing = isListing(status);
  const assessment = assessStatus(status, nowMs, 'immediate');
  // Before the stores are listed, it is not known whether there is a backup.
  const findings = advise(worstFirst(assessment.findings), status).filter(({ code }) => !listing || code !== 'no-backup');
  const verdicts = findings.map(({ code }) => FINDINGS[code].verdict);
  const unchecked = doctorRun?.checks.filter(({ verdict }) => verdict === 'unknown').map(({ check, gaps }) => ({ check, gaps })) ?? [];
  const stores = storesOf(inventory, status);
  // No finding says so before the copies are overdue, but the details show it.
  const hasFaultyCopies = stores.some(lacksCopies) || (inventory?.backups.damaged ?? 0) > 0;
  const protection = listing || backupsOff ? 'unknown' : assessment.protection.state;
  const isRead = isKnown && unchecked.length === 0 && stores.every(({ error }) => error === undefined);
  return {
    name: cluster,
    configured: !isDiscovered,
    ...(leadership?.role === 'watcher' ? { watched: true as const } : {}),
    ...(listing ? { listing } : {}),
    ...(backupsOff ? { backupsOff } : {}),
    protection,
    verdict: protection === 'exposed' ? 'bad' : worst([...verdicts, hasFaultyCopies ? 'warn' : 'ok', isRead ? 'ok' : 'unknown']),
    sinceMs: sinceMsOf(status, protection !== 'exposed'),
    findings,
    doctorRunMs: doctorRun?.atMs,
    nextDoctorRunMs: status.nextDoctorRunMs,
    unchecked,
    backups: {
      ...backupsOf(inventory, drills.stores, nowMs),
      needs: status.newest?.kubernetes === undefined ? [] : describeNeeds(status.newest.kubernetes),
      newestMs: assessment.backups?.newestComplete?.timeMs,
      maxAgeMs: maxAgeMs === Infinity ? undefined : maxAgeMs,
      nextMs: status.nextSlotMs,
      recoveryWindow: recoveryWindowOf(status),
    },
    stores,
    etcd: etcdOf(status),
    running: jobs.filter((job) => job.cluster === cluster && isShown(job)).map(jobOf),
    role: leadership?.role ?? (isDiscovered ? undefined : 'undecided'),
  };
}

/** The tracked state follows a tick later, and its time is then that of the opposite state. */
function sinceMsOf({ protectionSince, inventory }: ClusterStatus, isProtected: boolean): number | undefined {
  if (protectionSince?.inOrder !== isProtected) return undefined;
  if (!isProtected) return protectionSince.sinceMs;
  // The backups may have been too old while this daemon was stopped.
  const lapses = inventory?.gaps?.recent.filter(({ ongoing, durationMs, maxAgeMs = Infinity }) => !ongoing && durationMs > maxAgeMs) ?? [];
  return maximum([protectionSince.sinceMs, ...lapses.map(({ to }) => Date.parse(to))]);
}

/** Returns the point-in-time recovery window since the last gap, and its limits. */
function recoveryWindowOf({ inventory, recording }: ClusterStatus): PageCluster['backups']['recoveryWindow'] {
  const { window } = inventory ?? {};
  if (window === undefined) return undefined;
  const sinceMs = Date.parse((window.gaps.at(-1)?.before ?? window.first).time);
  const limits = window.limits?.map(({ message }) => message);
  if (inventory?.changeLogBreak !== undefined) return { sinceMs, limits, untilMs: Date.parse(window.last.time) };
  // The recorder may have stored more changes since the last inventory.
  return { sinceMs, limits, untilMs: Math.max(Date.parse(window.last.time), recording?.report?.storedMs ?? 0) };
}

function backupsOf(inventory: BackupInventory | undefined, drills: DrillStatus['stores'], nowMs: number) {
  const { complete = 0, partial = 0, damaged = 0 } = inventory?.backups ?? {};
  const verified = inventory?.verification.sound ?? [];
  const [drilled] = drills.flatMap(({ sound: lastSuccess }) => lastSuccess ?? []).sort((a, b) => b.atMs - a.atMs);
  return {
    complete,
    partial,
    damaged,
    oldestMs: inventory?.oldestMs,
    provedMs: inventory?.proof.newestProvedMs,
    drilledMs: drilled?.atMs,
    isDrillOffline: drilled?.level === 'offline',
    verifiedMs: verified.length === 0 ? undefined : maximum(verified.map(({ atMs }) => atMs)),
    days: inventory === undefined ? [] : daysOf(inventory, drills, nowMs),
    gaps: inventory?.gaps && { recent: inventory.gaps.recent, isComplete: inventory.gaps.isComplete },
  };
}

/** Retention removes a drill's record along with its backup, but the daemon persists the latest drills. */
function daysOf({ days, daysKnownSinceMs = Infinity, gaps }: BackupInventory, drills: DrillStatus['stores'], nowMs: number): PageDay[] {
  const byStart = new Map(days.map((day) => [day.startMs, day]));
  // A gap that was open at the last inventory may have passed midnight since.
  const sinceInventory = gaps?.recent.flatMap(({ ongoing, to }) => (ongoing ? daysOverlapping(Date.parse(to), nowMs) : [])) ?? [];
  const gapDays = new Set([...(gaps?.days ?? []), ...sinceInventory]);
  const drilled = (outcome: 'sound' | 'failed'): Set<number> =>
    new Set(drills.flatMap((entry) => (entry[outcome] === undefined ? [] : [startOfDay(entry[outcome].atMs)])));
  const [succeeded, failed] = [drilled('sound'), drilled('failed')];
  return Array.from({ length: TIMELINE_DAYS }, (_, index) => {
    const startMs = startOfDay(nowMs) - (TIMELINE_DAYS - 1 - index) * DAY_MS;
    const { backups = 0, faulty = 0, proved = 0, drill } = byStart.get(startMs) ?? {};
    return {
      startMs,
      backups,
      faulty,
      proved,
      ...(backups === 0 && startMs < daysKnownSinceMs && { isUnknown: true as const }),
      ...(gapDays.has(startMs) && { hasGap: true as const }),
      drill: failed.has(startMs) ? 'failed' : (drill ?? (succeeded.has(startMs) ? 'ok' : undefined)),
    };
  });
}

function storesOf(inventory: BackupInventory | undefined, { leadership, lastBackup }: ClusterStatus): PageStore[] {
  const isStandby = leadership?.role === 'standby';
  return (inventory?.stores ?? []).map(({ store, backups = 0, bytes = 0, newestVerifiedMs, oldestMs, rules, waiting, missing, error }) => ({
    name: store,
    backups,
    bytes,
    newestMs: newestVerifiedMs,
    oldestMs,
    rules,
    waiting,
    missing,
    isIdle: isStandby && inventory?.directories?.includes(store) === true,
    error: error?.message,
    uploadError: missing > 0 ? lastBackup?.stores.find((each) => each.store === store)?.error?.message : undefined,
  }));
}

function etcdOf({ observation, forecast, leaderChanges }: ClusterStatus): PageEtcd | undefined {
  if (observation === undefined) return undefined;
  const { view, members } = observation;
  const limited = members.flatMap(({ status, quota: { bytes, source } }) =>
    bytes === undefined || bytes <= 0 ? [] : [{ id: hex(status.memberId), usedBytes: status.dbSize, bytes, source }],
  );
  const nearest = limited.toSorted((a, b) => b.usedBytes / b.bytes - a.usedBytes / a.bytes)[0];
  const largest = maximum([0, ...members.map(({ status }) => status.dbSize)]);
  return {
    quorum: knownQuorum(view),
    members: [
      ...members.map(({ status: { name, memberId, role, version, dbSize, dbSizeInUse }, quota }) => ({
        name: name || hex(memberId),
        role,
        version,
        dbSize,
        dbSizeInUse,
        quotaBytes: quota.bytes,
        error: undefined,
      })),
      ...absentOf(view).map(({ name, endpoint, error }) => ({
        name: name ?? endpoint,
        role: 'unreachable' as const,
        version: undefined,
        dbSize: undefined,
        dbSizeInUse: undefined,
        quotaBytes: undefined,
        error,
      })),
    ].toSorted((a, b) => compareNames(a.name, b.name)),
    quota:
      members.length === 0
        ? undefined
        : {
            usedBytes: nearest?.usedBytes ?? largest,
            bytes: nearest?.bytes,
            ...(nearest?.source === 'default' && { isAssumed: true }),
            reachedMs: forecast?.reachedMs,
          },
    leaderChanges: leaderChanges.day,
  };
}

/** Light jobs run constantly and take seconds. The change log recorder never finishes, and its progress is shown elsewhere. */
function isShown({ kind, state }: JobView): boolean {
  if (kind === 'backup' && state === 'queued') return true;
  return state === 'running' && !isMinorJob(kind) && kind !== 'record';
}

/** The other jobs have names that say enough. */
const JOB_TITLES: Partial<Record<JobKind, string>> = {
  trim: 'compaction',
  prove: 'comparison of a backup with a member',
  verify: 'verification',
  drill: 'restore drill',
  index: 'key index',
  copy: 'copy of missing backups',
  join: 'merge of small change log segments',
};

function jobOf({ kind, state, startedAtMs, progress }: JobView): PageJob {
  // The queue names the jobs ahead. Each of them is shown with its own cluster.
  if (state === 'queued') return { title: 'a backup waits for other jobs', sinceMs: undefined, message: undefined, progress: undefined };
  const { message, bytes, totalBytes = 0 } = progress ?? {};
  const share = bytes === undefined || totalBytes <= 0 ? undefined : Math.min(1, bytes / totalBytes);
  return { title: JOB_TITLES[kind] ?? jobNameOf(kind), sinceMs: startedAtMs, message, progress: share };
}
