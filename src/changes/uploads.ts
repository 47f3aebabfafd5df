/**
 * Uploads closed local segments: compresses and encrypts each one, then sends it to every store. An encoded segment
 * stays in the directory until all stores have it, whatever happens to the daemon.
 */
import { randomBytes } from 'node:crypto';
import { readdir, readFile, rename, rm, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { createSealer } from '../archive/sealer.ts';
import { asError, WardenError } from '../errors.ts';
import type { Signer } from '../format/sshsig.ts';
import { Places, placesByName } from '../store/places.ts';
import type { Store } from '../store/types.ts';
import type { Logger } from '../telemetry/logger.ts';
import { encodeHeader, readPrefix } from './frames.ts';
import { unansweredLeases } from './leases.ts';
import { keepPlainCopy } from './plain-copies.ts';
import { parseSegmentKey, type Segment, segmentKey } from './segments.ts';
import { SegmentWriter } from './signature.ts';

export interface UploadSetting {
  readonly cluster: string;
  readonly folder: string;
  readonly stores: readonly Store[];
  readonly recipients: readonly string[];
  /** Undefined: segments are not signed. */
  readonly signer?: Signer | undefined;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Keep each local segment for some hours, so that the segments can be joined later (src/changes/plain-copies.ts). */
  readonly keepPlain?: boolean;
}

interface Owed {
  readonly segment: Segment;
  /** The stores that do not have the segment yet. */
  readonly stores: Set<Store>;
}

export const TAPE = '.tape';

/** One process records many clusters. These limits bound its memory use when all of them have changes at the same time. */
const sealing = new Places(2);
/** This limit is per store location, so that a slow store delays no others. */
const sending = placesByName(4);

export class Uploads {
  readonly #setting: UploadSetting;
  /** Encoded segments by file name, oldest first. */
  readonly #owed = new Map<string, Owed>();
  #bytes = 0;
  readonly #sending = new Map<Store, Promise<void>>();
  /** Stores whose last upload failed. */
  readonly #failing = new Map<Store, Error>();

  /** Unresolved leases from local segments that another process left behind. */
  #leases: bigint[] = [];

  constructor(setting: UploadSetting) {
    this.#setting = setting;
  }

  /** Segments that are in the directory, but possibly in no store yet. */
  get owed(): readonly Segment[] {
    return Array.from(this.#owed.values(), ({ segment }) => segment);
  }

  /** Bytes of encoded segments in the directory. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The first revision that is in no store. Undefined if every encoded segment is in a store. */
  get firstUnstored(): bigint | undefined {
    const count = this.#setting.stores.length;
    const missing = [...this.#owed.values()].filter(({ stores }) => stores.size === count).map(({ segment }) => segment.first);
    return missing.length === 0 ? undefined : missing.reduce((a, b) => (a < b ? a : b));
  }

  /** Why uploads to a store are failing. */
  get failure(): Error | undefined {
    return [...this.#failing.values()][0];
  }

  /** Returns the leases whose TTL is missing from what `recover` found. Each lease is returned once. */
  takeLeases(): readonly bigint[] {
    return this.#leases.splice(0);
  }

  /**
   * Picks up what an earlier process left in the directory.
   * @param abandonedMs newer files are left to another process, which may still be writing them
   * @throws WardenError `disk-failed`
   */
  async recover(abandonedMs = 0): Promise<void> {
    const { folder } = this.#setting;
    const found = (await readdir(folder).catch((): string[] => [])).toSorted();
    const names = abandonedMs === 0 ? found : await olderThan(abandonedMs, folder, found);
    // A process that is still shutting down notices the removal, and leaves its local segment to this one.
    for (const name of names.filter((each) => each.endsWith('.tmp'))) await rm(join(folder, name), { force: true });
    for (const name of names.filter((each) => each.endsWith(TAPE))) await this.#sealOrSetAside(join(folder, name));
    for (const name of (await readdir(folder).catch((): string[] => [])).toSorted()) {
      if (this.#owed.has(name)) continue;
      const bytes = await stat(join(folder, name)).then(
        ({ size }) => size,
        () => 0,
      );
      const segment = parseSegmentKey(name.replaceAll('+', '/'), { bytes });
      if (segment !== undefined) this.#add(name, segment);
    }
  }

  #add(name: string, segment: Segment): void {
    this.#owed.set(name, { segment, stores: new Set(this.#setting.stores) });
    this.#bytes += segment.bytes;
  }

  #remove(name: string): void {
    this.#bytes -= this.#owed.get(name)?.segment.bytes ?? 0;
    this.#owed.delete(name);
  }

  /** A damaged file must not prevent new changes from being recorded. */
  async #sealOrSetAside(path: string): Promise<void> {
    try {
      const whole = await this.seal(path);
      if (whole !== undefined) this.#leases.push(...unansweredLeases(whole));
    } catch (thrown) {
      if (!(thrown instanceof WardenError && thrown.code === 'changes-damaged')) throw thrown;
      this.#setting.logger.error({ path: `${path}.damaged`, error: thrown }, 'a change log segment in the local directory is damaged');
      await rename(path, `${path}.damaged`);
    }
  }

  /**
   * Compresses and encrypts a closed local segment. A local segment without a complete revision is removed.
   * @param lineage replaces the lineage in the header, which was unknown when the segment was started
   * @returns the content of the local segment
   */
  seal(path: string, lineage?: string): Promise<Buffer | undefined> {
    return sealing.run(() => this.#seal(path, lineage), this.#setting.signal);
  }

  async #seal(path: string, lineage: string | undefined): Promise<Buffer | undefined> {
    const { cluster, folder, recipients, signal, keepPlain, signer } = this.#setting;
    const bytes = await readFile(path);
    const whole = readPrefix(bytes);
    if (whole === undefined) {
      await unlink(path);
      return undefined;
    }
    const { last, records, length } = whole;
    const header = { ...whole.header, lineage: lineage ?? whole.header.lineage };
    const encrypted = recipients.length > 0;
    const key = segmentKey(cluster, { lineage: header.lineage, first: BigInt(header.first), last, encrypted }, randomBytes);
    const name = key.replaceAll('/', '+');
    const spoolPath = join(folder, `${name}.tmp`);
    const sealer = await createSealer({ spoolPath, maxPlainBytes: length + 1024, recipients, signal });
    let storedBytes: number;
    try {
      const writer = new SegmentWriter(sealer, signer);
      await writer.write(encodeHeader(header));
      await writer.write(bytes.subarray(4 + bytes.readUInt32LE(0), length));
      await writer.end(last, records);
      ({ storedBytes } = await sealer.finish());
      await rename(spoolPath, join(folder, name));
    } catch (error) {
      await sealer.abort(asError(error));
      throw error;
    }
    this.#add(name, parseSegmentKey(key, { bytes: storedBytes })!);
    if (keepPlain === true) await keepPlainCopy(folder, path, key);
    else await unlink(path);
    return bytes.subarray(0, length);
  }

  /** Uploads all queued segments, oldest first. A slow store does not delay the others. Never rejects. */
  async send(): Promise<void> {
    await Promise.all(
      this.#setting.stores.map((store) => {
        const running = this.#sending.get(store) ?? this.#sendTo(store).finally(() => this.#sending.delete(store));
        this.#sending.set(store, running);
        return running;
      }),
    );
  }

  async #sendTo(store: Store): Promise<void> {
    const { folder, logger, signal } = this.#setting;
    // The loop also visits segments that are added while it runs.
    for (const [name, { segment, stores }] of this.#owed) {
      if (signal.aborted) return;
      if (!stores.has(store)) continue;
      const path = join(folder, name);
      try {
        await sending(`${store.kind} ${store.location}`).run(async () => putOnce(store, segment.key, await readFile(path), signal), signal);
        stores.delete(store);
        if (stores.size === 0) {
          await unlink(path);
          this.#remove(name);
        }
        if (this.#failing.delete(store)) logger.info({ store: store.name }, 'change log uploads to the store have resumed');
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asError(thrown);
        if ((error as NodeJS.ErrnoException).code === 'ENOENT') {
          // The previous process was still shutting down, and has uploaded the segment to all stores.
          this.#remove(name);
          continue;
        }
        if (!this.#failing.has(store))
          logger.warn(
            { store: store.name, error },
            'cannot upload the change log to the store; changes are waiting in the local directory',
          );
        this.#failing.set(store, error);
        return;
      }
    }
  }
}

async function olderThan(ageMs: number, folder: string, names: readonly string[]): Promise<string[]> {
  const changed = await Promise.all(names.map((name) => stat(join(folder, name)).catch(() => undefined)));
  return names.filter((_, index) => Date.now() - (changed[index]?.mtimeMs ?? Infinity) > ageMs);
}

async function putOnce(store: Store, key: string, body: Buffer, signal: AbortSignal): Promise<void> {
  try {
    await store.put(key, body, { signal });
  } catch (error) {
    // An earlier attempt stored the object, but its response was lost.
    if (!(error instanceof WardenError && error.code === 'object-exists')) throw error;
  }
}
