/** Compares the records of a member's database with those of a backup, revision by revision. */
import { displayKey } from '../../inspect/display/text.ts';
import { keyOf } from '../../mvcc/key-value.ts';
import type { RawRecord, RecordSource } from '../../mvcc/records.ts';
import { isTombstone, mainOf } from '../../mvcc/revision.ts';
import type { RecordSummary, ValueCheck } from './value-check.ts';

/** The revisions that a raft log has confirmed, although it ends before the database. */
export interface LogCoverage {
  readonly from: bigint;
  readonly to: bigint;
}

export type RecordComparison =
  | ({ readonly kind: 'compared' } & Pick<ValueCheck, 'corrected' | 'unchecked'>)
  /** A manual restore keeps the cluster ID, and gives known revisions to other writes. */
  | { readonly kind: 'other-history' };

export const NO_RECORDS: RecordSource = { async *records() {} };

const MAX_KEYS = 1_000;

/**
 * A torn sector changes bytes inside one record, and never its length. Two histories differ from their fork on, so also
 * in the last records that both have.
 * @param covered undefined if the log confirms nothing
 */
export async function compareRecords(
  own: RecordSource,
  backup: RecordSource,
  covered: LogCoverage | undefined,
  signal: AbortSignal,
): Promise<RecordComparison> {
  const corrected = new RecordTally();
  const unchecked = new RecordTally();
  let hasMatch = false;
  let differencesInRow = 0;
  for await (const { record, stored } of pairRecords(own, backup, signal)) {
    const revision = mainOf(record.key);
    if (stored === undefined) {
      const isAfterLog = covered === undefined || revision > covered.to;
      if (isAfterLog && !isTombstone(record.key)) unchecked.add(record);
    } else if (stored.value.equals(record.value)) {
      hasMatch = true;
      differencesInRow = 0;
    } else {
      const isConfirmedByLog = covered !== undefined && revision >= covered.from && revision <= covered.to;
      if (isConfirmedByLog || stored.value.length !== record.value.length) return { kind: 'other-history' };
      differencesInRow += 1;
      corrected.add(stored);
    }
  }
  const hasForked = differencesInRow > (hasMatch ? 1 : 0);
  return hasForked ? { kind: 'other-history' } : { kind: 'compared', corrected: corrected.summary(), unchecked: unchecked.summary() };
}

/** Returns the member's records, with the backup's version of each that it has. */
export function withBackupValues(own: RecordSource, backup: RecordSource, signal: AbortSignal): RecordSource {
  return {
    async *records() {
      for await (const { record, stored } of pairRecords(own, backup, signal)) yield [stored ?? record];
    },
  };
}

async function* pairRecords(
  own: RecordSource,
  backup: RecordSource,
  signal: AbortSignal,
): AsyncGenerator<{ readonly record: RawRecord; readonly stored: RawRecord | undefined }> {
  const storedRecords = eachRecord(backup, signal);
  let next = await storedRecords.next();
  for await (const record of eachRecord(own, signal)) {
    while (next.done !== true && next.value.key.compare(record.key) < 0) next = await storedRecords.next();
    yield { record, stored: next.value?.key.equals(record.key) === true ? next.value : undefined };
  }
}

async function* eachRecord(source: RecordSource, signal: AbortSignal): AsyncGenerator<RawRecord, undefined> {
  for await (const batch of source.records({ signal })) yield* batch;
}

class RecordTally {
  readonly #keys = new Set<string>();
  #hasMoreKeys = false;
  #records = 0;
  #from: bigint | undefined;
  #to: bigint | undefined;

  add({ key, value }: RawRecord): void {
    this.#records += 1;
    this.#to = mainOf(key);
    this.#from ??= this.#to;
    if (this.#hasMoreKeys) return;
    const name = displayKey(keyOf(value));
    if (this.#keys.size < MAX_KEYS) this.#keys.add(name);
    else this.#hasMoreKeys = !this.#keys.has(name);
  }

  summary(): RecordSummary | null {
    if (this.#records === 0) return null;
    return {
      records: this.#records,
      from: String(this.#from),
      to: String(this.#to),
      keys: [...this.#keys],
      hasMoreKeys: this.#hasMoreKeys,
    };
  }
}
