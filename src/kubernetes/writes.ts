/** Determines who made a write, and whether it changed the object. */
import { WardenError } from '../errors.ts';
import { readInt64, VARINT } from '../mvcc/protobuf.ts';
import { decodeStored, isProtobuf, MAGIC_LENGTH } from './decode.ts';
import { contentsOf, messageOfKind, recordsIn } from './fields.ts';
import { isObject, objectsOf, textOf } from './json.ts';
import { Draft } from './manifest-draft.ts';
import { MessageReader } from './message-reader.ts';
import type { KubernetesObject } from './objects.ts';
import type { Json, JsonObject, StoredObject } from './types.ts';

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

// Determines whether a write changed an object. The API server never writes an unchanged object. The remaining no-op
// writes only change managedFields, or come from controllers that only record the time of their last check in the
// status.

/** The metadata fields that change on every write, with their protobuf field numbers. */
const BOOKKEEPING: ReadonlyMap<string, number> = new Map([
  ['managedFields', MANAGED_FIELDS],
  ['resourceVersion', 6],
  ['generation', 7],
]);
const ANNOTATIONS = 12;
/** kubectl writes this copy of the manifest. */
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

/** The meaningful content of an object, without the fields that change on every write. */
export function contentOf({ data }: Pick<StoredObject, 'data'>): JsonObject {
  const draft = new Draft(data);
  for (const name of BOOKKEEPING.keys()) draft.remove('metadata', name);
  draft.remove('metadata', 'annotations', LAST_APPLIED);
  draft.removeEmpty('metadata', 'annotations');
  return draft.data;
}

/** Returns a form that is equal for two values of a key if the write between them changed nothing. */
export function comparable(value: Buffer): Buffer | string {
  if (isProtobuf(value)) return comparableMessage(value.subarray(MAGIC_LENGTH)) ?? value;
  const stored = decodeStored(value);
  if (stored === undefined || stored.sealed !== undefined) return value;
  const { status, ...content } = contentOf(stored);
  return JSON.stringify([sorted(content), sorted(status ?? null, true)]);
}

/** Decodes only the status: most written objects have none, and decoding takes most of the time. */
function comparableMessage(bytes: Buffer): Buffer | undefined {
  try {
    const [type] = contentsOf(bytes, 1);
    const [apiVersion = '', kind = ''] = [1, 2].map((number) => contentsOf(type, number)[0]?.toString());
    const { fields, positions } = messageOfKind(apiVersion, kind);
    const parts = contentsOf(bytes, RAW)
      .flatMap(recordsIn)
      .flatMap(({ number, bytes, content }) => {
        const field = fields[positions.get(number) ?? -1];
        if (field?.name === 'metadata') return metadataParts(content);
        const message = field?.name === 'status' ? field.message() : undefined;
        const status = message && content && new MessageReader().read(message, content);
        return status === undefined ? [bytes] : [Buffer.from(JSON.stringify(sorted(status, true)))];
      });
    return Buffer.concat([type ?? bytes, ...parts]);
  } catch (error) {
    if (error instanceof WardenError) return undefined;
    throw error;
  }
}

function metadataParts(metadata: Buffer | undefined): Buffer[] {
  const ignored = new Set(BOOKKEEPING.values());
  return recordsIn(metadata).flatMap(({ number, bytes, content }) =>
    ignored.has(number) || (number === ANNOTATIONS && contentsOf(content, 1)[0]?.toString() === LAST_APPLIED) ? [] : [bytes],
  );
}

const TIMESTAMP = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/;

/** Sorts fields, because JSON and CBOR order the fields of custom resources differently. */
function sorted(value: Json, ignoreTimes = false): unknown {
  if (typeof value === 'string') return ignoreTimes && TIMESTAMP.test(value) ? 0 : value;
  if (typeof value === 'bigint') return String(value);
  if (Array.isArray(value)) return value.map((each: Json) => sorted(each, ignoreTimes));
  if (!isObject(value)) return value;
  return Object.keys(value)
    .sort()
    .map((name) => [name, sorted(value[name]!, ignoreTimes)]);
}
