/** Builds the report of one cluster from its record and from the backups that exist. docs/json.md describes the fields. */
import { loadCatalog, SLOW_STORE_TIMEOUT_MS } from '../catalog/load.ts';
import { settingsOf, trustOf } from '../catalog/signing/settings.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { errorDetails } from '../errors.ts';
import type { StoredCheck } from '../format/types.ts';
import type { Store } from '../store/types.ts';
import { runScheduleOf } from './entries.ts';
import { type Gap, gapsOf, storeGapsOf, type StoreGaps } from './gaps.ts';
import { History } from './history.ts';
import { pendingRunsOf } from './pending.ts';
import { type ObjectNote, readRecord, type RunRecord } from './read.ts';
import { type Slot, SLOT_OUTCOMES, type SlotOutcome, type SlotRules, slotsOf } from './slots.ts';
import type { CheckRun, Recorded } from './types.ts';

export interface RunReport {
  readonly cluster: string;
  readonly since: string;
  readonly until: string;
  /** The first backup run of the record, if that began in the period. Null if the record has no backup run. */
  readonly recordSince: string | null | undefined;
  /** Absent without a known schedule. `unsigned` counts the slots that rest on unsigned entries. */
  readonly slots: (Readonly<Record<'due' | SlotOutcome | 'unsigned', number>> & { readonly since: string }) | undefined;
  readonly gaps: readonly Gap[];
  readonly stores: readonly StoreGaps[];
  readonly runs: readonly Recorded[];
  /** The backups that exist, but are not in the record. */
  readonly unrecordedBackups: readonly string[];
  /** The results that are stored with existing backups, from the time before the record. */
  readonly earlierChecks: readonly EarlierCheck[];
  readonly anomalies: readonly ObjectNote[];
  readonly unreachable: readonly { readonly store: string; readonly code: string; readonly message: string }[];
}

export type EarlierCheck = Omit<CheckRun, 'id' | 'host'>;

/** A check and its entry are written one after the other, by the same clock. */
const CHECK_MARGIN_MS = 60_000;

/** @throws the error of the first store if no store can be read */
export async function buildReport(stores: readonly Store[], cluster: string, sinceMs: number, context: JobContext): Promise<RunReport> {
  const { config, signal, now } = context;
  const settings = settingsOf(config, cluster);
  const [catalog, record, pending] = await Promise.all([
    loadCatalog(stores, cluster, context, { timeoutMs: SLOW_STORE_TIMEOUT_MS }),
    readRecord(stores, cluster, { sinceMs, trust: trustOf(settings), signal }),
    Promise.all(stores.map(({ name }) => pendingRunsOf(name, cluster, context).read())),
  ]);
  if (record.unreachable.length === stores.length) throw record.unreachable[0]!.error;

  // What this host has not delivered yet explains a gap that is still open. It is not signed yet.
  const known = new Set(record.runs.map(({ id }) => id));
  const unsigned = trustOf(settings) && { signed: false };
  const undelivered = new Map(pending.flat().flatMap((run) => (known.has(run.id) ? [] : [[run.id, { ...run, ...unsigned }]])));
  const runs = [...record.runs, ...undelivered.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  return reportOf(catalog, { ...record, runs }, { sinceMs, nowMs: now().getTime(), configured: configuredScheduleOf(settings) });
}

function configuredScheduleOf(settings: ClusterConfig | undefined): SlotRules['configured'] {
  // A watched cluster has no schedule here, and one without stores may be backed up by another installation.
  const isGiven = settings?.backup.isScheduleGiven === true && settings.backup.enabled && settings.endpoints.length > 0;
  return isGiven ? (runScheduleOf(settings.backup.schedule) ?? 'off') : undefined;
}

/** Pure. */
export function reportOf(
  catalog: Pick<Catalog, 'cluster' | 'backups' | 'drills' | 'facts' | 'unreachable'>,
  record: RunRecord,
  rules: Omit<SlotRules, 'isDismissed'>,
): RunReport {
  const { sinceMs, nowMs } = rules;
  const since = new Date(sinceMs).toISOString();
  const history = new History(record.runs, catalog, nowMs);
  const newest = history.attempts.findLast(({ backup }) => backup !== undefined)?.backup;
  const isDismissed = catalog.facts.some((fact) => fact.kind === 'dismissal' && fact.backup === newest);
  const account = slotsOf(history, { ...rules, isDismissed });
  const firstRun = record.runs.find(({ kind }) => kind === 'backup')?.time ?? null;
  const unrecorded = history.attempts.filter(({ run, timeMs }) => run === undefined && timeMs >= sinceMs);
  const unreachable = new Map([...catalog.unreachable, ...record.unreachable].map(({ store, error }) => [store, errorDetails(error)]));
  return {
    cluster: catalog.cluster,
    since,
    until: new Date(nowMs).toISOString(),
    recordSince: firstRun === null || firstRun > since ? firstRun : undefined,
    slots: countsOf(account.slots),
    gaps: gapsOf(history, account, rules),
    stores: storeGapsOf(history, rules),
    runs: record.runs.filter(({ time }) => time >= since),
    unrecordedBackups: unrecorded.flatMap(({ backup }) => backup ?? []),
    earlierChecks: earlierChecksOf(catalog, record.runs).filter(({ time }) => time >= since),
    anomalies: record.anomalies,
    unreachable: Array.from(unreachable, ([store, { code, message }]) => ({ store, code, message })),
  };
}

function countsOf(slots: readonly Slot[]): RunReport['slots'] {
  const [first] = slots;
  if (first === undefined) return undefined;
  const counts = Object.fromEntries(SLOT_OUTCOMES.map((outcome) => [outcome, slots.filter((slot) => slot.outcome === outcome).length]));
  const unsigned = slots.filter(({ isUnsigned }) => isUnsigned).length;
  return { since: new Date(first.timeMs).toISOString(), due: slots.length, ...(counts as Record<SlotOutcome, number>), unsigned };
}

function earlierChecksOf({ backups, drills }: Pick<Catalog, 'backups' | 'drills'>, runs: readonly Recorded[]): EarlierCheck[] {
  const recordSinceMs = runs[0] === undefined ? Infinity : Date.parse(runs[0].time);
  const isRecorded = ({ kind, id, time }: StoredCheck): boolean =>
    Date.parse(time) >= recordSinceMs ||
    runs.some((run) => run.kind === kind && run.backup === id && Date.parse(run.time) - Date.parse(time) < CHECK_MARGIN_MS);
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
