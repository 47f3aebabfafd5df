/** Scans a snapshot for damage while it streams by, and collects the records for the key index in the same pass. */
import { CONTENT_ERROR_CODES } from '../../../boltdb/errors.ts';
import { randomInt } from 'node:crypto';
import { setImmediate } from 'node:timers/promises';
import { collectGarbage } from '../../../archive/free-memory.ts';
import { createScratch } from '../../../archive/scratch.ts';
import type { RandomAccess } from '../../../boltdb/random-access.ts';
import { WardenError } from '../../../errors.ts';
import { type CollectedRecords, RecordCollector } from '../../../inspect/index/collect.ts';
import { createIntegrityScan } from '../../../mvcc/integrity-scan/integrity-scan.ts';
import type { IntegrityScan, IntegrityScanResult } from '../../../mvcc/integrity-scan/types.ts';

export interface ScanOptions {
  readonly spoolDirectory: string;
  readonly recipients: readonly string[];
  /** The scratch space for the records of the key index. Undefined if this job builds no index. */
  readonly indexScratch?: { readonly directory: string; readonly maxBytes: number } | undefined;
}

export type ScanOutcome = IntegrityScanResult | { readonly failure: WardenError };

export class SnapshotScan {
  readonly #collector: RecordCollector | undefined;
  /** Undefined after {@link release}, so that its memory can be collected. */
  #scan: IntegrityScan | undefined;
  readonly keysSince: IntegrityScan['keysSince'];

  private constructor(scan: IntegrityScan, collector: RecordCollector | undefined) {
    this.#scan = scan;
    this.#collector = collector;
    this.keysSince = scan.keysSince;
  }

  static async start({ spoolDirectory, recipients, indexScratch }: ScanOptions): Promise<SnapshotScan> {
    const encrypted = recipients.length > 0;
    const collector = indexScratch && new RecordCollector(createScratch(indexScratch.directory, { encrypted }), indexScratch.maxBytes);
    const scan = await createIntegrityScan({
      scratch: createScratch(spoolDirectory, { encrypted }),
      onLeaf: collector?.addLeaf,
      seed: randomInt(2 ** 32),
      freeMemory: collectGarbage,
      // Yield, so that the HashKV request and the uploads make progress during the scan.
      yieldToEventLoop: () => setImmediate(),
    });
    return new SnapshotScan(scan, collector);
  }

  write(block: Buffer): void {
    this.#scan?.write(block);
  }

  /** @param lastResort return damage instead of throwing it: on the last available member, a damaged backup is better than none */
  async finish(file: RandomAccess, lastResort: boolean, signal: AbortSignal): Promise<ScanOutcome> {
    if (this.#scan === undefined) throw new Error('the scan was already released');
    try {
      return await this.#scan.finish(file, signal);
    } catch (error) {
      if (!isSnapshotError(error) || !lastResort) throw error;
      return { failure: error };
    }
  }

  /** Frees the memory of the scan. @returns the records for the key index, which are valid until {@link close} */
  async release(outcome: ScanOutcome): Promise<CollectedRecords | undefined> {
    const records = 'failure' in outcome ? undefined : await this.#collector?.finish(outcome);
    await this.#scan?.close();
    this.#scan = undefined;
    return records;
  }

  async close(): Promise<void> {
    await this.#scan?.close();
    await this.#collector?.close();
  }
}

/** Drops the `hashKv` of a released scan, because it holds on to the scan's memory. */
export function withoutHashData(outcome: ScanOutcome): ScanOutcome {
  if ('failure' in outcome) return outcome;
  return { ...outcome, hashKv: () => Promise.reject(new Error('the hash data was already released')) };
}

export function isSnapshotError(error: unknown): error is WardenError {
  return error instanceof WardenError && SNAPSHOT_ERROR_CODES.has(error.code);
}

const SNAPSHOT_ERROR_CODES: ReadonlySet<string> = new Set([...CONTENT_ERROR_CODES, 'snapshot-wrong-length', 'verification-failed']);
