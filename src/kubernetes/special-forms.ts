/** Kubernetes types whose JSON form differs from their protobuf message. The functions mirror `MarshalJSON` in Kubernetes. */
import { isSelfDescribed, parseCbor } from './cbor.ts';
import { MAP_ENTRY } from './fields.ts';
import { parseJson } from './json.ts';
import type { Json } from './types.ts';

/** What a field holds before it becomes JSON. */
export type Value = Json | Buffer | undefined;

/** Years 1 and 9999: Go's zero time, and the last year that RFC 3339 can represent. */
const [ZERO_TIME, LAST_TIME] = [-62_135_596_800, 253_402_300_799];
const CBOR_MAPS = 0xa0;

/** Receives the fields in table order. Returns undefined if JSON cannot represent them. */
type Form = (first: Value, second: Value, third: Value) => Json | undefined;

/** The special forms by message name. */
export const SPECIAL_FORMS: ReadonlyMap<string, Form> = new Map<string, Form>(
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

export function jsonOf(value: Value): Json | undefined {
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
