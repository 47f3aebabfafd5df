/**
 * Updates and merges maintenance records. Two daemons, and the two copies (in etcd and in a file), can each have
 * different entries. Every entry therefore has a timestamp, and the newest one wins.
 */
import { ratesToStore } from '../planner/defrag-rate.ts';
import type { ForeignCompaction, MaintenanceHistory, PastCompaction, PastCut, PastDefrag, RevisionMark } from '../planner/types.ts';
import type { LastDone } from '../types.ts';
import { maximum } from '../../util/arrays.ts';
import { mergedMarks } from './marks.ts';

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
