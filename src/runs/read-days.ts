/** Counts the recorded runs of each day, for the status page. The counts of each object are cached, so it is read once. */
import { join } from 'node:path';
import { settingsOf, trustOf } from '../catalog/signing/settings.ts';
import { storeIdOf } from '../config/store-locations.ts';
import type { JobContext } from '../context.ts';
import { stateFile } from '../disk/state-file.ts';
import { asError } from '../errors.ts';
import * as json from '../format/json-readers.ts';
import type { Store } from '../store/types.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { combineDays, type RunDay, startOfDay } from './day.ts';
import { dayAfter, dayOf, MAX_BUNDLE_BATCHES } from './format.ts';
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

type DaysContext = Pick<JobContext, 'config' | 'logger' | 'signal'>;

/**
 * Never rejects. A store that does not respond contributes what was read before.
 * @param unlisted the stores that are known to be away
 */
export async function readRunDays(
  stores: readonly Store[],
  cluster: string,
  { sinceMs, unlisted }: { readonly sinceMs: number; readonly unlisted: readonly string[] },
  context: DaysContext,
): Promise<RunDay[]> {
  const { config, logger } = context;
  async function readStore(store: Store): Promise<RunDay[]> {
    const path = join(config.stateDir, 'cache', '_runs', `${cluster}.${storeIdOf(config.stores[store.name])}.json`);
    const file = stateFile<readonly Counted[]>(path, {
      empty: [],
      synced: false,
      encode: (all) => all,
      decode: (value) => readCache(value, ''),
    });
    const { state: before } = await file.read();
    const counted = new Map(before.map((each) => [each.key, each]));
    const trust = trustOf(settingsOf(config, cluster));
    const update = (signal: AbortSignal): Promise<void> =>
      updateCounts(new StoredRecord(store, cluster, { trust, signal }), sinceMs, counted);
    const noteFailure = (error: unknown): void => logger.debug({ store: store.name, error: asError(error) }, 'cannot update the timeline');
    if (!unlisted.includes(store.name)) await raceTimeout(READ_TIMEOUT_MS, context.signal, update).catch(noteFailure);

    const after = [...counted.values()];
    const hasChanged = after.length !== before.length || after.some((each, index) => each !== before[index]);
    if (hasChanged) await file.write(after).catch(noteFailure);
    return combineDays(
      after.flatMap(({ days }) => days),
      (a, b) => a + b,
    );
  }
  // Most runs are in every store.
  return combineDays((await Promise.all(stores.map(readStore))).flat(), Math.max);
}

async function updateCounts(stored: StoredRecord, sinceMs: number, counted: Map<string, Counted>): Promise<void> {
  const sinceDay = dayOf(Math.max(0, sinceMs));
  const bundles = (await stored.listBundles()).filter(({ day }) => day >= sinceDay);
  // Two hosts may have bundled the same day. A further bundle may also hold only a few late batches.
  const largest = Array.from(Map.groupBy(bundles, ({ day }) => day).values(), (ofDay) => ofDay.toSorted((a, b) => b.size - a.size)[0]!);
  const newestDay = bundles.at(-1)?.day;
  const objects: ListedObject[] = [...largest, ...(await stored.listBatches(newestDay === undefined ? sinceDay : dayAfter(newestDay)))];

  const keys = new Set(objects.map(({ key }) => key));
  for (const key of counted.keys()) if (!keys.has(key)) counted.delete(key);
  async function count(object: ListedObject): Promise<void> {
    const { key, runs } = await stored.read(object);
    counted.set(key, { key, days: combineDays(runs.flatMap(dayOfRun), (a, b) => a + b) });
  }
  await Promise.all(objects.filter(({ key }) => !counted.has(key)).map(count));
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
