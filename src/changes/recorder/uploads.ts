/**
 * Uploads closed local segments: compresses and encrypts each one, then sends it to every store. An encoded segment
 * stays in the directory until all stores have it, whatever happens to the daemon.
 */
import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { readdir, readFile, rename, rm, stat, unlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { createArchiveWriter } from '../../archive/archive-writer.ts';
import { decodeBytes } from '../../archive/decode.ts';
import { finishSelfChecking } from '../../archive/self-checking.ts';
import { type Gate, openGate, readGate } from '../../catalog/encryption-gate.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { withoutHeadroom } from '../../disk/free-space.ts';
import { asError, WardenError } from '../../errors.ts';
import type { Signer } from '../../format/signatures.ts';
import { withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { getOrCreate, pushAll } from '../../util/values.ts';
import { isErrno } from '../../util/errno.ts';
import { makeOwnedDirectory } from '../../util/owner.ts';
import { Semaphore, semaphoresByName } from '../../util/semaphore.ts';
import { keepPlainCopy } from '../join/plaintext-copies.ts';
import { encodeHeader, readPrefix } from '../segments/frames.ts';
import { parseSegmentKey, type Segment, segmentKey } from '../segments/segments.ts';
import { SegmentWriter } from '../segments/signature.ts';
import { unresolvedLeases } from './leases.ts';

export interface UploadOptions {
  readonly cluster: string;
  readonly directory: string;
  readonly stores: readonly Store[];
  readonly gate: Pick<RecorderGate, 'readRecipients' | 'admitPlainData'>;
  /** Called for each segment, so that a rotated key takes effect. Without a signer, the segment is not signed. */
  readonly loadSigner?: () => Signer | undefined;
  readonly logger: Logger;
  readonly signal: AbortSignal;
  /** Keep each local segment for some hours, so that the segments can be joined later (src/changes/join/plaintext-copies.ts). */
  readonly keepPlain?: boolean;
}

interface QueuedSegment {
  readonly segment: Segment;
  /** The stores that do not have the segment yet. */
  readonly stores: Set<Store>;
}

export const LOCAL_SEGMENT_SUFFIX = '.tape';

/** One process records many clusters. These limits bound its memory use when all of them have changes at the same time. */
const encodeSlots = new Semaphore(2);
/** This limit is per store location, so that a slow store delays no others. */
const uploadSlots = semaphoresByName(4);

export class Uploads {
  readonly #options: UploadOptions;
  /** Encoded segments by file name, oldest first. */
  readonly #queue = new Map<string, QueuedSegment>();
  #bytes = 0;
  #lastUploaded: Segment | undefined;
  readonly #sending = new Map<Store, Promise<void>>();
  readonly #encrypting = new Semaphore(1);
  readonly #failing = new Map<Store, Error>();

  /** Unresolved leases from local segments that another process left behind. */
  #leases: bigint[] = [];

  constructor(options: UploadOptions) {
    this.#options = options;
  }

  /** Segments that are in the directory, but possibly in no store yet. */
  get queued(): readonly Segment[] {
    return Array.from(this.#queue.values(), ({ segment }) => segment);
  }

  /** Bytes of encoded segments in the directory. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The first revision that is in no store. Undefined if every encoded segment is in a store. */
  get firstUnstored(): bigint | undefined {
    const count = this.#options.stores.length;
    const missing = [...this.#queue.values()].filter(({ stores }) => stores.size === count).map(({ segment }) => segment.first);
    return missing.length === 0 ? undefined : missing.reduce((a, b) => (a < b ? a : b));
  }

  /** A segment counts once it has reached its first store. */
  get lastUploaded(): Segment | undefined {
    return this.#lastUploaded;
  }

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
    const { directory } = this.#options;
    const found = (await readdir(directory).catch((): string[] => [])).toSorted();
    const names = abandonedMs === 0 ? found : await findOlderThan(abandonedMs, directory, found);
    // A process that is still shutting down notices the removal, and leaves its local segment to this one.
    for (const name of names.filter((each) => each.endsWith('.tmp'))) await rm(join(directory, name), { force: true });
    for (const name of names.filter((each) => each.endsWith(LOCAL_SEGMENT_SUFFIX))) await this.#encodeOrSetAside(join(directory, name));
    for (const name of (await readdir(directory).catch((): string[] => [])).toSorted()) await this.#addIfEncoded(name);
  }

  /** Moves a local or encoded segment from another directory into this one, and queues it. */
  async moveIn(path: string): Promise<void> {
    const { directory } = this.#options;
    const name = basename(path);
    await makeOwnedDirectory(directory);
    await rename(path, join(directory, name));
    if (name.endsWith(LOCAL_SEGMENT_SUFFIX)) await this.#encodeOrSetAside(join(directory, name));
    else await this.#addIfEncoded(name);
  }

  async #addIfEncoded(name: string): Promise<void> {
    const segment = encodedSegmentOf(name);
    if (segment === undefined || this.#queue.has(name)) return;
    const info = await stat(join(this.#options.directory, name)).catch(() => undefined);
    this.#add(name, { ...segment, bytes: info?.size ?? 0 });
  }

  #add(name: string, segment: Segment): void {
    this.#queue.set(name, { segment, stores: new Set(this.#options.stores) });
    this.#bytes += segment.bytes;
  }

  #remove(name: string): void {
    this.#bytes -= this.#queue.get(name)?.segment.bytes ?? 0;
    this.#queue.delete(name);
  }

  /** A damaged file must not prevent new changes from being recorded. */
  async #encodeOrSetAside(path: string): Promise<void> {
    try {
      const intact = await this.encode(path);
      if (intact !== undefined) pushAll(this.#leases, unresolvedLeases(intact));
    } catch (thrown) {
      if (!(thrown instanceof WardenError && thrown.code === 'changes-damaged')) throw thrown;
      this.#options.logger.error({ path: `${path}.damaged`, error: thrown }, 'a change log segment in the local directory is damaged');
      await rename(path, `${path}.damaged`);
    }
  }

  /**
   * Compresses and encrypts a closed local segment. A local segment without a complete revision is removed.
   * @param generationId replaces the generation in the header, which was unknown when the segment was started
   * @returns the content of the local segment
   */
  async encode(path: string, generationId?: string): Promise<Buffer | undefined> {
    // The gate may list the stores, which must not take a slot from other clusters.
    const recipients = await this.#options.gate.readRecipients();
    // Only an encoded segment can be uploaded, and so leave a full disk.
    return encodeSlots.run(() => withoutHeadroom(() => this.#encode(path, generationId, recipients)), this.#options.signal);
  }

  async #encode(path: string, generationId: string | undefined, recipients: readonly string[]): Promise<Buffer | undefined> {
    const { cluster, directory, signal, keepPlain, loadSigner } = this.#options;
    const bytes = await readFile(path);
    const intact = readPrefix(bytes);
    if (intact === undefined) {
      await unlink(path);
      return undefined;
    }
    const { last, records, length } = intact;
    const header = { ...intact.header, lineage: generationId ?? intact.header.lineage };
    const encrypted = recipients.length > 0;
    const key = segmentKey(cluster, { generationId: header.lineage, first: BigInt(header.first), last, encrypted }, randomBytes);
    const name = key.replaceAll('/', '+');
    const spoolPath = join(directory, `${name}.tmp`);
    const archiveWriter = await createArchiveWriter({ spoolPath, maxPlainBytes: length + 1024, recipients, signal, selfChecking: true });
    let storedBytes: number;
    try {
      const writer = new SegmentWriter(archiveWriter, loadSigner?.());
      await writer.write(encodeHeader(header));
      await writer.write(bytes.subarray(4 + bytes.readUInt32LE(0), length));
      await writer.end(last, records);
      storedBytes = (await finishSelfChecking(archiveWriter)).available;
      await rename(spoolPath, join(directory, name));
    } catch (error) {
      await archiveWriter.abort(asError(error));
      throw error;
    }
    this.#add(name, parseSegmentKey(key, { bytes: storedBytes })!);
    if (keepPlain === true) await keepPlainCopy(directory, path, key);
    else await unlink(path);
    return bytes.subarray(0, length);
  }

  /**
   * A segment that was encoded before the cluster had a key is replaced by an encrypted one, at the end of the queue.
   * @throws WardenError `refused` if there is no key, and the store must not get plain data
   */
  async #passGate(name: string, store: Store): Promise<'admitted' | 'replaced'> {
    const { gate } = this.#options;
    const recipients = await gate.readRecipients();
    if (recipients.length === 0) {
      await gate.admitPlainData(store);
      return 'admitted';
    }
    await this.#encrypting.run(() => this.#encrypt(name), this.#options.signal);
    return 'replaced';
  }

  async #encrypt(name: string): Promise<void> {
    // The upload to another store has been first.
    if (!this.#queue.has(name)) return;
    const { directory, signal } = this.#options;
    const path = join(directory, name);
    const local = `${path}${LOCAL_SEGMENT_SUFFIX}`;
    try {
      await writeFile(local, decodeBytes(createReadStream(path), name, { signal }), { mode: 0o600, flush: true });
    } catch (error) {
      // Of a damaged segment, the part that could be decoded is kept, as of a local segment after a crash.
      const isDamaged = error instanceof WardenError && error.code === 'verification-failed';
      if (!isDamaged) {
        await rm(local, { force: true });
        throw error;
      }
    }
    await this.encode(local);
    await rm(path, { force: true });
    this.#remove(name);
  }

  /** Uploads all queued segments, oldest first. A slow store does not delay the others. Never rejects. */
  async send(): Promise<void> {
    const start = (store: Store): Promise<void> => this.#sendTo(store).finally(() => this.#sending.delete(store));
    await Promise.all(this.#options.stores.map((store) => getOrCreate(this.#sending, store, () => start(store))));
  }

  async #sendTo(store: Store): Promise<void> {
    const { directory, logger, signal } = this.#options;
    // The loop also visits segments that are added while it runs.
    for (const [name, { segment, stores }] of this.#queue) {
      if (signal.aborted) return;
      if (!stores.has(store)) continue;
      const path = join(directory, name);
      try {
        if (!segment.encrypted && (await this.#passGate(name, store)) === 'replaced') continue;
        await uploadSlots(`${store.kind} ${store.location}`).run(
          async () => putOnce(store, segment.key, await readFile(path), signal),
          signal,
        );
        if (stores.size === this.#options.stores.length) this.#lastUploaded = segment;
        stores.delete(store);
        if (stores.size === 0) {
          await unlink(path);
          this.#remove(name);
        }
        if (this.#failing.delete(store)) logger.info({ store: store.name }, 'change log uploads to the store have resumed');
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asError(thrown);
        if (isErrno(error, 'ENOENT')) {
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

export function encodedSegmentOf(fileName: string): Segment | undefined {
  return parseSegmentKey(fileName.replaceAll('+', '/'));
}

export async function findOlderThan(ageMs: number, directory: string, names: readonly string[]): Promise<string[]> {
  const changed = await Promise.all(names.map((name) => stat(join(directory, name)).catch(() => undefined)));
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

// Keeps the gate of the change log up to date. A recorder runs for hours, while other hosts start or stop encrypting.

type Context = Pick<JobContext, 'config' | 'logger' | 'signal'>;

export class RecorderGate {
  readonly #cluster: ClusterConfig;
  readonly #context: Context;
  #gate: Gate | undefined;
  #hasRefused = false;

  constructor(cluster: ClusterConfig, context: Context) {
    this.#cluster = cluster;
    this.#context = context;
  }

  /** Reuses a listing of the backups. One that lacks a store does not overrule an earlier decision for encryption. */
  async update(catalog: Catalog, stores: readonly Store[]): Promise<void> {
    const gate = await openGate({ settings: this.#cluster, catalog, stores }, this.#context);
    const wasEncrypting = (this.#gate?.recipients.length ?? 0) > 0;
    if (catalog.unreachable.length === 0 || !wasEncrypting) this.#gate = gate;
  }

  async readRecipients(): Promise<readonly string[]> {
    const { recipients } = this.#gate ?? (await this.#read());
    return recipients;
  }

  /** After a refusal, the next call decides anew, because an operator may have ended it. */
  async admitPlainData(store: Store): Promise<void> {
    const gate = this.#gate === undefined || this.#hasRefused ? await this.#read() : this.#gate;
    try {
      await gate.admitPlainData(store, this.#context.signal);
    } catch (error) {
      if (error instanceof WardenError && error.code === 'refused') this.#hasRefused = true;
      throw error;
    }
  }

  async #read(): Promise<Gate> {
    const { config, logger } = this.#context;
    const { name, backup } = this.#cluster;
    this.#hasRefused = false;
    this.#gate = await withStores(config, backup.stores, logger, (stores) => readGate(name, this.#cluster, stores, this.#context));
    return this.#gate;
  }
}
