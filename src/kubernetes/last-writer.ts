import { WardenError } from '../errors.ts';
import { readInt64, VARINT } from '../mvcc/protobuf.ts';
import { decodeStored, isProtobuf, MAGIC_LENGTH } from './decode.ts';
import { objectsOf, textOf } from './json.ts';
import type { KubernetesObject } from './objects.ts';
import { contentsOf, recordsIn } from './field-records.ts';

/** The field numbers of `runtime.Unknown.raw`, the metadata of every kind, and `ObjectMeta.managedFields`. */
export const [RAW, METADATA, MANAGED_FIELDS] = [2, 1, 17] as const;
/** The field numbers of a managedFields entry's manager and time, and of the seconds within that time. */
const [MANAGER, TIME, SECONDS] = [1, 4, 1];

/**
 * Returns the manager with the newest entry in `metadata.managedFields`: the client that probably wrote the object
 * last. Entry times have a resolution of one second, and the API server sorts update entries by time, so the last entry
 * wins a tie.
 * @returns undefined for an encrypted value, and for an object without managers
 */
export function writerOf(value: Buffer): string | undefined {
  let newest: { readonly manager: string; readonly time: string | bigint } | undefined;
  for (const entry of isProtobuf(value) ? entriesOfMessage(value.subarray(MAGIC_LENGTH)) : entriesOfText(value))
    if (entry.manager !== '' && (newest === undefined || entry.time >= newest.time)) newest = entry;
  return newest?.manager;
}

/** Reads only the managers, because the lists of managed fields can make up most of the object. */
function entriesOfMessage(bytes: Buffer): readonly { readonly manager: string; readonly time: bigint }[] {
  try {
    const [metadata] = contentsOf(contentsOf(bytes, RAW)[0], METADATA);
    return contentsOf(metadata, MANAGED_FIELDS).map((entry) => {
      const seconds = recordsIn(contentsOf(entry, TIME)[0]).find(({ number }) => number === SECONDS);
      return { manager: contentsOf(entry, MANAGER)[0]?.toString() ?? '', time: numberIn(seconds?.bytes) };
    });
  } catch (error) {
    if (error instanceof WardenError) return [];
    throw error;
  }
}

/** @param record the field including its tag, which is one byte here */
function numberIn(record: Buffer | undefined): bigint {
  return record === undefined || (record[0]! & 7) !== VARINT ? 0n : readInt64({ bytes: record, at: 1, what: 'a time' });
}

/** Reads JSON and CBOR values. UTC times can be compared as strings. */
function entriesOfText(value: Buffer): readonly { readonly manager: string; readonly time: string }[] {
  const stored = decodeStored(value);
  if (stored === undefined || stored.sealed !== undefined) return [];
  const { metadata }: KubernetesObject = stored.data;
  return objectsOf(metadata?.managedFields).map(({ manager, time }) => ({ manager: textOf(manager), time: textOf(time) }));
}
