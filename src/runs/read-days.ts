/** Reads the record of runs for the status page: the counts of each day, and the recent runs. Each object is cached, so it is read once. */
import { settingsOf, trustOf } from '../catalog/signing.ts';
import { statePath } from '../config/state-directory.ts';
import { storeIdOf } from '../config/store-locations.ts';
import type { JobContext } from '../context.ts';
import { stateFile } from '../disk/state-file.ts';
import { asError, WardenError } from '../errors.ts';
import * as json from '../format/json-readers.ts';
import type { Store } from '../store/types.ts';
import { maximum, minimum } from '../util/values.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { DAY_MS } from '../util/units.ts';
import { combineDays, type RunDay, startOfDay } from './day.ts';
import { dayOf, dayPrefix, endOfBundle, MAX_BUNDLE_BATCHES, readRuns, startOf } from './format.ts';
import type { ObjectNote, RunRecord } from './read-record.ts';
import { type ListedObject, StoredRecord } from './objects.ts';
import type { Run } from './types.ts';

interface Counted {
  readonly key: string;
  readonly days: readonly RunDay[];
  /** The entries that decide on gaps. Absent once the gaps of that time are settled. */
  readonly runs?: readonly Run[] | undefined;
}

/** The inventory waits for this. What is left is read with the next one. */
const READ_TIMEOUT_MS = 3_000;

const { integer, list, oneOf, optional, record, text } = json;
const readDay = record<RunDay>({
  startMs: integer,
  backups: integer,
  faulty: integer,
  proved: integer,
  drill: optional(oneOf('ok', 'failed')),
});
const readCounted = record<Counted>({
  key: text,
  days: list(readDay, MAX_BUNDLE_BATCHES),
  runs: optional((value, path) => readRuns(value, path, Infinity)),
});
const readCache = list(readCounted, MAX_BUNDLE_BATCHES);

export type DaysContext = Pick<JobContext, 'config' | 'logger' | 'signal' | 'now'>;

interface DaysRequest {
  readonly sinceMs: number;
  /** The result includes the runs from this day on. */
  readonly runsSinceMs: number;
  /** The stores that are known to be away. */
  readonly unlisted: readonly string[];
}

export interface RecordedDays {
  readonly days: readonly RunDay[];
  /** From this day on, the record exists and was read completely. Infinity if there is no such day. */
  readonly knownSinceMs: number;
  readonly record: RunRecord;
  /** The time of the oldest run that no earlier call has seen. Infinity if there is none. */
  readonly oldestNewMs: number;
  /** A store was listed, but the time did not suffice to read all of its objects. */
  readonly isCutShort: boolean;
}

interface StoreDays {
  readonly store: string;
  /** What was cached before this call. */
  readonly before: readonly Counted[];
  /** By object key. */
  readonly counted: Map<string, Counted>;
  /** Undefined until the store has been listed. */
  listed?: { readonly firstMs: number; readonly objects: readonly ListedObject[] };
  /** Each listed object was requested, although some may be damaged. */
  isFinished?: true;
}

/** Never rejects. A store that does not respond contributes what was read before. */
export async function readRunDays(
  stores: readonly Store[],
  cluster: string,
  { sinceMs, runsSinceMs, unlisted }: DaysRequest,
  context: DaysContext,
): Promise<RecordedDays> {
  const { config, logger, now } = context;
  const period = { sinceDay: dayOf(Math.max(0, sinceMs)), runsSinceDay: dayOf(runsSinceMs), today: dayOf(now().getTime()) };
  async function readStore(store: Store): Promise<StoreDays> {
    const path = statePath(config.stateDir, 'cache', '_runs', `${cluster}.${storeIdOf(config.stores[store.name])}.json`);
    const file = stateFile<readonly Counted[]>(path, {
      empty: [],
      synced: false,
      encode: (all) => all,
      decode: (value) => readCache(value, ''),
    });
    const { state: before } = await file.read();
    const found: StoreDays = { store: store.name, before, counted: new Map(before.map((each) => [each.key, each])) };
    const trust = trustOf(settingsOf(config, cluster));
    const update = (signal: AbortSignal): Promise<void> => updateCounts(new StoredRecord(store, cluster, { trust, signal }), period, found);
    const noteFailure = (error: unknown): void => logger.debug({ store: store.name, error: asError(error) }, 'cannot update the timeline');
    if (!unlisted.includes(store.name)) await raceTimeout(READ_TIMEOUT_MS, context.signal, update).catch(noteFailure);

    const after = [...found.counted.values()];
    const hasChanged = after.length !== before.length || after.some((each, index) => each !== before[index]);
    if (hasChanged) await file.write(after).catch(noteFailure);
    return found;
  }
  const results = await Promise.all(stores.map(readStore));
  const daysOf = ({ counted }: StoreDays): RunDay[] => sumDays([...counted.values()].flatMap(({ days }) => days));
  const firstMs = minimum(results.map(({ listed }) => listed?.firstMs ?? Infinity));
  return {
    // Most runs are in every store.
    days: combineDays(results.flatMap(daysOf), Math.max),
    knownSinceMs: maximum([firstMs, ...results.map(readSinceMsOf)]),
    record: recordOf(results, period),
    oldestNewMs: oldestNewMsOf(results),
    isCutShort: results.some(({ listed, isFinished }) => listed !== undefined && isFinished !== true),
  };
}

type Period = Readonly<Record<'sinceDay' | 'runsSinceDay' | 'today', string>>;

function recordOf(results: readonly StoreDays[], period: Period): RunRecord {
  const runs = new Map(results.flatMap(({ counted }) => runsIn([...counted.values()])).map((run) => [run.id, run]));
  const notesOf = (found: StoreDays): ObjectNote[] =>
    unreadObjectsOf(found, period).map(({ key }) => ({ store: found.store, key, kind: 'unreadable', detail: 'it was not read' }));
  const unlisted = results.filter(({ listed }) => listed === undefined);
  return {
    runs: [...runs.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
    anomalies: results.flatMap(notesOf),
    unreachable: unlisted.map(({ store }) => ({ store, error: new WardenError('store-unavailable', `${store} was not listed`) })),
  };
}

function oldestNewMsOf(results: readonly StoreDays[]): number {
  const knownIds = new Set(results.flatMap(({ before }) => runsIn(before)).map(({ id }) => id));
  const added = results.flatMap(({ before, counted }) => {
    const knownKeys = new Set(before.map(({ key }) => key));
    return [...counted.values()].filter(({ key }) => !knownKeys.has(key));
  });
  return minimum(runsIn(added).flatMap(({ id, time }) => (knownIds.has(id) ? [] : Date.parse(time))));
}

function runsIn(objects: readonly Counted[]): Run[] {
  return objects.flatMap(({ runs = [] }) => runs);
}

function unreadObjectsOf({ listed, counted }: StoreDays, { runsSinceDay }: Period): ListedObject[] {
  const isRead = ({ key, day }: ListedObject): boolean => (day < runsSinceDay ? counted.has(key) : counted.get(key)?.runs !== undefined);
  return listed?.objects.filter((object) => !isRead(object)) ?? [];
}

function readSinceMsOf({ listed, counted }: StoreDays): number {
  if (listed === undefined) return Infinity;
  return maximum([0, ...listed.objects.filter(({ key }) => !counted.has(key)).map(({ day }) => startOf(day) + DAY_MS)]);
}

async function updateCounts(stored: StoredRecord, period: Period, found: StoreDays): Promise<void> {
  const { sinceDay, runsSinceDay, today } = period;
  const { counted } = found;
  // A wrong clock may have left bundles in the future.
  const all = (await stored.listBundles()).filter(({ day }) => day <= today);
  // Two hosts may have bundled the same batches.
  const bundles = new Map(all.filter(({ day }) => day >= sinceDay).map((bundle) => [endOfBundle(stored.cluster, bundle), bundle]));
  const batches = await Array.fromAsync(stored.batchesAfter([...bundles.keys()].at(-1) ?? dayPrefix(stored.cluster, sinceDay)));
  const objects = [...bundles.values(), ...batches.filter(({ day }) => day <= today)];
  const first = all[0] ?? objects[0];
  found.listed = { firstMs: first === undefined ? Infinity : startOf(first.day), objects };

  const keys = new Set(objects.map(({ key }) => key));
  for (const key of counted.keys()) if (!keys.has(key)) counted.delete(key);
  for (const { key, day } of objects) {
    const known = counted.get(key);
    if (day < runsSinceDay && known?.runs !== undefined) counted.set(key, { key, days: known.days });
  }

  async function count(object: ListedObject): Promise<void> {
    const { key, runs, problem } = await stored.read(object);
    // The page cannot say which entries are unsigned.
    const trusted = runs.filter(({ signed }) => signed !== false);
    if (problem === undefined) counted.set(key, { key, days: sumDays(trusted.flatMap(dayOfRun)), runs: trusted.filter(decidesOnGaps) });
  }
  // The newest days matter most, and the time may not suffice for all.
  await Promise.all(unreadObjectsOf(found, period).reverse().map(count));
  found.isFinished = true;
}

function decidesOnGaps({ kind }: Run): boolean {
  return kind === 'backup' || kind === 'pause' || kind === 'stop';
}

function dayOfRun(run: Run): RunDay[] {
  const day = { startMs: startOfDay(Date.parse(run.time)), backups: 0, faulty: 0, proved: 0 };
  if (run.kind === 'drill' && run.outcome !== 'inconclusive') return [{ ...day, drill: run.outcome }];
  if (run.kind !== 'backup' || run.backup === undefined) return [];
  // The daemon leaves out a slow store on purpose, and copies the backup later.
  const isFaulty = run.stores.some(({ code }) => code !== undefined && code !== 'store-slow');
  return [{ ...day, backups: 1, faulty: Number(isFaulty), proved: Number(run.proved === true) }];
}

function sumDays(days: readonly RunDay[]): RunDay[] {
  return combineDays(days, (a, b) => a + b);
}
