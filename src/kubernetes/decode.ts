import { WardenError } from '../errors.ts';
import { isEncryptedAtRest } from '../mvcc/kubernetes.ts';
import { BYTES, readFields, readUnsigned, skipValue } from '../mvcc/protobuf.ts';
import { startsWith } from '../util/values.ts';
import { isSelfDescribed, parseCbor } from './cbor.ts';
import { messageOfKind } from './fields.ts';
import { isObject, objectOrEmpty, parseJson, textOf } from './json.ts';
import { MessageReader } from './message-reader.ts';
import type { Json, JsonObject, Stored, StoredObject } from './types.ts';

/** Matches the provider, version and key name. Each is followed by a colon, and then comes the ciphertext. */
const ENCRYPTION_HEADER = /^k8s:enc:([\w.-]+:[\w.-]+:[^:]*):/;
const PROTOBUF = Buffer.from('k8s\0');
/** The length of the magic prefix before a protobuf message. */
export const MAGIC_LENGTH = PROTOBUF.length;

export function isProtobuf(value: Buffer): boolean {
  return startsWith(value, PROTOBUF);
}

/**
 * Decodes the object that an API server stored under a key. Returns undefined if another application wrote the value.
 * Damage is not an error: `StoredObject.unknown` names the damaged parts of a protobuf object, and other damaged values
 * yield undefined.
 */
export function decodeStored(value: Buffer): Stored | undefined {
  if (isEncryptedAtRest(value)) return { sealed: ENCRYPTION_HEADER.exec(value.toString('latin1', 0, 512))?.[1] ?? 'an unknown provider' };
  if (isProtobuf(value)) return protobufObject(value.subarray(MAGIC_LENGTH));
  if (isSelfDescribed(value)) return plainObject('cbor', parseCbor(value));
  return value[0] === 0x7b ? plainObject('json', parseJson(value)) : undefined;
}

/** The value is a `runtime.Unknown`, which holds the type and the message of an object. */
function protobufObject(bytes: Buffer): StoredObject | undefined {
  const parts = partsOf(bytes);
  const type = partsOf(parts.get(1));
  const [apiVersion, kind] = [type.get(1)?.toString(), type.get(2)?.toString()];
  if (apiVersion === undefined || kind === undefined) return undefined;
  const reader = new MessageReader();
  const data = reader.read(messageOfKind(apiVersion, kind), parts.get(2) ?? Buffer.alloc(0));
  if (!isObject(data)) return undefined;
  const typed = kind === '' ? data : { apiVersion, kind, ...data };
  return { apiVersion, kind, ...namespaceAndNameOf(data), encoding: 'protobuf', data: typed, unknown: [...reader.unknown] };
}

/** Returns the length-delimited fields by number. A truncated value yields the bytes that are present. */
function partsOf(bytes: Buffer = Buffer.alloc(0)): ReadonlyMap<number, Buffer> {
  const parts = new Map<number, Buffer>();
  try {
    readFields({ bytes, at: 0, what: 'an object' }, (number, tag, cursor) => {
      if ((tag & 7) !== BYTES) return skipValue(cursor, tag);
      const length = readUnsigned(cursor);
      parts.set(number, bytes.subarray(cursor.at, cursor.at + length));
      cursor.at += length;
    });
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
  }
  return parts;
}

function plainObject(encoding: 'json' | 'cbor', data: Json | undefined): StoredObject | undefined {
  if (!isObject(data)) return undefined;
  const { apiVersion, kind } = data;
  if (typeof apiVersion !== 'string' || typeof kind !== 'string' || apiVersion === '' || kind === '') return undefined;
  return { apiVersion, kind, ...namespaceAndNameOf(data), encoding, data, unknown: [] };
}

function namespaceAndNameOf({ metadata }: JsonObject): { namespace: string; name: string } {
  const { namespace, name } = objectOrEmpty(metadata);
  return { namespace: textOf(namespace), name: textOf(name) };
}
