/**
 * Parses values written by the Kubernetes API server: protobuf after `k8s\0` (runtime.Unknown, apimachinery/pkg/runtime/generated.proto),
 * JSON for custom resources, and ciphertext after `k8s:enc:` (apiserver/pkg/storage/value).
 */
import { isKubernetesKey as isKeyOfApiServer, isEncryptedAtRest } from '../../mvcc/kubernetes.ts';
import { type Cursor, readBytes, readTag, skipValue } from '../../mvcc/protobuf.ts';
import { isRecord } from '../../util/values.ts';

export interface KubernetesObject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
}

const PROTOBUF = Buffer.from('k8s\0');
const ENCRYPTED_PREFIX_LENGTH = 'k8s:enc:'.length;

/** More entries than any real object has. Limits the work for a malicious value. */
const MAX_ENTRIES = 10_000;

export function isKubernetesKey(key: Buffer, value: Buffer): boolean {
  return isKeyOfApiServer(key, 0, key.length) || isKubernetesProtobuf(value) || isEncryptedAtRest(value);
}

export function isKubernetesProtobuf(value: Buffer): boolean {
  return startsWith(value, PROTOBUF);
}

/** The API server's CBOR starts with the self-described CBOR tag (RFC 8949, 3.4.6). */
const CBOR = Buffer.from([0xd9, 0xd9, 0xf7]);

export function mayBeObject(value: Buffer): boolean {
  return isKubernetesProtobuf(value) || startsWith(value, CBOR) || value[0] === 0x7b;
}

function startsWith(bytes: Buffer, prefix: Buffer): boolean {
  return bytes.length > prefix.length && bytes.subarray(0, prefix.length).equals(prefix);
}

export function parseKubernetes(value: Buffer): { readonly object: KubernetesObject; readonly raw: Buffer } | undefined {
  if (!isKubernetesProtobuf(value)) return undefined;
  // Unknown { 1 typeMeta { 1 apiVersion, 2 kind }, 2 raw, 3 contentEncoding, 4 contentType }
  const unknown = fieldsOf(value.subarray(PROTOBUF.length));
  const typeMeta = unknown === undefined ? undefined : fieldsOf(last(unknown, 1));
  if (unknown === undefined || typeMeta === undefined) return undefined;
  const raw = last(unknown, 2);
  // Field 1 of every object is ObjectMeta { 1 name, 2 generateName, 3 namespace }.
  const object = fieldsOf(raw);
  const meta = object === undefined ? undefined : fieldsOf(last(object, 1));
  const [apiVersion, kind] = [textOf(typeMeta, 1), textOf(typeMeta, 2)];
  if (apiVersion === '' && kind === '') return undefined;
  return {
    object: { apiVersion, kind, namespace: meta === undefined ? '' : textOf(meta, 3), name: meta === undefined ? '' : textOf(meta, 1) },
    raw,
  };
}

/** Names and lengths of the values in core/v1 Secret { 1 metadata, 2 data map<string, bytes>, 3 type, 4 stringData }. */
export function secretEntries(raw: Buffer): readonly { readonly name: string; readonly bytes: number }[] | undefined {
  const secret = fieldsOf(raw);
  if (secret === undefined) return undefined;
  const entries: { name: string; bytes: number }[] = [];
  for (const item of [...(secret.get(2) ?? []), ...(secret.get(4) ?? [])]) {
    const entry = fieldsOf(item);
    if (entry === undefined) return undefined;
    entries.push({ name: textOf(entry, 1), bytes: last(entry, 2).length });
  }
  return entries;
}

/** Returns how a value is encrypted at rest, such as `aescbc:v1:key1`, or undefined for an unencrypted value. */
export function encryptionOf(value: Buffer): string | undefined {
  if (!isEncryptedAtRest(value)) return undefined;
  // `k8s:enc:<provider>:<version>:<key or plugin>:`, then ciphertext
  const head = value.toString('latin1', ENCRYPTED_PREFIX_LENGTH, ENCRYPTED_PREFIX_LENGTH + 256);
  return /^[\w.-]+:v\d+:[\w.-]+(?=:)/u.exec(head)?.[0] ?? /^[\w.-]+(?=:)/u.exec(head)?.[0] ?? 'unknown';
}

export function kubernetesInJson(value: unknown): KubernetesObject | undefined {
  if (!isRecord(value)) return undefined;
  const { apiVersion, kind, metadata } = value;
  if (typeof apiVersion !== 'string' || typeof kind !== 'string') return undefined;
  const meta = isRecord(metadata) ? metadata : {};
  return { apiVersion, kind, namespace: stringOr(meta['namespace']), name: stringOr(meta['name']) };
}

function stringOr(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

const EMPTY = Buffer.alloc(0);

type Fields = ReadonlyMap<number, readonly Buffer[]>;

/** The length-delimited fields of a protobuf message by number; undefined for other data. */
function fieldsOf(bytes: Buffer): Fields | undefined {
  const fields = new Map<number, Buffer[]>();
  const cursor: Cursor = { bytes, at: 0, what: 'a message' };
  try {
    for (let count = 0; cursor.at < bytes.length; count += 1) {
      if (count > MAX_ENTRIES) return undefined;
      const tag = readTag(cursor);
      if ((tag & 7) !== 2) {
        skipValue(cursor, tag);
        continue;
      }
      const known = fields.get(tag >>> 3);
      const content = readBytes(cursor);
      if (known === undefined) fields.set(tag >>> 3, [content]);
      else known.push(content);
    }
    return fields;
  } catch {
    return undefined;
  }
}

function textOf(fields: Fields, number: number): string {
  return last(fields, number).toString();
}

/** In protobuf, the last occurrence of a field wins. */
function last(fields: Fields, number: number): Buffer {
  return fields.get(number)?.at(-1) ?? EMPTY;
}
