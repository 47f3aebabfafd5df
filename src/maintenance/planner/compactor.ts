/** Determines who compacts a cluster routinely. etcd-warden does so only if it is told to, or if nobody else does. */
import { entriesUpTo } from '../../mvcc/raft-index.ts';
import { maximum, maxOf } from '../../util/values.ts';
import { DAY_MS, formatDurationShort, HOUR_MS } from '../../util/units.ts';
import { refusedCheck, type RuleCheck, type View } from './view.ts';
import { keepText, revisionBefore } from './compaction-target.ts';
import type { ClusterState, ForeignCompaction, Keep } from './types.ts';

/** A compaction reads the whole index on every member, which is not worthwhile for fewer revisions. */
export const MIN_REVISIONS = 1000n;

/** How long the compacted revision must stand still before etcd-warden takes over. */
const TAKEOVER_AFTER_MS = {
  /** etcd does not compact, but a nightly job may. */
  client: DAY_MS + HOUR_MS,
  /** After its start, etcd compacts nothing for one whole retention, such as 72 hours. */
  unknown: 4 * DAY_MS,
  /** Something has compacted repeatedly, perhaps with the retention of a week. */
  regular: 8 * DAY_MS,
};

/**
 * A working compactor of etcd leaves revisions of up to 2.1 cycles: it runs once per cycle, and takes its target from a
 * sample that is 1.1 cycles old (server/etcdserver/api/v3compactor).
 */
const OVERDUE_CYCLES = 2.25;
/** The cycle of etcd's compactor in the mode `revision`. */
const REVISION_CYCLE_MS = 5 * 60_000;

/** A restore without a bump starts a new raft log too, so a small jump may be a compaction from before it. */
const MIN_BUMP = 100_000n;

const OVERRIDE = { hint: 'set `maintenance.compaction: on` to compact anyway' };
const OWN_SETTING = 'maintenance.keep';

export interface Compactor {
  /** Why etcd-warden does not compact routinely. Undefined if it does. */
  readonly refusal?: RuleCheck;
  /** The history that the cluster's owner wants, if that is known. */
  readonly keep?: Keep;
  /** Where the owner changes that. */
  readonly setting: string;
}

export function compactorOf({ policy, state }: Pick<View, 'policy' | 'state'>): Compactor {
  // A retention that etcd ignores replaces the default of `maintenance.keep`.
  const wanted = policy.binding.keep ? undefined : state.ignoredRetention;
  const warden = { keep: wanted === undefined ? policy.keep : { ms: wanted.ms }, setting: OWN_SETTING };
  if (policy.compaction === 'off')
    return { refusal: refusedCheck('compaction-off', 'maintenance.compaction is off'), setting: OWN_SETTING };
  if (policy.compaction === 'on') return warden;

  const kubernetes = kubernetesText(state);
  if (kubernetes !== undefined)
    return { refusal: refusedCheck('kubernetes-compacts', kubernetes, OVERRIDE), setting: '--etcd-compaction-interval of the API server' };

  const { autoCompaction: keep } = state;
  if (typeof keep === 'object' && !policy.binding.keep) {
    const setting = '--auto-compaction-retention';
    // If members are set to both kinds of retention, a takeover could keep less than one of them.
    if (wanted === undefined && isRetentionIgnored(keep, state)) return { keep, setting };
    return { refusal: refusedCheck('etcd-compacts', `etcd is set to keep ${keepText(keep)} (${setting})`, OVERRIDE), keep, setting };
  }

  const refusal = unknownRevision(state) ?? (policy.binding.keep ? keepsLessThanADay(state) : stillObserving(state));
  return refusal === undefined ? warden : { refusal, setting: OWN_SETTING };
}

/**
 * Whether etcd does not apply the retention that it is set to, for example because only a follower has that setting.
 * With a retention of 1h, that is so if a revision from 2h15m ago is still there. An idle cluster has none.
 */
export function isRetentionIgnored(keep: Keep, state: ClusterState): boolean {
  // A retention that was raised since the record looks like one that etcd does not apply.
  if (state.isRetentionRecorded === true) return false;
  const { members, nowMs, compactRevision } = state;
  const overdueMs = OVERDUE_CYCLES * ('ms' in keep ? keep.ms : REVISION_CYCLE_MS);
  // A restart resets the compactor, and may have corrected the setting.
  const hasRestarted = members.some(({ gauges }) => gauges?.startedMs !== undefined && nowMs - gauges.startedMs < overdueMs);
  if (hasRestarted || compactRevision === undefined) return false;
  // Our own compactions remove the evidence. If etcd compacts after all, it gets the job back.
  if (isOwnCompaction(state)) return true;
  const oldRevision = revisionBefore(overdueMs, state);
  const allowance = 'ms' in keep ? 0n : 2n * BigInt(keep.revisions);
  return oldRevision !== undefined && oldRevision - allowance > compactRevision;
}

/** Returns undefined if it is certain that Kubernetes does not compact this cluster. */
export function kubernetesText({ kubernetes }: ClusterState): string | undefined {
  if (kubernetes === false) return undefined;
  return kubernetes === true
    ? 'Kubernetes compacts this cluster (the key compact_rev_key exists)'
    : 'Kubernetes may compact this cluster: the key compact_rev_key could not be read';
}

function unknownRevision({ compactRevision }: ClusterState): RuleCheck | undefined {
  if (compactRevision !== undefined) return undefined;
  const message = 'cannot read the compacted revision, so it is unknown whether etcd compacts automatically';
  return refusedCheck('compact-revision-unknown', message, { hint: 'set `maintenance.compaction` to `on` or `off`' });
}

/** An explicit `maintenance.keep` yields only to a compactor that keeps less than a day. */
function keepsLessThanADay(state: ClusterState): RuleCheck | undefined {
  const { compactRevision = 0n } = state;
  return isCompactedByOther(state) && !isADayOld(compactRevision, state) ? compactedByOther(compactRevision) : undefined;
}

function stillObserving(state: ClusterState): RuleCheck | undefined {
  if (isOwnCompaction(state)) return undefined;
  const foreign = foreignCompactionOf(state);
  const leftMs = takeoverTimeOf(foreign, state) - state.nowMs;
  if (leftMs <= 0) return undefined;
  if (foreign.revision > 0n && !isOnlyBumped(state)) return compactedByOther(foreign.revision);
  const unknown =
    state.autoCompaction === 'off'
      ? 'after a revision bump, it is unknown whether a client compacts'
      : "etcd's --auto-compaction-retention cannot be seen from here";
  const message = hasBacklog(state)
    ? `${unknown}; regular compaction begins in ${formatDurationShort(leftMs)}, unless something else compacts`
    : `the history has fewer than ${MIN_REVISIONS} revisions, so nothing is compacted`;
  return refusedCheck('no-time-known', message, hasBacklog(state) ? { hint: 'to compact without waiting, set `maintenance.keep`' } : {});
}

function takeoverTimeOf({ atMs, revision, isRepeated }: ForeignCompaction, state: ClusterState): number {
  const { autoCompaction, past, members, kubernetesRevision, nowMs } = state;
  // The key shows that the API server made the last compaction, and has made none for a day.
  const hasKubernetesStopped = kubernetesRevision !== undefined && revision <= kubernetesRevision;
  if (hasKubernetesStopped) return nowMs;
  const mayHaveCompacted = isOnlyBumped(state) ? mayBumpHideCompaction(state) : revision > 0n;
  if (autoCompaction === 'off') return mayHaveCompacted ? atMs + TAKEOVER_AFTER_MS.client : nowMs;
  if (!isRepeated) return atMs + (wasRoutine(past.compaction) ? TAKEOVER_AFTER_MS.client : TAKEOVER_AFTER_MS.unknown);
  // A restart resets etcd's compactor, and a compaction of our own leaves it nothing to do.
  const startsMs = members.map(({ gauges }) => gauges?.startedMs ?? 0);
  return maximum([atMs, past.compaction?.atMs ?? 0, ...startsMs]) + TAKEOVER_AFTER_MS.regular;
}

function compactedByOther(revision: bigint): RuleCheck {
  return refusedCheck(
    'etcd-compacts',
    `etcd or another client compacts this cluster: it has compacted up to revision ${revision}`,
    OVERRIDE,
  );
}

/**
 * Returns the last compaction by someone else. It is the recorded object, unless the compacted revision has moved since.
 * A bump is recorded too, because only a later move shows a compactor.
 */
export function foreignCompactionOf(state: ClusterState): ForeignCompaction {
  const { compactRevision = 0n, nowMs: atMs } = state;
  const { foreign, compaction } = state.past;
  if (foreign?.revision === compactRevision) return foreign;
  if (isOnlyBumped(state)) return { atMs, revision: compactRevision, isRepeated: false };
  if (!isCompactedByOther(state)) return foreign ?? { atMs, revision: 0n, isRepeated: false };
  const ownRevision = compaction !== undefined && wasRoutine(compaction) ? compaction.revision : 0n;
  return { atMs, revision: compactRevision, isRepeated: foreign !== undefined && foreign.revision > ownRevision };
}

/** Whether etcd-warden made the last compaction, as the cluster's regular compactor. */
export function isOwnCompaction(state: ClusterState): boolean {
  return wasRoutine(state.past.compaction) && !isCompactedByOther(state);
}

/** Without history to remove, a compactor that works looks like one that has stopped. */
export function hasBacklog({ revision, compactRevision = 0n }: ClusterState): boolean {
  return revision - compactRevision >= MIN_REVISIONS;
}

function wasRoutine(compaction: ClusterState['past']['compaction']): boolean {
  return compaction !== undefined && compaction.oneOff !== true;
}

function isCompactedByOther(state: ClusterState): boolean {
  const { compactRevision = 0n, past } = state;
  return compactRevision > (past.compaction?.revision ?? 0n) && !isOnlyBumped(state);
}

/**
 * Whether only restores have moved the compacted revision since our last compaction. A bump marks the history as
 * compacted, and starts a new raft log. Each revision takes a raft entry, so no compactor jumps beyond the raft index.
 */
function isOnlyBumped({ compactRevision = 0n, past: { compaction, foreign }, members }: ClusterState): boolean {
  const entries = raftEntriesOf(members);
  const isBump = (from: bigint, to: bigint): boolean => to - from >= MIN_BUMP && entries < to - from;
  const own = compaction?.revision ?? 0n;
  if (foreign === undefined || foreign.revision <= own) return isBump(own, compactRevision);
  const wasBump = !foreign.isRepeated && isBump(own, foreign.revision);
  return wasBump && (foreign.revision === compactRevision || isBump(foreign.revision, compactRevision));
}

/** An old bump may hide later compactions. It hides none if nearly every raft entry has left a readable revision. */
export function mayBumpHideCompaction(state: ClusterState): boolean {
  const { revision, compactRevision = 0n, members } = state;
  const unexplained = raftEntriesOf(members) - (revision - compactRevision);
  return isOnlyBumped(state) && (unexplained < 0n || unexplained >= MIN_REVISIONS);
}

function raftEntriesOf(members: ClusterState['members']): bigint {
  return members.reduce((highest, { raftIndex }) => maxOf(highest, entriesUpTo(raftIndex)), 0n);
}

type Timeline = Pick<ClusterState, 'marks' | 'revision' | 'nowMs'>;

/**
 * The API server rewrites `compact_rev_key` before each compaction, and never deletes it.
 * @param modRevision that of the key; undefined if it does not exist
 */
export function isKubernetesCompacting(modRevision: bigint | undefined, timeline: Timeline): boolean {
  return modRevision !== undefined && !isADayOld(modRevision, timeline);
}

/** Whether the cluster had reached this revision a day ago. Marks above the current revision are from before a rollback. */
function isADayOld(revision: bigint, { marks, revision: newest, nowMs }: Timeline): boolean {
  return marks.some((mark) => mark.revision >= revision && mark.revision <= newest && nowMs - mark.timeMs >= DAY_MS);
}
