/**
 * Uploads a file to an object store in parts while the file is still growing. The buffers are allocated once, so memory
 * use does not depend on the file size.
 */
import { crashPoint } from '../util/runtime/crash-points.ts';
import { release } from './release-buffer.ts';
import { withSpool, type SpoolReader } from './spool-reader.ts';
import { partSizeFor, type Tuning } from './tuning.ts';
import type { GrowingFile, StoredObject, UploadOptions } from './types.ts';
import { orAbort, createRateLimiter } from '../util/waiting.ts';

/**
 * @param number the part number, starting at 1
 * @param signal aborts when another part has failed
 */
export type SendPart = (number: number, bytes: Buffer, signal: AbortSignal) => Promise<void>;

/** The service-specific parts of an upload. */
export interface Destination {
  readonly tuning: Tuning;
  /**
   * Avoids an unnecessary upload.
   * @throws WardenError `object-exists`
   */
  refuseExisting(): Promise<void>;
  /** Uploads a file that is smaller than one part. */
  putWhole(body: Buffer): Promise<StoredObject>;
  /**
   * Makes the object visible after `sendAll`, which resolves when the service has all parts and the caller has accepted
   * the file.
   * @param spool provides the length and the checksum after `sendAll`
   */
  putParts(sendAll: (send: SendPart) => Promise<void>, spool: SpoolReader): Promise<StoredObject>;
}

export async function uploadInParts(source: GrowingFile, options: UploadOptions, destination: Destination): Promise<StoredObject> {
  const { signal } = options;
  return withSpool(source, options, async (spool) => {
    await destination.refuseExisting();
    const { tuning } = destination;
    const partSize = partSizeFor(source.maxLength, tuning);
    const free = Array.from({ length: tuning.partsInFlight + 1 }, () => Buffer.allocUnsafeSlow(partSize));
    const first = free.pop()!;
    const length = await spool.fill(first, signal);
    crashPoint('first-byte');
    const accept = async (): Promise<void> => {
      await spool.confirm(signal);
      await orAbort(options.accepted, signal);
    };
    if (length === partSize)
      return destination.putParts(async (send) => {
        await sendParts(send, spool, { first, free }, tuning.partsInFlight, options);
        free.forEach(release); // the snapshot check needs the memory now
        await accept();
      }, spool);
    await accept();
    await createRateLimiter(options.maxRate ?? 0)(length, signal);
    crashPoint('before-complete');
    const stored = await destination.putWhole(first.subarray(0, length));
    crashPoint('after-complete');
    options.onProgress?.(length);
    return stored;
  });
}

interface Buffers {
  /** Holds the first part. */
  readonly first: Buffer;
  readonly free: Buffer[];
}

/**
 * Reads the next part while earlier parts are being sent. After a failure it waits for the other parts, so that none
 * arrives after the cleanup and their buffers are free.
 */
async function sendParts(
  send: SendPart,
  spool: SpoolReader,
  { first, free }: Buffers,
  partsInFlight: number,
  options: UploadOptions,
): Promise<void> {
  const stop = new AbortController();
  const signal = AbortSignal.any([options.signal, stop.signal]);
  const inFlight = new Set<Promise<void>>();
  const throttle = createRateLimiter(options.maxRate ?? 0);
  let uploaded = 0;
  // A failed part leaves `inFlight` immediately, so failures need their own promise.
  const { promise: failure, reject: fail } = Promise.withResolvers<never>();
  failure.catch(() => {});

  async function sendOne(number: number, buffer: Buffer, length: number): Promise<void> {
    await send(number, buffer.subarray(0, length), signal);
    uploaded += length;
    options.onProgress?.(uploaded);
    free.push(buffer);
    crashPoint('mid');
  }

  try {
    let buffer = first;
    let length = buffer.length;
    for (let number = 1; length > 0; number++) {
      const sending = sendOne(number, buffer, length).finally(() => inFlight.delete(sending));
      sending.catch(fail);
      inFlight.add(sending);
      await throttle(length, signal);
      while (inFlight.size >= partsInFlight) await Promise.race([...inFlight, failure]);
      buffer = free.pop()!;
      length = await Promise.race([spool.fill(buffer, signal), failure]);
    }
    await Promise.race([Promise.all(inFlight), failure]);
  } catch (error) {
    stop.abort(error);
    await Promise.allSettled(inFlight);
    throw error;
  }
}
