/** Describes protobuf messages, and splits them into their fields. */
import { BYTES, readBytes, readFields, skipValue } from '../mvcc/protobuf.ts';
import { getOrCreate } from '../util/values.ts';
import table from './fields.json' with { type: 'json' };

/** A protobuf message, and how it maps to JSON. */
export interface Message {
  readonly name: string;
  /** The fields in API order. */
  readonly fields: readonly Field[];
  /** Maps field numbers to positions in `fields`. */
  readonly positions: ReadonlyMap<number, number>;
}

export interface Field {
  /** Empty if JSON inlines the content in place of the enclosing message. */
  readonly name: string;
  readonly type: 'string' | 'bool' | 'int' | 'double' | 'bytes' | 'message';
  /** Defined only for message fields. For a map, it returns a MAP_ENTRY message. */
  readonly message: () => Message | undefined;
  readonly form: 'one' | 'list' | 'map';
  /** Whether an absent value differs from the zero value. */
  readonly nullable: boolean;
  /** JSON shows the field even if it is absent or zero. */
  readonly always: boolean;
}

/** The field syntax that tools/kubernetes/fields.ts writes: `name=number:type`, `[]` or `{}`, `*` if nullable, and `!` if always shown. */
const FIELD = /^([^=:[{*!]*)(?:=(\d+))?(?::([\w./]+))?(\[\]|\{\})?(\*)?(!)?$/;
const SCALARS = new Set(['string', 'bool', 'int', 'double', 'bytes']);
const FORMS = new Map([
  ['[]', 'list'],
  ['{}', 'map'],
] as const);
/** The packages whose messages are referenced without a package name. */
const SHARED = ['meta', 'v1'];
/** The name of the messages that hold a key and a value of a map. */
export const MAP_ENTRY = 'map entry';

/** Message definitions by API version, one line per message. */
const FIELDS: Readonly<Record<string, readonly string[]>> = table;
const lines = new Map<string, ReadonlyMap<string, string>>();
const messages = new Map<string, Message>();
/** Every kind starts with its metadata. */
const UNKNOWN_KIND = parseMessage('meta', 'Unknown metadata:ObjectMeta!');

/** For a kind that is not in the table, only the metadata is known. */
export function messageOfKind(apiVersion: string, kind: string): Message {
  // The only message that Kubernetes writes without a kind.
  if (kind === '') return findMessage('meta', 'WatchEvent') ?? UNKNOWN_KIND;
  return (Object.hasOwn(FIELDS, apiVersion) ? findMessage(apiVersion, kind) : undefined) ?? UNKNOWN_KIND;
}

function findMessage(ownPackage: string, name: string): Message | undefined {
  for (const packageName of [ownPackage, ...SHARED]) {
    const line = linesOf(packageName).get(name);
    if (line === undefined) continue;
    const id = `${packageName}.${name}`;
    return getOrCreate(messages, id, () => parseMessage(packageName, line));
  }
  return undefined;
}

function linesOf(packageName: string): ReadonlyMap<string, string> {
  return getOrCreate(lines, packageName, () => new Map(FIELDS[packageName]?.map((line) => [line.split(' ', 1)[0] ?? '', line])));
}

function parseMessage(ownPackage: string, line: string): Message {
  const [name = '', ...tokens] = line.split(' ');
  const fields: Field[] = [];
  const positions = new Map<number, number>();
  let number = 0;
  for (const token of tokens) {
    const [, name = '', given, type = 'string', form, nullable, always] = FIELD.exec(token) ?? [];
    number = given === undefined ? number + 1 : Number(given);
    positions.set(number, fields.length);
    fields.push({
      name,
      type: form !== '{}' && SCALARS.has(type) ? (type as Field['type']) : 'message',
      message: lazy(() => (form === '{}' ? entryOf(ownPackage, type) : referredMessage(ownPackage, type))),
      form: FORMS.get(form as '[]') ?? 'one',
      nullable: nullable !== undefined,
      always: always !== undefined,
    });
  }
  return { name, fields, positions };
}

function entryOf(ownPackage: string, type: string): Message {
  return { ...parseMessage(ownPackage, ` key! :${type}!`), name: MAP_ENTRY };
}

function referredMessage(ownPackage: string, type: string): Message | undefined {
  const dot = type.lastIndexOf('.');
  return findMessage(dot < 0 ? ownPackage : type.slice(0, dot), type.slice(dot + 1));
}

/** Evaluation is lazy because some messages are recursive, and most are never needed. */
function lazy<T>(make: () => T): () => T {
  let cached: { value: T } | undefined;
  return () => (cached ??= { value: make() }).value;
}

export interface FieldRecord {
  readonly number: number;
  /** The entire field, including its tag. */
  readonly bytes: Buffer;
  /** Undefined for a numeric field. */
  readonly content: Buffer | undefined;
}

/**
 * Splits a message into views of its fields, without decoding them.
 * @throws WardenError `not-etcd` for a damaged message
 */
export function recordsIn(bytes: Buffer | undefined): FieldRecord[] {
  const found: FieldRecord[] = [];
  let start = 0;
  readFields({ bytes: bytes ?? EMPTY, at: 0, what: 'an object' }, (number, tag, cursor) => {
    let content: Buffer | undefined;
    if ((tag & 7) === BYTES) content = readBytes(cursor);
    else skipValue(cursor, tag);
    found.push({ number, bytes: cursor.bytes.subarray(start, cursor.at), content });
    start = cursor.at;
  });
  return found;
}

const EMPTY = Buffer.alloc(0);

export function contentsOf(bytes: Buffer | undefined, wanted: number): Buffer[] {
  const found: Buffer[] = [];
  readFields({ bytes: bytes ?? EMPTY, at: 0, what: 'an object' }, (number, tag, cursor) => {
    if (number === wanted && (tag & 7) === BYTES) found.push(readBytes(cursor));
    else skipValue(cursor, tag);
  });
  return found;
}
