/**
 * Uploads a file to an object store in parts while the file is still growing. The buffers are reused, so memory use
 * does not depend on the file size.
 */
import { crc32 } from 'node:zlib';
import { crashPoint } from '../util/runtime/crash-points.ts';
import type { CallSettings } from './calls.ts';
import { createPartLimiter } from './limiter.ts';
import { release } from './release-buffer.ts';
import { crcHex, withSpool, type SpoolReader } from './spool-reader.ts';
import { partSizeFor, type Tuning } from './tuning.ts';
import type { GrowingFile, StoredObject, UploadOptions } from './types.ts';
import { orAbort, createRateLimiter } from '../util/waiting.ts';

/**
 * @param number the part number, starting at 1
 * @param settings its signal aborts when another part has failed
 */
export type SendPart = (number: number, bytes: Buffer, settings: Pick<CallSettings, 'signal' | 'slot'>) => Promise<void>;

/** The service-specific parts of an upload. */
export interface Destination {
  readonly tuning: Tuning;
  readonly requestTimeoutMs: number;
  /**
   * Avoids an unnecessary upload of parts.
   * @throws WardenError `object-exists`
   */
  refuseExisting(): Promise<void>;
  /** Uploads a file that is smaller than one part, unless the object exists. */
  putWhole(body: Buffer): Promise<StoredObject>;
  /**
   * Makes the object visible after `sendAll`, which resolves when the service has all parts and the caller has accepted
   * the file.
   * @param spool provides the length and the checksum after `sendAll`
   */
  putParts(sendAll: (send: SendPart) => Promise<void>, spool: Pick<SpoolReader, 'length' | 'crc32'>): Promise<StoredObject>;
}

/** A part that takes longer fills the queue of a slow uplink, in which other requests wait until they time out. */
const YIELD_AFTER_MS = 4_000;

/** The uploads of this process that are sending parts. They divide `sharedBufferBytes` among them. */
let activeUploads = 0;

export async function uploadInParts(source: GrowingFile, options: UploadOptions, destination: Destination): Promise<StoredObject> {
  const { signal } = options;
  return withSpool(source, options, async (spool) => {
    const first = Buffer.allocUnsafeSlow(partSizeFor(source.maxLength, destination.tuning));
    const length = await spool.fill(first, signal);
    crashPoint('first-byte');
    const accept = async (): Promise<void> => {
      await spool.confirm(signal);
      await orAbort(options.accepted, signal);
    };
    if (length === first.length) {
      // This check shares its round trip with the request that starts the upload.
      const checked = destination.refuseExisting();
      checked.catch(() => {});
      return destination.putParts(async (send) => {
        await checked;
        await sendParts(send, spool, first, destination, options);
        await accept();
      }, spool);
    }
    await accept();
    await createRateLimiter(options.maxRate ?? 0)(length, signal);
    crashPoint('before-complete');
    const stored = await destination.putWhole(first.subarray(0, length));
    crashPoint('after-complete');
    options.onProgress?.(length);
    return stored;
  });
}

/** Makes the requests of a large upload with a small body, because the last part may have any size. */
export async function uploadAsOnePart(body: Buffer, destination: Destination, signal: AbortSignal): Promise<StoredObject> {
  await destination.refuseExisting();
  return destination.putParts((send) => send(1, body, { signal }), { length: body.length, crc32: crcHex(crc32(body)) });
}

/**
 * Reads a part whenever the limiter has room for it. After a failure it waits for the other parts, so that none arrives
 * after the cleanup.
 * @param first holds the first part, and is freed afterwards
 */
async function sendParts(
  send: SendPart,
  spool: SpoolReader,
  first: Buffer,
  { tuning, requestTimeoutMs }: Destination,
  options: UploadOptions,
): Promise<void> {
  const partSize = first.length;
  const limiter = createPartLimiter(() => tuning.sharedBufferBytes / activeUploads / partSize, requestTimeoutMs);
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const inFlight = new Set<Promise<void>>();
  const free: Buffer[] = [];
  let uploaded = 0;
  // A failed part leaves `inFlight` immediately, so failures need their own promise.
  const { promise: failure, reject: fail } = Promise.withResolvers<never>();
  failure.catch(() => {});

  async function sendOne(number: number, buffer: Buffer, length: number): Promise<void> {
    const sendUntil = (limited: AbortSignal): Promise<void> =>
      limiter.withSlot((slot) => send(number, buffer.subarray(0, length), { signal: limited, slot }));
    await yieldIfSlow(sendUntil, options.yieldsUntil ?? Promise.resolve(), signal);
    uploaded += length;
    options.onProgress?.(uploaded);
    const isSurplus = inFlight.size + free.length > limiter.limit;
    if (isSurplus) release(buffer);
    else free.push(buffer);
    crashPoint('mid');
  }

  activeUploads += 1;
  try {
    let buffer = first;
    let length = partSize;
    for (let number = 1; length > 0; number++) {
      // Each part has its own limiter, so that a pause does not allow a burst afterwards.
      const paced = createRateLimiter(options.maxRate ?? 0)(length, signal);
      paced.catch(fail);
      const sending = sendOne(number, buffer, length).finally(() => inFlight.delete(sending));
      sending.catch(fail);
      inFlight.add(sending);
      while (inFlight.size >= limiter.limit) await Promise.race([...inFlight, failure]);
      buffer = free.pop() ?? Buffer.allocUnsafeSlow(partSize);
      length = await Promise.race([spool.fill(buffer, signal), failure]);
      await Promise.race([paced, failure]);
    }
    await Promise.race([Promise.all(inFlight), failure]);
    // The check of the snapshot needs the memory now.
    [buffer, ...free].forEach(release);
  } catch (error) {
    stop.abort(error);
    await Promise.allSettled(inFlight);
    throw error;
  } finally {
    activeUploads -= 1;
  }
}

/** Cancels a slow part while the caller needs the link, and sends it again afterwards. */
async function yieldIfSlow(send: (signal: AbortSignal) => Promise<void>, linkFree: Promise<void>, signal: AbortSignal): Promise<void> {
  const slow = new AbortController();
  const timer = setTimeout(() => slow.abort(), YIELD_AFTER_MS);
  void linkFree.then(() => clearTimeout(timer));
  try {
    await send(AbortSignal.any([signal, slow.signal]));
  } catch (error) {
    if (!slow.signal.aborted) throw error;
    await orAbort(linkFree, signal);
    await send(signal);
  } finally {
    clearTimeout(timer);
  }
}
