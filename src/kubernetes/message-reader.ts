/** Reads a protobuf message of Kubernetes into its JSON form. */
import { WardenError } from '../errors.ts';
import { BYTES, type Cursor, FIXED64, readBytes, readFields, readInt64, readUnsigned, skipValue, VARINT } from '../mvcc/protobuf.ts';
import { isSelfDescribed, parseCbor } from './cbor.ts';
import { type Field, MAP_ENTRY, type Message } from './fields.ts';
import { MAX_DEPTH, objectOf, parseJson } from './json.ts';
import type { Json } from './types.ts';

const WIRE_TYPES = { string: BYTES, bool: VARINT, int: VARINT, double: FIXED64, bytes: BYTES, message: BYTES } as const;
const ZEROS = { string: '', bool: false, int: 0, double: 0, bytes: '', message: null } as const;
/** A value could consist entirely of damaged messages, and throwing errors is slow. */
const MAX_DAMAGED_MESSAGES = 100;

type Entries = Map<string, Json>;

/** Converts protobuf messages to JSON as Kubernetes does. Use one reader per object. */
export class MessageReader {
  /** See `StoredObject.unknown`. */
  readonly unknown = new Set<string>();
  readonly #path: string[] = [];
  readonly #empty = new Map<Message, Json | undefined>();
  #damagedMessages = 0;

  /** Returns undefined if JSON cannot represent the content. The caller then keeps the bytes. */
  read(message: Message, bytes: Buffer): Json | undefined {
    if (this.#path.length > MAX_DEPTH || this.#damagedMessages > MAX_DAMAGED_MESSAGES) return undefined;
    if (bytes.length > 0) return this.#read(message, bytes);
    // An empty message takes only two bytes, so a value full of them would exhaust memory if each were a separate object.
    if (!this.#empty.has(message)) this.#empty.set(message, Object.freeze(this.#read(message, bytes)));
    return this.#empty.get(message);
  }

  #read(message: Message, bytes: Buffer): Json | undefined {
    const values: (Value | Entries)[] = [];
    const unknown: [name: string, record: Buffer][] = [];
    const cursor: Cursor = { bytes, at: 0, what: message.name };
    let start = 0;
    try {
      readFields(cursor, (number, tag) => {
        const position = message.positions.get(number) ?? -1;
        const field = message.fields[position];
        const value = field === undefined ? skipValue(cursor, tag) : this.#valueOf(field, cursor, tag);
        if (field === undefined || value === undefined) unknown.push([`#${number}`, bytes.subarray(start, cursor.at)]);
        else if (field.form === 'one') values[position] = value;
        else if (field.form === 'list') ((values[position] ??= []) as Json[]).push(jsonOf(value)!);
        else ((values[position] ??= new Map()) as Entries).set(...(value as [string, Json]));
        start = cursor.at;
      });
    } catch (error) {
      if (!(error instanceof WardenError)) throw error;
      this.#damagedMessages += 1;
      unknown.push(['#damaged', bytes.subarray(start)]);
    }
    const special = SPECIAL_FORMS.get(message.name);
    if (special !== undefined) return unknown.length > 0 ? undefined : special(...(values as [Value, Value, Value]));
    return this.#show(message, values, unknown);
  }

  /** Returns undefined if the field cannot hold this value. */
  #valueOf(field: Field, cursor: Cursor, tag: number): Value {
    const start = cursor.at;
    if ((tag & 7) !== WIRE_TYPES[field.type]) return skipValue(cursor, tag) as undefined;
    if (field.type === 'bool') return readUnsigned(cursor) !== 0;
    if (field.type === 'int') return readInteger(cursor);
    if (field.type === 'double') {
      skipValue(cursor, tag);
      const number = cursor.bytes.readDoubleLE(start);
      return Number.isFinite(number) ? number : undefined;
    }
    const bytes = readBytes(cursor);
    if (field.type === 'string') return bytes.toString();
    if (field.type === 'bytes') return bytes;
    const message = field.message();
    if (message === undefined) return undefined;
    this.#path.push(field.name);
    const json = this.read(message, bytes);
    this.#path.pop();
    return json;
  }

  #show(message: Message, values: readonly (Value | Entries)[], unknown: readonly (readonly [string, Buffer])[]): Json | undefined {
    const data: Record<string, Json> = {};
    for (const [position, field] of message.fields.entries()) {
      const json = this.#jsonOf(field, values[position]);
      if (field.name !== '') {
        if (json !== undefined) data[field.name] = json;
      } else if (field.form === 'list') return unknown.length > 0 ? undefined : (json ?? []);
      else Object.assign(data, json);
    }
    if (unknown.length === 0) return data;
    for (const [name, records] of Map.groupBy(unknown, ([name]) => name)) {
      data[name] = Buffer.concat(records.map(([, record]) => record)).toString('base64');
      this.unknown.add([...this.#path, name].filter((step) => step !== '').join('.'));
    }
    return data;
  }

  /** Returns undefined if JSON omits the field. */
  #jsonOf({ type, form, nullable, always }: Field, value: Value | Entries): Json | undefined {
    if (value instanceof Map) return objectOf([...value].sort(([one], [other]) => (one < other ? -1 : 1)));
    // Kubernetes writes all fields that are not nullable. If one is absent, the release that wrote the object did not have it.
    if (value === undefined) return always && (nullable || form !== 'one') ? null : undefined;
    const json = jsonOf(value);
    return always || nullable || json !== ZEROS[type] ? json : undefined;
  }
}

function readInteger(cursor: Cursor): number | bigint {
  const start = cursor.at;
  const number = readUnsigned(cursor);
  if (number <= Number.MAX_SAFE_INTEGER) return number;
  cursor.at = start;
  const exact = readInt64(cursor);
  return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact;
}

// Kubernetes types whose JSON form differs from their protobuf message. The functions mirror `MarshalJSON` in Kubernetes.

/** What a field holds before it becomes JSON. */
type Value = Json | Buffer | undefined;

/** Years 1 and 9999: Go's zero time, and the last year that RFC 3339 can represent. */
const [ZERO_TIME, LAST_TIME] = [-62_135_596_800, 253_402_300_799];
const CBOR_MAPS = 0xa0;

/** Receives the fields in table order. Returns undefined if JSON cannot represent them. */
type Form = (first: Value, second: Value, third: Value) => Json | undefined;

const SPECIAL_FORMS: ReadonlyMap<string, Form> = new Map<string, Form>(
  Object.entries({
    [MAP_ENTRY]: (key = '', value = '') => [jsonOf(key)!, jsonOf(value)!],
    Time: (seconds) => timeText(seconds, ''),
    MicroTime: (seconds, nanos) => timeText(seconds, `.${String(Math.trunc(Number(nanos ?? 0) / 1000)).padStart(6, '0')}`),
    Quantity: (text) => (typeof text === 'string' ? quantityText(text) : '0'),
    IntOrString: (type, number, text) => jsonOf([number ?? 0, text ?? ''][Number(type ?? 0)]),
    RawExtension: rawJson,
    FieldsV1: rawJson,
    JSON: rawJson,
    JSONSchemaPropsOrArray: (schema, schemas) => jsonOf(schemas ?? schema ?? null),
    JSONSchemaPropsOrBool: (allows, schema) => jsonOf(schema ?? allows ?? false),
    JSONSchemaPropsOrStringArray: (schema, names) => jsonOf(names ?? schema ?? null),
  } satisfies Record<string, Form>),
);

function jsonOf(value: Value): Json | undefined {
  return Buffer.isBuffer(value) ? value.toString('base64') : value;
}

function timeText(value: Value, fraction: string): Json | undefined {
  const seconds = Number(value ?? ZERO_TIME);
  if (seconds === ZERO_TIME) return null;
  if (!(seconds > ZERO_TIME && seconds <= LAST_TIME)) return undefined;
  return new Date(seconds * 1000).toISOString().replace('.000Z', `${fraction}Z`);
}

/** A multiple of 1000 without a suffix was computed from binary units, and the API shows it with a decimal suffix. */
function quantityText(text: string): string {
  const [, digits, zeros] = /^(-?[1-9]\d*?)((?:000){1,6})$/.exec(text) ?? [];
  return zeros === undefined ? text : `${digits}${'kMGTPE'.charAt(zeros.length / 3 - 1)}`;
}

function rawJson(raw: Value): Json | undefined {
  if (!Buffer.isBuffer(raw) || raw.length === 0) return null;
  // FieldsV1 maps have no self-described CBOR tag, but no JSON starts with such a byte.
  return isSelfDescribed(raw) || (raw[0] ?? 0) >= CBOR_MAPS ? parseCbor(raw) : parseJson(raw);
}
