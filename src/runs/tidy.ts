/**
 * Keeps the record quick to read, and bounded: it bundles the batches of each finished day, removes those batches, and
 * removes expired days. Several hosts may do this at once, because a batch is removed only if a bundle contains it.
 */
import { randomBytes } from 'node:crypto';
import { loadSignerIfReadable, settingsOf, trustOf } from '../catalog/signing.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { newSuffix } from '../format/ids.ts';
import type { Signer } from '../format/signatures.ts';
import type { Store } from '../store/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { maximum } from '../util/values.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { bundleKey, dayOf, encodeBundle, endOfBundle, MAX_BATCH_BYTES, MAX_BUNDLE_BYTES, startOf } from './format.ts';
import { type ListedObject, StoredRecord } from './objects.ts';

/** The next run continues where this one has stopped. */
const TIDY_TIMEOUT_MS = 30_000;
/** A host whose clock is behind may still write to a day after its end. */
const CLOCK_MARGIN_MS = HOUR_MS;
/** A day of five-minute backups. A far bucket delivers this many within the timeout, so every run makes progress. */
const BATCHES_PER_BUNDLE = 300;
/** A longer time without an entry may be a jump of the clock. */
const MAX_USUAL_SILENCE_MS = 7 * DAY_MS;
/** JSON escapes a byte with up to six. */
const MAX_BYTES_OF_BATCHES = MAX_BUNDLE_BYTES / 7;

type TidyContext = Pick<JobContext, 'config' | 'logger' | 'signal' | 'now'>;

/** Never rejects. It costs two listings of each store, except once a day. */
export async function tidyRecord(stores: readonly Store[], cluster: string, context: TidyContext): Promise<void> {
  const { config, logger, now } = context;
  const settings = settingsOf(config, cluster);
  if (settings === undefined) return;
  async function tidyStore(store: Store, signal: AbortSignal): Promise<void> {
    const record = new StoredRecord(store, cluster, { trust: trustOf(settings), signal });
    await new Tidying(record, loadSignerIfReadable(settings, silentLogger)).run(now().getTime(), settings!.runs.keepMs ?? Infinity);
  }
  const tidyInTime = (store: Store): Promise<void> =>
    raceTimeout(TIDY_TIMEOUT_MS, context.signal, (signal) => tidyStore(store, signal)).catch((error: unknown) =>
      logger.info({ store: store.name, error: asError(error) }, 'the record of runs was not tidied; a later run tries again'),
    );
  await Promise.all(stores.map(tidyInTime));
}

class Tidying {
  readonly #record: StoredRecord;
  readonly #signer: Signer | undefined;
  /** Counts consecutive refusals. One may concern only its object, but after two, the younger objects are locked too. */
  #refusals = 0;

  constructor(record: StoredRecord, signer: Signer | undefined) {
    this.#record = record;
    this.#signer = signer;
  }

  get #mayDelete(): boolean {
    return this.#record.store.isAppendOnly !== true && this.#refusals < 2;
  }

  async run(nowMs: number, keepMs: number): Promise<void> {
    const openDay = dayOf(nowMs - CLOCK_MARGIN_MS);
    const bundles = (await this.#record.listBundles()).filter(({ day }) => day < openDay);
    const firstKeptDay = dayOf(Math.max(0, nowMs - possibleClockErrorMs(bundles, nowMs) - keepMs));
    const expired = bundles.filter(({ day }) => day < firstKeptDay);
    const newest = bundles.at(-1);
    const bundledUntil = newest && endOfBundle(this.#record.cluster, newest);
    let batches = await this.#listNext(bundledUntil, openDay);
    if (batches.length === 0 && expired.length === 0) return;

    // Earlier runs may have left batches that are bundled, or that they could not read.
    if (this.#mayDelete && bundledUntil !== undefined) batches = await this.#listNext(undefined, openDay);
    for (let last = batches.at(-1); last !== undefined; last = batches.at(-1)) {
      const { day, key } = last;
      const ofDay = bundles.filter((bundle) => bundle.day === day);
      await this.#remove(day < firstKeptDay && ofDay.length > 0 ? batches : await this.#bundle(batches, ofDay));
      const skipsBundled = !this.#mayDelete && bundledUntil !== undefined && key < bundledUntil;
      batches = await this.#listNext(skipsBundled ? bundledUntil : key, openDay);
    }
    // A lock on recent batches says nothing about these.
    this.#refusals = 0;
    await this.#remove(expired);
  }

  /** Lists the batches for the next bundle. They are of one finished day. */
  async #listNext(startAfter: string | undefined, openDay: string): Promise<ListedObject[]> {
    const batches: ListedObject[] = [];
    let bytes = 0;
    for await (const batch of this.#record.batchesAfter(startAfter)) {
      const isOtherDay = batch.day !== (batches[0] ?? batch).day;
      if (isOtherDay || batch.day >= openDay) break;
      // No writer makes such a batch, and it must not stop the others.
      if (batch.size > MAX_BATCH_BYTES) continue;
      bytes += batch.size;
      if (bytes > MAX_BYTES_OF_BATCHES || batches.length === BATCHES_PER_BUNDLE) break;
      batches.push(batch);
    }
    return batches;
  }

  /** @returns the batches that a bundle contains. One that cannot be read stays as it is. */
  async #bundle(batches: readonly ListedObject[], bundles: readonly ListedObject[]): Promise<readonly ListedObject[]> {
    const record = this.#record;
    const contents = await Promise.all(bundles.map((bundle) => record.read(bundle)));
    // A forged bundle must not get the signed batches removed.
    const bundled = new Set(contents.flatMap((content) => (content.isUntrusted ? [] : content.batches)));
    const left = batches.filter(({ name }) => !bundled.has(name));
    const read = await Promise.all(left.map(async (batch) => ({ name: batch.name, bytes: await record.readBytes(batch) })));
    const stored = read.flatMap(({ name, bytes }) => (bytes instanceof Error ? [] : [{ name, text: bytes.toString() }]));
    const last = stored.at(-1);
    if (last !== undefined) {
      const body = encodeBundle(record.cluster, stored, this.#signer);
      await record.request((signal) => record.store.put(bundleKey(record.cluster, last.name, newSuffix(randomBytes)), body, { signal }));
    }
    for (const { name } of stored) bundled.add(name);
    return batches.filter(({ name }) => bundled.has(name));
  }

  /** Tries the oldest objects alone, so that a store that refuses gets only two requests. */
  async #remove(objects: readonly ListedObject[]): Promise<void> {
    for (const object of objects.slice(0, 2)) await this.#removeOne(object);
    await Promise.all(objects.slice(2).map((object) => this.#removeOne(object)));
  }

  async #removeOne({ key }: ListedObject): Promise<void> {
    if (!this.#mayDelete) return;
    // A store that denies the deletion still gets its bundles. `prune` reports the missing permission.
    const result = await this.#record.request((signal) => this.#record.store.delete(key, { signal })).catch(asError);
    this.#refusals = result instanceof Error || result.outcome === 'kept' ? this.#refusals + 1 : 0;
  }
}

/**
 * A clock that jumps ahead looks like a time without entries, and the times of a directory's files jump with it. So such
 * times do not count towards the age of an entry: the longest one, or all unusual ones together.
 */
function possibleClockErrorMs(bundles: readonly ListedObject[], nowMs: number): number {
  const timesMs = [...bundles.map(({ day }) => startOf(day)), nowMs];
  const silencesMs = timesMs.slice(1).map((ms, index) => ms - timesMs[index]!);
  const unusualMs = silencesMs.filter((ms) => ms > MAX_USUAL_SILENCE_MS).reduce((sum, ms) => sum + ms, 0);
  return maximum([unusualMs, ...silencesMs]);
}
