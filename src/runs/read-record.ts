/** Reads the record of a cluster from all its stores. Each store has the entries that reached it, so their union counts. */
import type { Catalog, Trust } from '../catalog/types.ts';
import { WardenError } from '../errors.ts';
import { queryStores } from '../store/grace-period.ts';
import type { Store } from '../store/types.ts';
import { pushAll } from '../util/values.ts';
import { dayOf, dayPrefix, parseRecordKey } from './format.ts';
import { type ObjectContent, StoredRecord } from './objects.ts';
import type { Recorded } from './types.ts';

export interface ObjectNote {
  readonly store: string;
  readonly key: string;
  readonly kind: 'unreadable' | 'not-signed';
  readonly detail: string;
}

export interface RunRecord {
  /** Oldest first. It starts with the last day before the period that has a backup, because a gap may have begun then. */
  readonly runs: readonly Recorded[];
  readonly anomalies: readonly ObjectNote[];
  readonly unreachable: Catalog['unreachable'];
}

interface ReadOptions {
  readonly sinceMs: number;
  /** Later objects are read too, because an entry can arrive late. Their problems are not reported. */
  readonly untilMs: number;
  readonly trust: Trust | undefined;
  readonly signal: AbortSignal;
}

/** Once a store has been read, the others get this long after their last response. */
const IDLE_TIMEOUT_MS = 15_000;

/** @throws only when the signal aborts */
export async function readRecord(stores: readonly Store[], cluster: string, options: ReadOptions): Promise<RunRecord> {
  const { sinceMs, untilMs, trust, signal } = options;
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
    const result = results.get(opened) ?? new WardenError('store-unavailable', `${store} did not respond for ${IDLE_TIMEOUT_MS / 1000} s`);
    if (result instanceof Error) {
      unreachable.push({ store, error: result });
      continue;
    }
    for (const { key, runs: found, problem, isUntrusted } of result) {
      // A forged copy of an entry must not replace the signed one.
      for (const run of found) if (runs.get(run.id)?.signed !== true) runs.set(run.id, run);
      if (parseRecordKey(key)!.day > dayOf(untilMs)) continue;
      if (problem !== undefined) anomalies.push({ store, key, kind: 'unreadable', detail: problem });
      if (isUntrusted)
        anomalies.push({ store, key, kind: 'not-signed', detail: 'no trusted key has signed this bundle, so it may omit runs' });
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
  const contents: ObjectContent[] = [];
  let firstDay: string | undefined;
  const earlier = Map.groupBy(
    (await record.listBundles()).filter(({ day }) => day < sinceDay),
    ({ day }) => day,
  );
  for (const [day, ofDay] of [...earlier].reverse()) {
    const found = await Promise.all(ofDay.map((bundle) => record.read(bundle)));
    pushAll(contents, found);
    firstDay = day;
    if (found.some(({ runs }) => runs.some((run) => run.kind === 'backup' && run.backup !== undefined))) break;
  }

  // A batch is removed only after its bundle is stored. In this order, each is in one of the two listings.
  const batches = await Array.fromAsync(record.batchesAfter(firstDay && dayPrefix(record.cluster, firstDay)));
  const earlierKeys = new Set([...earlier.values()].flat().map(({ key }) => key));
  const recent = (await record.listBundles()).filter(({ key }) => !earlierKeys.has(key));
  pushAll(contents, await Promise.all(recent.map((bundle) => record.read(bundle))));

  // An append-only store keeps the batches of its bundles.
  const bundled = new Set(contents.flatMap((content) => content.batches));
  return [...contents, ...(await Promise.all(batches.filter(({ name }) => !bundled.has(name)).map((batch) => record.read(batch))))];
}
