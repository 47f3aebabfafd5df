/**
 * Reads the days and the gaps that the status page shows. The gaps are those of `report`. A daemon needs them after each
 * backup, so it caches the gaps up to a backup of the day before yesterday, and asks the report only for the time since.
 */
import { settingsOf } from '../catalog/signing.ts';
import type { Catalog } from '../catalog/types.ts';
import { statePath } from '../config/state-directory.ts';
import { stateFile } from '../disk/state-file.ts';
import { asError } from '../errors.ts';
import * as json from '../format/json-readers.ts';
import type { Store } from '../store/types.ts';
import { DAY_MS } from '../util/units.ts';
import { minimum } from '../util/values.ts';
import { daysOverlapping, startOfDay } from './day.ts';
import type { Gap } from './gaps.ts';
import { type DaysContext, readRunDays, type RecordedDays } from './read-days.ts';
import { reportOnRecord } from './report.ts';
import { flawOf } from './success.ts';
import type { Run } from './types.ts';

export interface RecordedGaps {
  /** The latest gaps, oldest first. */
  readonly recent: readonly Gap[];
  /** The start of each day that has a part of any gap. */
  readonly days: readonly number[];
  /** False if a part of the record was not read, so that gaps may be missing. */
  readonly isComplete: boolean;
}

export interface RecordedTimeline extends Pick<RecordedDays, 'days' | 'knownSinceMs'> {
  readonly gaps: RecordedGaps;
}

type GapList = Pick<RecordedGaps, 'recent' | 'days'>;

/** The gaps that later runs cannot change. */
interface Settled extends GapList {
  /** The settings by which they were judged. */
  readonly rules: string;
  /** The time of a backup, so no gap spans it. */
  readonly untilMs: number;
  /** The report for the time after `untilMs` needs the runs since this time. */
  readonly runsSinceMs: number;
}

const MAX_RECENT_GAPS = 5;
const MAX_LIST_LENGTH = 1_000;

const { integer, list, optional, record, text, time } = json;
const readGap = record<Omit<Gap, 'ongoing'>>({
  from: time,
  to: time,
  durationMs: integer,
  causes: list(text, MAX_LIST_LENGTH),
  maxAgeMs: optional(integer),
  failedRuns: integer,
  missedSlots: integer,
});
const readSettled = record<Settled>({
  rules: text,
  untilMs: integer,
  runsSinceMs: integer,
  recent: list((value, path) => ({ ...readGap(value, path), ongoing: false }), MAX_RECENT_GAPS),
  days: list(integer, MAX_LIST_LENGTH),
});

/** Never rejects. */
export async function readTimeline(
  stores: readonly Store[],
  catalog: Catalog,
  sinceMs: number,
  context: DaysContext,
): Promise<RecordedTimeline> {
  const { config, logger, now } = context;
  const { cluster } = catalog;
  const settings = settingsOf(config, cluster);
  const rules = `${settings?.backup.maxAgeMs} ${settings?.backup.isAgeGiven}`;
  const nothing: Settled = { rules, untilMs: 0, runsSinceMs: 0, recent: [], days: [] };
  const file = stateFile<Settled>(statePath(config.stateDir, 'cache', '_runs', `${cluster}.gaps.json`), {
    empty: nothing,
    synced: false,
    encode: (settled) => settled,
    decode: (value) => readSettled(value, ''),
  });
  const unlisted = catalog.unreachable.map(({ store }) => store);
  const readAfter = ({ runsSinceMs }: Settled): Promise<RecordedDays> =>
    readRunDays(stores, cluster, { sinceMs, runsSinceMs, unlisted }, context);

  const { state: cached } = await file.read();
  const isUsable = cached.rules === rules && cached.untilMs <= now().getTime();
  let settled = isUsable ? cached : nothing;
  let recorded = await readAfter(settled);
  // An entry that has arrived late may close a settled gap.
  if (recorded.oldestNewMs < settled.untilMs) {
    settled = nothing;
    recorded = await readAfter(settled);
  }

  const request = { sinceMs: Math.max(sinceMs, settled.untilMs), isSinceDefault: false, untilMs: undefined };
  const report = await reportOnRecord(stores, catalog, recorded.record, request, context);
  // While no store can be read, another host may be taking the backups.
  const isAnyStoreRead = recorded.record.unreachable.length < stores.length;
  const gaps = report.gaps.filter(({ ongoing }) => isAnyStoreRead || !ongoing);

  const maySettle = isAnyStoreRead && !recorded.isCutShort;
  const next = maySettle ? settle(settled, gaps, recorded.record.runs, { sinceMs, nowMs: now().getTime() }) : settled;
  if (next !== cached) await file.write(next).catch((error: unknown) => logger.debug({ error: asError(error) }, 'cannot cache the gaps'));

  const isComplete = maySettle && recorded.record.anomalies.length === 0;
  return { days: recorded.days, knownSinceMs: recorded.knownSinceMs, gaps: { ...withGaps(settled, gaps, sinceMs), isComplete } };
}

/** Returns the same object unless there is more to settle. Yesterday stays open, because its entries may still arrive. */
function settle(
  before: Settled,
  gaps: readonly Gap[],
  runs: readonly Run[],
  { sinceMs, nowMs }: { readonly sinceMs: number; readonly nowMs: number },
): Settled {
  const timeOf = (run: Run | undefined): number | undefined => run && Date.parse(run.time);
  const old = runs.filter((run) => run.kind === 'backup').filter((run) => Date.parse(run.time) <= startOfDay(nowMs) - DAY_MS);
  const backupMs = timeOf(old.findLast((run) => run.backup !== undefined && flawOf(run) === undefined)) ?? 0;
  const openGaps = gaps.filter(({ to }) => Date.parse(to) > backupMs);
  const untilMs = minimum([backupMs, ...openGaps.map(({ from }) => Date.parse(from))]);
  if (untilMs <= before.untilMs) return before;

  // The slots are counted from a run that names its schedule.
  const scheduledMs = timeOf(old.findLast((run) => run.schedule !== undefined && Date.parse(run.time) <= untilMs));
  const closed = gaps.filter((gap) => !openGaps.includes(gap));
  return { ...withGaps(before, closed, sinceMs), rules: before.rules, untilMs, runsSinceMs: scheduledMs ?? untilMs };
}

/** Adds later gaps, and drops what has ended before `sinceMs`. */
function withGaps(earlier: GapList, later: readonly Gap[], sinceMs: number): GapList {
  const laterDays = later.flatMap(({ from, to }) => daysOverlapping(Math.max(sinceMs, Date.parse(from)), Date.parse(to)));
  return {
    recent: [...earlier.recent, ...later].filter(({ to }) => Date.parse(to) > sinceMs).slice(-MAX_RECENT_GAPS),
    days: [...new Set([...earlier.days, ...laterDays])].filter((startMs) => startMs >= startOfDay(sinceMs)),
  };
}
