/**
 * The spool of a recorder. It writes changes to a local segment, and every few seconds closes that segment and uploads
 * it. While the generation is unknown, closed segments wait in the `pending` directory.
 */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { asError } from '../../errors.ts';
import { newSuffix } from '../../format/ids.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { formatBytes } from '../../util/units.ts';
import { toolName } from '../../version.ts';
import { encodeEarlier, SEGMENT_SCHEMA } from '../segments/frames.ts';
import { LeaseEntries, type Leases } from './leases.ts';
import { LocalSegment } from './local-segment.ts';
import { LOCAL_SEGMENT_SUFFIX, type Uploads } from './uploads.ts';

export interface SegmentSpoolOptions {
  readonly cluster: string;
  /** The cluster ID of the history to record, in hexadecimal. */
  readonly clusterId: string;
  /** Undefined while unknown. Local segments then wait in the `pending` directory. */
  readonly generationId: string | undefined;
  /** The newest revision that is already in the stores or the directory. */
  readonly last: bigint;
  readonly directory: string;
  readonly uploads: Uploads;
  readonly leases: Leases;
  /** A local segment is closed after this time, or at this size. */
  readonly everyMs: number;
  readonly sizeBytes: number;
  /** The size limit of the directory. Default: no limit. */
  readonly limitBytes?: number;
  /** Bytes of earlier local segments that are waiting in `pending`. */
  readonly heldBytes?: number;
  readonly logger: Logger;
  readonly now: () => Date;
  /** Recorded changes may still be uploaded until this signal aborts. */
  readonly limit: AbortSignal;
  /** When the recorder was last caught up. */
  readonly syncedMs: () => number | undefined;
  /** Fingerprints of the last changes that were appended. */
  readonly earlier: () => readonly string[];
}

/** The directory for local segments whose generation is not known yet. */
export const PENDING = 'pending';
const MAX_MARKS = 10_000;
/** Number of fingerprints at the start of each local segment. They show readers which history it continues. */
const LINK_FINGERPRINTS = 2;

interface OpenSegment {
  readonly localSegment: LocalSegment;
  readonly leaseEntries: LeaseEntries;
}

export class SegmentSpool {
  readonly #options: SegmentSpoolOptions;
  #open: OpenSegment | undefined;
  #closing: Promise<void> = Promise.resolve();
  /** Bytes of closed local segments that are not encoded yet. */
  #closedBytes: number;
  /** The last revision in any local segment, and in a closed one. */
  #taken: bigint;
  #saved: bigint;
  #failure: Error | undefined;
  #warned = false;
  /** Each mark records that the recorder was caught up to a revision at a time. Oldest first. */
  #marks: { readonly revision: bigint; readonly timeMs: number }[] = [];
  #storedMs: number | undefined;
  #takenMs = 0;
  /** Entries for the next local segment that has changes. */
  #extra: Buffer[] = [];
  #links: readonly string[] = [];
  #savedRecords: readonly string[];

  constructor(options: SegmentSpoolOptions) {
    this.#options = options;
    this.#taken = this.#saved = options.last;
    this.#closedBytes = options.heldBytes ?? 0;
    this.#savedRecords = options.earlier();
  }

  /** The last revision that is durably on disk. */
  get saved(): bigint {
    return this.#saved;
  }

  /** Fingerprints of the last changes up to `saved`. */
  get savedRecords(): readonly string[] {
    return this.#savedRecords;
  }

  get taken(): bigint {
    return this.#taken;
  }

  /** All changes up to this time are in a store. */
  get storedMs(): number | undefined {
    const missing =
      this.#options.generationId === undefined ? this.#options.last + 1n : (this.#options.uploads.firstUnstored ?? this.#saved + 1n);
    const stored = this.#marks.findLastIndex(({ revision }) => revision < missing);
    if (stored >= 0) this.#storedMs = this.#marks.splice(0, stored + 1).at(-1)?.timeMs;
    return this.#storedMs;
  }

  get bytes(): number {
    return this.#options.uploads.bytes + this.#closedBytes + (this.#open?.localSegment.bytes ?? 0);
  }

  get isFull(): boolean {
    return this.bytes >= (this.#options.limitBytes ?? Infinity);
  }

  /** Why changes cannot be written to disk. */
  get failure(): Error | undefined {
    return this.#failure ?? this.#open?.localSegment.failure;
  }

  /** @returns a promise as backpressure if many bytes are waiting for the disk: stop reading until it resolves */
  take(entries: readonly Buffer[], leases: readonly bigint[], last: bigint): Promise<void> | undefined {
    if (this.failure !== undefined) return undefined;
    const { now, sizeBytes } = this.#options;
    this.#open ??= this.#openSegment();
    const { localSegment, leaseEntries } = this.#open;
    this.#options.leases.track(leases, leaseEntries);
    this.#taken = last;
    const appended = [...this.#linked(), ...this.#extra.splice(0), ...leaseEntries.drain(), ...entries];
    this.#takenMs = now().getTime();
    const full = localSegment.append(appended, last, this.#takenMs);
    if (localSegment.bytes >= sizeBytes) this.#rotate();
    this.#warn();
    return full;
  }

  /** Queues an entry about changes that were already appended. It is written with the next change. */
  queueEntry(entry: Buffer): void {
    this.#extra.push(entry);
  }

  #linked(): Buffer[] {
    const links = this.#links;
    this.#links = [];
    return links.length === 0 ? [] : [encodeEarlier(links)];
  }

  async rotatePeriodically(signal: AbortSignal): Promise<void> {
    const { everyMs, generationId, uploads } = this.#options;
    while (!signal.aborted) {
      await sleep(everyMs, undefined, { signal }).catch(() => undefined);
      this.#rotate();
      // This also catches up a store that was down.
      if (generationId !== undefined) void uploads.send();
    }
  }

  /** Uploads everything, for as long as `limit` allows. */
  async close(): Promise<void> {
    this.#rotate();
    await this.#closing;
    if (!this.#options.limit.aborted) await this.#options.uploads.send();
  }

  #openSegment(): OpenSegment {
    const { cluster, clusterId, generationId, directory } = this.#options;
    const first = String(this.#taken + 1n);
    // A process that is still shutting down may have a local segment that starts at the same revision.
    const name = `${first.padStart(19, '0')}-${newSuffix(randomBytes)}${LOCAL_SEGMENT_SUFFIX}`;
    const path = generationId === undefined ? join(directory, PENDING, name) : join(directory, name);
    const header = { schema: SEGMENT_SCHEMA, tool: toolName, cluster, clusterId, lineage: generationId ?? PENDING, first };
    return { localSegment: new LocalSegment(path, header), leaseEntries: new LeaseEntries() };
  }

  /** Closes the local segment and uploads it while the next one starts. */
  #rotate(): void {
    const timeMs = this.#options.syncedMs();
    const mark = { revision: this.#taken, timeMs: timeMs ?? 0 };
    const open = this.#open;
    this.#open = undefined;
    if (open !== undefined) {
      this.#closedBytes += open.localSegment.bytes;
      const records = this.#options.earlier();
      this.#links = records.slice(-LINK_FINGERPRINTS);
      // The last mark claims that no later write existed. The recorder does not know that for the time since it was last caught up.
      const seenMs = Math.max(this.#takenMs, mark.timeMs);
      this.#closing = this.#closing.then(() => this.#finish(open, records, seenMs));
    }
    this.#closing = this.#closing.then(() => {
      if (timeMs === undefined || this.#failure !== undefined) return;
      if (this.#marks.length >= MAX_MARKS) this.#marks.pop();
      this.#marks.push(mark);
    });
  }

  async #finish({ localSegment, leaseEntries }: OpenSegment, records: readonly string[], seenMs: number): Promise<void> {
    const { generationId, logger, uploads } = this.#options;
    try {
      // A key without its lease would never expire after a restore.
      await leaseEntries.settled();
      // After a failure, later segments would leave a gap.
      if (this.#failure !== undefined) return;
      const counted = localSegment.bytes;
      void localSegment.append(leaseEntries.drain(), localSegment.last, seenMs);
      this.#closedBytes += localSegment.bytes - counted;
      await localSegment.close();
      this.#saved = localSegment.last;
      this.#savedRecords = records;
      if (generationId === undefined) return;
      await uploads.encode(localSegment.path);
      this.#closedBytes -= localSegment.bytes;
      void uploads.send();
    } catch (thrown) {
      if (this.#options.limit.aborted) return;
      this.#failure ??= asError(thrown);
      logger.error({ path: localSegment.path, error: this.#failure }, 'cannot write the change log to the local directory');
    }
  }

  #warn(): void {
    const { limitBytes = Infinity, logger, generationId } = this.#options;
    const isHalf = this.bytes >= limitBytes / 2;
    if (isHalf && !this.#warned)
      logger.warn(
        { bytes: this.bytes, limit: limitBytes },
        `the change log directory is half full because ${generationId === undefined ? 'there is no base backup' : 'uploads to a store are failing'}; recording stops at ${formatBytes(limitBytes)}`,
      );
    this.#warned = isHalf;
  }
}
