/** Builds the report of one cluster from its record and from the backups that exist. docs/reference/json.md describes the fields. */
import { collectGarbage } from '../archive/free-memory.ts';
import { loadCatalog, SLOW_STORE_TIMEOUT_MS } from '../catalog/load.ts';
import { settingsOf, trustOf } from '../catalog/signing.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { errorDetails } from '../errors.ts';
import type { StoredCheck } from '../format/types.ts';
import type { Store } from '../store/types.ts';
import { minimum } from '../util/values.ts';
import { type ObjectNote, readRecord, type RunRecord } from './read-record.ts';
import { runScheduleOf } from './write.ts';
import { type Doubt, type GapRules, type Gaps, gapsOf, type Times, timesOf } from './gaps.ts';
import { History } from './history.ts';
import { pendingRunsOf } from './pending.ts';
import { type Restore, restoresOf } from './restores.ts';
import { type Slot, SLOT_OUTCOMES, type SlotOutcome, type SlotRules, slotsOf } from './slots.ts';
import type { CheckRun, Recorded, RunSchedule } from './types.ts';

export interface RunReport extends Omit<Gaps, 'isExceeded'> {
  readonly cluster: string;
  readonly since: string;
  readonly until: string;
  /** Whether the cluster and each of its stores always had a backup that was younger than `backup.maxAge`. */
  readonly verdict: 'met' | 'not-met' | 'unknown';
  /** The first backup run of the record, if that began in the period. Null if the record has no backup run. */
  readonly recordSince: string | null | undefined;
  /** Absent without a known schedule. */
  readonly slots: (SlotCounts & { readonly since: string }) | undefined;
  readonly schedules: readonly (RunSchedule & Times & SlotCounts & { readonly replaced: boolean })[];
  /** The times in which no slots are counted. */
  readonly uncounted: readonly Times[];
  readonly restores: readonly Restore[];
  readonly runs: readonly Recorded[];
  readonly unrecordedBackups: readonly string[];
  /** The results that are stored with existing backups, from the time before the record. */
  readonly earlierChecks: readonly EarlierCheck[];
  readonly anomalies: readonly ObjectNote[];
  readonly unreachable: readonly { readonly store: string; readonly code: string; readonly message: string }[];
}

/** `unsigned` counts the slots that rest on unsigned entries. */
export type SlotCounts = Readonly<Record<'due' | SlotOutcome | 'unsigned', number>>;

export interface ReportRequest {
  readonly sinceMs: number;
  /** Nobody has asked for that start, so the period of a younger cluster begins with its first run. */
  readonly isSinceDefault: boolean;
  /** By default, the period lasts until now. */
  readonly untilMs: number | undefined;
}

export type EarlierCheck = Omit<CheckRun, 'id' | 'host'>;

/** A check and its entry are written one after the other, by the same clock. */
const CHECK_MARGIN_MS = 60_000;

/** @throws the error of the first store if no store can be read */
export async function buildReport(
  stores: readonly Store[],
  cluster: string,
  request: ReportRequest,
  context: JobContext,
): Promise<RunReport> {
  const { config, signal, now } = context;
  // V8 would keep the records of several earlier clusters before it collects them.
  collectGarbage();
  const settings = settingsOf(config, cluster);
  const period = { sinceMs: request.sinceMs, untilMs: request.untilMs ?? now().getTime() };
  const [catalog, record] = await Promise.all([
    loadCatalog(stores, cluster, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS }),
    readRecord(stores, cluster, { ...period, trust: trustOf(settings), signal }),
  ]);
  if (record.unreachable.length === stores.length) throw record.unreachable[0]!.error;
  return reportOnRecord(stores, catalog, record, request, context);
}

/** Adds the entries and the settings of this host to what was read from the stores. */
export async function reportOnRecord(
  stores: readonly Store[],
  catalog: Stored,
  record: RunRecord,
  request: ReportRequest,
  context: Pick<JobContext, 'config' | 'logger' | 'now'>,
): Promise<RunReport> {
  const settings = settingsOf(context.config, catalog.cluster);
  const nowMs = context.now().getTime();
  const pending = await Promise.all(stores.map(({ name }) => pendingRunsOf(name, catalog.cluster, context).read()));

  // What this host has not delivered yet explains a gap that is still open. It is not signed yet.
  const known = new Set(record.runs.map(({ id }) => id));
  const unsigned = trustOf(settings) && { signed: false };
  const undelivered = new Map(pending.flat().flatMap((run) => (known.has(run.id) ? [] : [[run.id, { ...run, ...unsigned }]])));
  const runs = [...record.runs, ...undelivered.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  // Today's schedule says nothing about an earlier period.
  const current = request.untilMs === undefined ? settings : undefined;
  const rules = {
    sinceMs: request.sinceMs,
    untilMs: request.untilMs ?? nowMs,
    nowMs,
    isSinceDefault: request.isSinceDefault,
    configured: configuredScheduleOf(current),
    givenMaxAgeMs: settings?.backup.isAgeGiven === true ? settings.backup.maxAgeMs : undefined,
    defaultMaxAgeMs: current?.backup.isAgeKnown === true ? current.backup.maxAgeMs : undefined,
  };
  return reportOf(catalog, { ...record, runs }, rules);
}

function configuredScheduleOf(settings: ClusterConfig | undefined): SlotRules['configured'] {
  // A watched cluster has no schedule here, and one without stores may be backed up by another installation.
  const isGiven = settings?.backup.isScheduleGiven === true && settings.backup.enabled && settings.endpoints.length > 0;
  return isGiven ? (runScheduleOf(settings.backup.schedule) ?? 'off') : undefined;
}

type Stored = Pick<Catalog, 'cluster' | 'backups' | 'drills' | 'generations' | 'facts' | 'everyRestore' | 'unreachable'>;
export type ReportRules = SlotRules & GapRules & Pick<ReportRequest, 'isSinceDefault'> & { readonly nowMs: number };

/** Pure. */
export function reportOf(catalog: Stored, record: RunRecord, asked: ReportRules): RunReport {
  const history = new History(record, catalog, asked, asked.nowMs);
  const rules = asked.isSinceDefault ? { ...asked, sinceMs: Math.max(asked.sinceMs, firstEverMsOf(history)) } : asked;
  const { from: since, to: until } = timesOf({ fromMs: rules.sinceMs, toMs: rules.untilMs });
  const isInPeriod = ({ time }: { readonly time: string }): boolean => time >= since && time < until;
  const expected = { ...rules, untilMs: Math.min(rules.untilMs, dismissedMsOf(catalog, history)) };
  const account = slotsOf(history, expected);
  const { isExceeded, doubts: ofGaps, ...gaps } = gapsOf(history, account, expected);

  const runs = record.runs.filter(isInPeriod);
  const unreachable = new Map([...catalog.unreachable, ...record.unreachable].map(({ store, error }) => [store, errorDetails(error)]));
  const doubts: Doubt[] = [...ofGaps];
  if (unreachable.size > 0 || record.anomalies.some(({ kind }) => kind === 'unreadable')) doubts.push('unread');
  const isUnsigned = runs.some(({ kind, signed }) => signed === false && (kind === 'backup' || kind === 'copy'));
  if (isUnsigned || record.anomalies.some(({ kind }) => kind === 'not-signed')) doubts.push('unsigned');
  const unlessExceeded = doubts.length > 0 ? 'unknown' : 'met';

  const firstRun = record.runs.find(({ kind, time }) => kind === 'backup' && time < until)?.time ?? null;
  const unrecorded = history.attempts.filter(({ run, timeMs }) => run === undefined && timeMs >= rules.sinceMs);
  const slots = account.schedules.flatMap((each) => each.slots);
  return {
    cluster: catalog.cluster,
    since,
    until,
    verdict: isExceeded ? 'not-met' : unlessExceeded,
    doubts,
    recordSince: firstRun === null || firstRun >= since ? firstRun : undefined,
    slots:
      slots.length === 0 ? undefined : { since: new Date(minimum(slots.map(({ timeMs }) => timeMs))).toISOString(), ...countsOf(slots) },
    schedules: account.schedules
      .filter(({ toMs }) => toMs > rules.sinceMs)
      .map(({ schedule, fromMs, toMs, isReplaced, slots: own }) => ({
        ...schedule,
        ...timesOf({ fromMs: Math.max(fromMs, rules.sinceMs), toMs }),
        replaced: isReplaced && toMs < expected.untilMs,
        ...countsOf(own),
      })),
    uncounted: account.uncounted.map(timesOf),
    ...gaps,
    restores: restoresOf(catalog, until).filter(isInPeriod),
    runs,
    unrecordedBackups: unrecorded.flatMap(({ backup }) => backup ?? []),
    earlierChecks: earlierChecksOf(catalog, record.runs).filter(isInPeriod),
    anomalies: record.anomalies,
    unreachable: Array.from(unreachable, ([store, { code, message }]) => ({ store, code, message })),
  };
}

/** Returns the time of the first run, or 0 if a run or a manifest shows that there were earlier backups. */
function firstEverMsOf({ attempts: [first], holes }: History): number {
  return first === undefined || holes.overlaps({ fromMs: -Infinity, toMs: first.timeMs }) ? 0 : first.timeMs;
}

/** No backup is expected after an operator has decommissioned the cluster. */
function dismissedMsOf({ facts }: Stored, { attempts }: History): number {
  const newest = attempts.findLast(({ backup }) => backup !== undefined)?.backup;
  const dismissal = facts.find((fact) => fact.kind === 'dismissal' && fact.backup === newest);
  return dismissal === undefined ? Infinity : Math.max(Date.parse(dismissal.time), (attempts.at(-1)?.timeMs ?? 0) + 1);
}

function countsOf(slots: readonly Slot[]): SlotCounts {
  const counts = Object.fromEntries(SLOT_OUTCOMES.map((outcome) => [outcome, slots.filter((slot) => slot.outcome === outcome).length]));
  return { due: slots.length, ...(counts as Record<SlotOutcome, number>), unsigned: slots.filter(({ isUnsigned }) => isUnsigned).length };
}

function earlierChecksOf({ backups, drills }: Pick<Catalog, 'backups' | 'drills'>, runs: readonly Recorded[]): EarlierCheck[] {
  const recordSinceMs = runs[0] === undefined ? Infinity : Date.parse(runs[0].time);
  const first = runs.filter(({ time }) => Date.parse(time) < recordSinceMs + CHECK_MARGIN_MS);
  const isRecorded = ({ kind, id, time }: StoredCheck): boolean =>
    Date.parse(time) >= recordSinceMs ||
    first.some((run) => run.kind === kind && run.backup === id && Date.parse(run.time) - Date.parse(time) < CHECK_MARGIN_MS);
  const checks = [...backups.flatMap(({ copies }) => copies.flatMap(({ check }) => check ?? [])), ...drills.map(({ check }) => check)];
  return checks
    .filter((check) => !isRecorded(check))
    .flatMap(({ kind, id, time, store, outcome, level, code, drill }): EarlierCheck[] => {
      const isResult = (kind === 'verify' || kind === 'drill') && store !== undefined && outcome !== undefined;
      return isResult
        ? [{ kind, time, outcome, store, backup: id, level: drill?.level ?? level, code, recoveryMs: drill?.recoveryMs }]
        : [];
    })
    .sort((a, b) => (a.time < b.time ? -1 : 1));
}
