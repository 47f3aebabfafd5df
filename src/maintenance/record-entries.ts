/**
 * Updates and merges maintenance records. Two daemons, and the two copies (in etcd and in a file), can each have
 * different entries. Every entry therefore has a timestamp, and the newest one wins.
 */
import { maximum, minimum } from '../util/values.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { compactorOf, foreignCompactionOf, hasBacklog, isOwnCompaction } from './planner/compactor.ts';
import { ratesToStore } from './planner/defrag-rate.ts';
import { fullestOf } from './planner/quota/pressure.ts';
import type {
  ClusterState,
  ForeignCompaction,
  MaintenanceHistory,
  PastCompaction,
  PastCut,
  PastDefrag,
  Plan,
  Policy,
  RevisionMark,
} from './planner/types.ts';
import type { LastDone, MaintainRequest } from './types.ts';

export type Change =
  | { readonly kind: 'observed'; readonly mark?: RevisionMark | undefined; readonly lastRun?: MaintenanceHistory['lastRun'] }
  | { readonly kind: 'compacted-elsewhere'; readonly foreign: ForeignCompaction }
  | { readonly kind: 'retention-seen'; readonly retention: MaintenanceHistory['retention'] }
  | ({ readonly kind: 'compacted'; readonly cut?: PastCut | undefined } & PastCompaction)
  | { readonly kind: 'defragmented'; readonly member: string; readonly defrag: PastDefrag }
  | { readonly kind: 'disarmed'; readonly atMs: number }
  | { readonly kind: 'failed'; readonly atMs: number; readonly rule: string; readonly reason: string }
  | { readonly kind: 'recovered'; readonly atMs: number }
  | { readonly kind: 'ended'; readonly atMs: number; readonly member: string; readonly file?: string };

export const EMPTY_HISTORY: MaintenanceHistory = { compaction: undefined, defrags: {}, disarmedMs: undefined, failure: undefined };

/** Removed members stay in the record for a while. */
const MAX_DEFRAGS = 32;
const MAX_REASON_LENGTH = 500;

export function withChange(past: MaintenanceHistory, change: Change): MaintenanceHistory {
  switch (change.kind) {
    case 'observed':
      return merged({ ...EMPTY_HISTORY, marks: change.mark && [change.mark], lastRun: change.lastRun }, past);
    case 'compacted-elsewhere':
      return merged({ ...EMPTY_HISTORY, foreign: change.foreign }, past);
    case 'retention-seen':
      return merged({ ...EMPTY_HISTORY, retention: change.retention }, past);
    case 'compacted': {
      const { kind: _, cut, ...compaction } = change;
      return merged({ ...EMPTY_HISTORY, compaction, cut }, past);
    }
    case 'defragmented':
      return merged({ ...EMPTY_HISTORY, defrags: { [change.member]: withRates(change.defrag, past.defrags[change.member]) } }, past);
    case 'disarmed':
      return merged({ ...EMPTY_HISTORY, disarmedMs: change.atMs }, past);
    case 'failed': {
      const { atMs, rule } = change;
      const count = (past.failure?.count ?? 0) + 1;
      return merged({ ...EMPTY_HISTORY, failure: { atMs, count, rule, reason: change.reason.slice(0, MAX_REASON_LENGTH) } }, past);
    }
    case 'recovered':
      if (past.failure === undefined) return past;
      return merged({ ...EMPTY_HISTORY, failure: { atMs: change.atMs, count: 0, rule: '', reason: '' } }, past);
    case 'ended': {
      const { kind: _, ...ended } = change;
      return merged({ ...EMPTY_HISTORY, ended }, past);
    }
  }
}

/** The same change may be applied again, after another process has changed the record. */
function withRates(defrag: PastDefrag, before: PastDefrag | undefined): PastDefrag {
  return before?.atMs === defrag.atMs ? before : { ...defrag, rates: ratesToStore(defrag, before) };
}

/** Keeps the newest of each entry. On a tie, the entry from `a` wins. */
export function merged(a: MaintenanceHistory, b: MaintenanceHistory): MaintenanceHistory {
  const defrags = new Map(Object.entries(a.defrags));
  for (const [member, defrag] of Object.entries(b.defrags)) {
    const known = defrags.get(member);
    if (known === undefined || defrag.atMs > known.atMs) defrags.set(member, defrag);
  }
  const newest = [...defrags].sort(([, x], [, y]) => y.atMs - x.atMs).slice(0, MAX_DEFRAGS);
  return {
    compaction: newer(a.compaction, b.compaction),
    defrags: Object.fromEntries(newest.sort(([x], [y]) => (x < y ? -1 : 1))),
    disarmedMs: a.disarmedMs === undefined ? b.disarmedMs : Math.max(a.disarmedMs, b.disarmedMs ?? a.disarmedMs),
    failure: newer(a.failure, b.failure),
    ended: newer(a.ended, b.ended),
    marks: mergedMarks(a.marks, b.marks),
    lastRun: newer(a.lastRun, b.lastRun),
    cut: newer(a.cut, b.cut),
    foreign: newer(a.foreign, b.foreign),
    retention: newer(a.retention, b.retention),
  };
}

/** Drops entries after `lastMs`: a wrong clock would otherwise extend a cooldown or hide newer entries. */
export function withoutEntriesAfter(
  { compaction, defrags, disarmedMs, failure, ended, marks, lastRun, cut, foreign, retention }: MaintenanceHistory,
  lastMs: number,
): MaintenanceHistory {
  const isPast = (atMs = Infinity): boolean => atMs <= lastMs;
  return {
    compaction: isPast(compaction?.atMs) ? compaction : undefined,
    defrags: Object.fromEntries(Object.entries(defrags).filter(([, { atMs }]) => isPast(atMs))),
    disarmedMs: isPast(disarmedMs) ? disarmedMs : undefined,
    failure: isPast(failure?.atMs) ? failure : undefined,
    ended: isPast(ended?.atMs) ? ended : undefined,
    marks: marks?.filter(({ timeMs }) => isPast(timeMs)),
    lastRun: isPast(lastRun?.atMs) ? lastRun : undefined,
    cut: isPast(cut?.atMs) ? cut : undefined,
    foreign: isPast(foreign?.atMs) ? foreign : undefined,
    retention: isPast(retention?.atMs) ? retention : undefined,
  };
}

/** Hides the marker that ends a series of failures. Only the stored record needs it, to supersede older entries. */
export function historyOf(recorded: MaintenanceHistory): MaintenanceHistory {
  return recorded.failure?.count === 0 ? { ...recorded, failure: undefined } : recorded;
}

export function lastDoneOf({ compaction, defrags, disarmedMs }: MaintenanceHistory): LastDone {
  const times = Object.values(defrags).map(({ atMs }) => atMs);
  return {
    ...(compaction === undefined ? {} : { compact: compaction.atMs }),
    ...(times.length === 0 ? {} : { defrag: maximum(times) }),
    ...(disarmedMs === undefined ? {} : { disarm: disarmedMs }),
  };
}

function newer<Entry extends { readonly atMs: number }>(a: Entry | undefined, b: Entry | undefined): Entry | undefined {
  return a === undefined || (b !== undefined && b.atMs > a.atMs) ? b : a;
}

// Combines revision marks, and keeps their number small enough for a key in etcd.

/** With this many, the gap between two marks stays below a third of their age, even after years. */
export const MAX_MARKS = 96;

/** A later mark with a lower revision means that the cluster was rolled back and reused revision numbers for different writes. */
export function withoutRolledBack(marks: readonly RevisionMark[]): RevisionMark[] {
  const kept: RevisionMark[] = [];
  for (const mark of marks.toReversed()) if (kept.length === 0 || mark.revision <= kept.at(-1)!.revision) kept.push(mark);
  return kept.toReversed();
}

/**
 * Returns the marks of both lists, oldest first. Old marks are thinned more than recent ones. A missing mark only makes
 * a compaction keep more history.
 */
export function mergedMarks(a: readonly RevisionMark[] = [], b: readonly RevisionMark[] = []): readonly RevisionMark[] | undefined {
  const byTime = new Map([...b, ...a].map((mark) => [mark.timeMs, mark]));
  const marks = withoutRolledBack([...byTime.values()].sort((x, y) => x.timeMs - y.timeMs));
  while (marks.length > MAX_MARKS) {
    const newestMs = marks.at(-1)!.timeMs;
    // The gap that the removal of each inner mark would leave, relative to its age.
    const gaps = marks.slice(2).map(({ timeMs }, before) => (timeMs - marks[before]!.timeMs) / (newestMs - marks[before]!.timeMs));
    marks.splice(gaps.indexOf(minimum(gaps)) + 1, 1);
  }
  return marks.length === 0 ? undefined : marks;
}

// Selects the observations that a round records for later rounds.

type Request = Pick<MaintainRequest, 'work' | 'withoutDaemon'>;

/** To check a retention takes revision times of over twice its length, and the daemon's samples cover two days. */
const LONG_KEEP_MS = DAY_MS / 2;
const MARK_INTERVAL_MS = HOUR_MS;

export function changesBeforeRound(
  { work, withoutDaemon }: Request,
  state: ClusterState,
  { plan, policy }: { readonly plan: Plan; readonly policy: Policy },
): Change[] {
  if (!servesReads(state)) return [];
  const changes: Change[] = [];
  // The marks also show how often the timer fires, so each run leaves only one.
  const mark = { timeMs: state.nowMs, revision: state.revision };
  if (withoutDaemon === true && work.kind !== 'cut') changes.push({ kind: 'observed', mark, lastRun: lastRunOf(state) });
  else if (work.kind === 'routine' && needsMark(state, policy)) changes.push({ kind: 'observed', mark });

  const [seen, recorded] = [state.ignoredRetention, state.past.retention?.ignored];
  const hasRetentionChanged = seen?.member !== recorded?.member || seen?.ms !== recorded?.ms;
  if (hasRetentionChanged) changes.push({ kind: 'retention-seen', retention: { atMs: state.nowMs, ignored: seen } });

  const foreign = foreignCompactionOf(state);
  // A compaction of our own is about to hide the last one of someone else.
  const isTelling = hasBacklog(state) || plan.action?.kind === 'compact';
  const isObserving = (work.kind === 'routine' || work.kind === 'cut') && !plan.noSpace;
  const isNew = foreign !== state.past.foreign;
  if (isObserving && isTelling && isNew && isCompactorUnknown(state, policy)) changes.push({ kind: 'compacted-elsewhere', foreign });
  return changes;
}

/** The next run of a timer measures the growth from the size that this one has left. */
export function changesAfterRound({ withoutDaemon }: Request, state: ClusterState): Change[] {
  return withoutDaemon === true && servesReads(state) ? [{ kind: 'observed', lastRun: lastRunOf(state) }] : [];
}

/**
 * Whether the daemon's samples cannot date the history: it is too long, or the state directory does not keep them.
 * Backups date revisions too, but they may be off, or be pruned before their revisions are old enough.
 */
function needsMark(state: ClusterState, policy: Policy): boolean {
  const { keep } = compactorOf({ state, policy });
  if (keep === undefined || !('ms' in keep) || !hasBacklog(state)) return false;
  const lasting = keep.ms > LONG_KEEP_MS ? state.past.marks : state.marks;
  const last = lasting?.at(-1);
  return last === undefined || state.nowMs - last.timeMs >= MARK_INTERVAL_MS;
}

function isCompactorUnknown(state: ClusterState, { compaction, binding }: Policy): boolean {
  const isConfigured = compaction !== 'auto' || binding.keep;
  const isVisible = state.kubernetes !== false || typeof state.autoCompaction === 'object';
  return !isConfigured && !isVisible && !isOwnCompaction(state);
}

function lastRunOf({ nowMs, members }: ClusterState): MaintenanceHistory['lastRun'] {
  const usage = fullestOf(members);
  return usage && { atMs: nowMs, inUseBytes: usage.inUseBytes };
}

/** The revision of a member without quorum may be far behind, which would look like a rollback. */
function servesReads({ members }: ClusterState): boolean {
  return members.some(({ readMs }) => readMs !== undefined);
}
