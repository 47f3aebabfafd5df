/**
 * Keeps the record quick to read, and bounded: it bundles the batches of each finished day, removes those batches, and
 * removes expired days. Several hosts may do this at once, because a batch is removed only if a bundle contains it.
 */
import { randomBytes } from 'node:crypto';
import { loadSignerIfReadable, settingsOf, trustOf } from '../catalog/signing/settings.ts';
import type { JobContext } from '../context.ts';
import { asError } from '../errors.ts';
import { newSuffix } from '../format/ids.ts';
import type { Signer } from '../format/sshsig.ts';
import type { Store } from '../store/types.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { maximum } from '../util/arrays.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { bundleKey, dayAfter, dayOf, encodeBundle, MAX_BATCH_BYTES, MAX_BUNDLE_BATCHES, MAX_BUNDLE_BYTES } from './format.ts';
import { type ListedObject, StoredRecord } from './objects.ts';

/** The next run continues where this one has stopped. */
const TIDY_TIMEOUT_MS = 30_000;
/** A host whose clock is behind may still write to a day after its end. */
const CLOCK_MARGIN_MS = HOUR_MS;

/** JSON escapes a byte with up to six. */
const MAX_BYTES_OF_BATCHES = MAX_BUNDLE_BYTES / 7;

type TidyContext = Pick<JobContext, 'config' | 'logger' | 'signal' | 'now'>;

/** Never rejects. It costs one or two listings of each store, except once a day. */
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
  /** After the first refusal, younger objects are locked too. */
  #mayDelete: boolean;

  constructor(record: StoredRecord, signer: Signer | undefined) {
    this.#record = record;
    this.#signer = signer;
    this.#mayDelete = record.store.isAppendOnly !== true;
  }

  async run(nowMs: number, keepMs: number): Promise<void> {
    const openDay = dayOf(nowMs - CLOCK_MARGIN_MS);
    const bundles = (await this.#record.listBundles()).filter(({ day }) => day < openDay);
    const byDay = Map.groupBy(bundles, ({ day }) => day);
    const newestDay = bundles.at(-1)?.day;
    const firstUnbundledDay = newestDay === undefined ? '' : dayAfter(newestDay);

    // The clock of the store limits ours, which may be years ahead.
    const storeNowMs = maximum([0, ...bundles.map(({ modified }) => modified.getTime())]);
    const firstKeptDay = dayOf(Math.max(0, Math.min(nowMs, storeNowMs + DAY_MS) - keepMs));
    const expired = bundles.filter(({ day }) => day < firstKeptDay);
    if (firstUnbundledDay === openDay && expired.length === 0) return;

    let fromDay = '';
    for (;;) {
      if (!this.#mayDelete && fromDay < firstUnbundledDay) fromDay = firstUnbundledDay;
      const batches = await this.#listNextDay(fromDay, openDay);
      const day = batches[0]?.day;
      if (day === undefined) break;
      await this.#remove(day < firstKeptDay ? batches : await this.#bundle(batches, byDay.get(day) ?? []));
      fromDay = dayAfter(day);
    }
    // A lock on recent batches says nothing about these.
    this.#mayDelete = this.#record.store.isAppendOnly !== true;
    await this.#remove(expired);
  }

  /** Lists the batches of the first finished day that has any. */
  async #listNextDay(fromDay: string, openDay: string): Promise<ListedObject[]> {
    const batches: ListedObject[] = [];
    let bytes = 0;
    for await (const batch of this.#record.batchesFrom(fromDay)) {
      const isOtherDay = batch.day !== (batches[0] ?? batch).day;
      if (isOtherDay || batch.day >= openDay) break;
      // No writer makes such a batch, and it must not stop the others.
      if (batch.size > MAX_BATCH_BYTES) continue;
      bytes += batch.size;
      if (bytes > MAX_BYTES_OF_BATCHES || batches.length === MAX_BUNDLE_BATCHES) break;
      batches.push(batch);
    }
    return batches;
  }

  /** @returns the batches, once a bundle contains each of them */
  async #bundle(batches: readonly ListedObject[], bundles: readonly ListedObject[]): Promise<readonly ListedObject[]> {
    const record = this.#record;
    const contents = await Promise.all(bundles.map((bundle) => record.read(bundle)));
    // A forged bundle must not get the signed batches removed.
    const bundled = new Set(contents.flatMap((content) => (content.isUntrusted ? [] : content.batches)));
    const left = batches.filter(({ name }) => !bundled.has(name));
    const last = left.at(-1);
    if (last === undefined) return batches;

    const stored = await Promise.all(left.map(async (batch) => ({ name: batch.name, text: (await record.readBytes(batch)).toString() })));
    const body = encodeBundle(record.cluster, stored, this.#signer);
    await record.request((signal) => record.store.put(bundleKey(record.cluster, last.name, newSuffix(randomBytes)), body, { signal }));
    return batches;
  }

  /** Tries the oldest object alone, so that a store that refuses gets only one request. */
  async #remove([oldest, ...others]: readonly ListedObject[]): Promise<void> {
    if (oldest !== undefined) await this.#removeOne(oldest);
    await Promise.all(others.map((object) => this.#removeOne(object)));
  }

  async #removeOne({ key }: ListedObject): Promise<void> {
    if (!this.#mayDelete) return;
    // A store that denies the deletion still gets its bundles. `prune` reports the missing permission.
    const result = await this.#record.request((signal) => this.#record.store.delete(key, { signal })).catch(asError);
    if (result instanceof Error || result.outcome === 'kept') this.#mayDelete = false;
  }
}
