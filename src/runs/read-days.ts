/** Counts the recorded runs of each day, for the status page. The counts of each object are cached, so it is read once. */
import { settingsOf, trustOf } from '../catalog/signing.ts';
import { statePath } from '../config/state-directory.ts';
import { storeIdOf } from '../config/store-locations.ts';
import type { JobContext } from '../context.ts';
import { stateFile } from '../disk/state-file.ts';
import { asError } from '../errors.ts';
import * as json from '../format/json-readers.ts';
import type { Store } from '../store/types.ts';
import { maximum, minimum } from '../util/values.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { DAY_MS } from '../util/units.ts';
import { combineDays, type RunDay, startOfDay } from './day.ts';
import { dayOf, dayPrefix, endOfBundle, MAX_BUNDLE_BATCHES, startOf } from './format.ts';
import { type ListedObject, StoredRecord } from './objects.ts';
import type { Recorded } from './types.ts';

interface Counted {
  readonly key: string;
  readonly days: readonly RunDay[];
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
const readCache = list(record<Counted>({ key: text, days: list(readDay, MAX_BUNDLE_BATCHES) }), MAX_BUNDLE_BATCHES);

type DaysContext = Pick<JobContext, 'config' | 'logger' | 'signal' | 'now'>;

export interface RecordedDays {
  readonly days: readonly RunDay[];
  /** From this day on, the record exists and was read completely. Infinity if there is no such day. */
  readonly knownSinceMs: number;
}

interface StoreDays {
  /** By object key. */
  readonly counted: Map<string, Counted>;
  /** Undefined until the store has been listed. */
  listed?: { readonly firstMs: number; readonly objects: readonly ListedObject[] };
}

/**
 * Never rejects. A store that does not respond contributes what was read before.
 * @param unlisted the stores that are known to be away
 */
export async function readRunDays(
  stores: readonly Store[],
  cluster: string,
  { sinceMs, unlisted }: { readonly sinceMs: number; readonly unlisted: readonly string[] },
  context: DaysContext,
): Promise<RecordedDays> {
  const { config, logger, now } = context;
  async function readStore(store: Store): Promise<StoreDays> {
    const path = statePath(config.stateDir, 'cache', '_runs', `${cluster}.${storeIdOf(config.stores[store.name])}.json`);
    const file = stateFile<readonly Counted[]>(path, {
      empty: [],
      synced: false,
      encode: (all) => all,
      decode: (value) => readCache(value, ''),
    });
    const { state: before } = await file.read();
    const found: StoreDays = { counted: new Map(before.map((each) => [each.key, each])) };
    const trust = trustOf(settingsOf(config, cluster));
    const update = (signal: AbortSignal): Promise<void> =>
      updateCounts(new StoredRecord(store, cluster, { trust, signal }), dayOf(Math.max(0, sinceMs)), dayOf(now().getTime()), found);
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
  // Most runs are in every store.
  return { days: combineDays(results.flatMap(daysOf), Math.max), knownSinceMs: maximum([firstMs, ...results.map(readSinceMsOf)]) };
}

function readSinceMsOf({ listed, counted }: StoreDays): number {
  if (listed === undefined) return Infinity;
  return maximum([0, ...listed.objects.filter(({ key }) => !counted.has(key)).map(({ day }) => startOf(day) + DAY_MS)]);
}

async function updateCounts(stored: StoredRecord, sinceDay: string, today: string, found: StoreDays): Promise<void> {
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
  async function count(object: ListedObject): Promise<void> {
    const { key, runs, problem } = await stored.read(object);
    if (problem === undefined) counted.set(key, { key, days: sumDays(runs.flatMap(dayOfRun)) });
  }
  // The newest days matter most, and the time may not suffice for all.
  const uncounted = objects.filter(({ key }) => !counted.has(key));
  await Promise.all(uncounted.reverse().map(count));
}

function dayOfRun(run: Recorded): RunDay[] {
  // The page cannot say which entries are unsigned.
  if (run.signed === false) return [];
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
