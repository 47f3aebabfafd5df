/** Reads the record of a cluster from all its stores. Each store has the entries that reached it, so their union counts. */
import type { Catalog, Trust } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { queryStores } from '../store/grace-period.ts';
import type { Store } from '../store/types.ts';
import { dayAfter, dayOf, endOfBundle } from './format.ts';
import { type ListedObject, type ObjectContent, StoredRecord } from './objects.ts';
import type { Recorded } from './types.ts';

export interface ObjectNote {
  readonly store: string;
  readonly key: string;
  readonly kind: 'unreadable' | 'not-signed';
  readonly detail: string;
}

export interface RunRecord {
  /** Oldest first. It starts with the last recorded day before the period, in which a gap may have begun. */
  readonly runs: readonly Recorded[];
  readonly anomalies: readonly ObjectNote[];
  readonly unreachable: Catalog['unreachable'];
}

interface ReadOptions {
  readonly sinceMs: number;
  readonly trust: Trust | undefined;
  readonly signal: AbortSignal;
}

/** Once a store has been read, the others get this long after their last response. */
const IDLE_TIMEOUT_MS = 15_000;

/** @throws only when the signal aborts */
export async function readRecord(stores: readonly Store[], cluster: string, { sinceMs, trust, signal }: ReadOptions): Promise<RunRecord> {
  let respondedMs = 0;
  const onResponse = (): void => {
    respondedMs = performance.now();
  };
  const results = await queryStores(
    stores,
    signal,
    (store, reading) => readStore(new StoredRecord(store, cluster, { trust, signal: reading, onResponse }), dayOf(Math.max(0, sinceMs))),
    () => respondedMs + IDLE_TIMEOUT_MS,
  );

  const runs = new Map<string, Recorded>();
  const anomalies: ObjectNote[] = [];
  const unreachable: RunRecord['unreachable'][number][] = [];
  for (const opened of stores) {
    const store = opened.name;
    const result = results.get(opened) ?? new WardenError('store-slow', `${store} did not respond for ${IDLE_TIMEOUT_MS / 1000} s`);
    if (result instanceof Error) {
      unreachable.push({ store, error: result });
      continue;
    }
    for (const { key, runs: found, problem, isUntrusted } of result) {
      if (problem !== undefined) anomalies.push({ store, key, kind: 'unreadable', detail: problem });
      if (isUntrusted)
        anomalies.push({ store, key, kind: 'not-signed', detail: 'no trusted key has signed this bundle, so it may omit runs' });
      // A forged copy of an entry must not replace the signed one.
      for (const run of found) if (runs.get(run.id)?.signed !== true) runs.set(run.id, run);
    }
  }
  return { runs: [...runs.values()].sort((a, b) => (a.id < b.id ? -1 : 1)), anomalies, unreachable };
}

async function readStore(record: StoredRecord, sinceDay: string): Promise<ObjectContent[]> {
  try {
    return await readDays(record, sinceDay);
  } catch (error) {
    // Another process has bundled a day between our listing and our read.
    if (error instanceof WardenError && error.code === 'object-missing') return readDays(record, sinceDay);
    throw error;
  }
}

async function readDays(record: StoredRecord, sinceDay: string): Promise<ObjectContent[]> {
  const bundles = Map.groupBy(await record.listBundles(), ({ day }) => day);
  const firstDay = [...bundles.keys()].findLast((day) => day < sinceDay) ?? '';
  const days = [...bundles.keys()].filter((day) => day >= firstDay);

  const reads = days.map((day) => readBundledDay(record, day, bundles.get(day)!));
  // The days without a bundle lie before, between and after those.
  const starts = firstDay === '' ? ['', ...days.map(dayAfter)] : days.map(dayAfter);
  const ends = firstDay === '' ? days : days.slice(1);
  const unbundled = starts.flatMap((fromDay, index) => (fromDay === ends[index] ? [] : [readUnbundledDays(record, fromDay, ends[index])]));
  return (await Promise.all([...reads, ...unbundled])).flat();
}

/** An append-only store keeps the batches of a bundle. Only those that came after it are listed. */
async function readBundledDay(record: StoredRecord, day: string, bundles: readonly ListedObject[]): Promise<ObjectContent[]> {
  const contents = await Promise.all(bundles.map((bundle) => record.read(bundle)));
  const intact = bundles.filter((_, index) => contents[index]!.problem === undefined);
  const trusted = bundles.filter((bundle, index) => intact.includes(bundle) && !contents[index]!.isUntrusted);
  const covering = trusted.at(-1) ?? intact.at(-1);
  const startAfter = covering && endOfBundle(record.cluster, covering);
  const later = await record.request(() => Array.fromAsync(record.batchesAfter(startAfter, day)));
  return [...contents, ...(await Promise.all(later.map((batch) => record.read(batch))))];
}

/** @param endDay the first day that is left out */
async function readUnbundledDays(record: StoredRecord, fromDay: string, endDay: string | undefined): Promise<ObjectContent[]> {
  const batches = await record.request(() => record.listBatches(fromDay, endDay));
  return Promise.all(batches.map((batch) => record.read(batch)));
}
