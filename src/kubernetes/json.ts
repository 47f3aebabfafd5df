import { isUtf8 } from 'node:buffer';
import { orUndefined } from '../util/values.ts';
import type { Json, JsonObject, Scalar } from './types.ts';

/** The maximum nesting depth. Deeper objects do not come from Kubernetes, and would overflow the stack of any function that walks them. */
export const MAX_DEPTH = 300;

/** Parses JSON with exact integers. Returns undefined if the text is invalid or nested too deeply. */
export function parseJson(bytes: Buffer): Json | undefined {
  if (!isUtf8(bytes) || nestsTooDeep(bytes)) return undefined;
  const text = bytes.toString();
  // A reviver is slow, and few objects have such long numbers.
  return orUndefined(() => JSON.parse(text, /\d{16}/.test(text) ? exactInteger : undefined) as Json);
}

type ObjectIn<Value> = Exclude<Value, Scalar | readonly Json[] | undefined>;
type ItemIn<Value> = Value extends readonly (infer Item extends Json)[] ? Item : never;

export function isObject<Value extends Json | undefined>(value: Value): value is ObjectIn<Value> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Anything but a list counts as an empty list. */
export function listOf<Value extends Json | undefined>(value: Value): readonly ItemIn<Value>[] {
  return Array.isArray(value) ? (value as ItemIn<Value>[]) : [];
}

export function objectsOf<Value extends Json | undefined>(value: Value): ObjectIn<ItemIn<Value>>[] {
  return listOf(value).filter(isObject);
}

/** Anything but a string counts as an empty string. */
export function textOf(value: Json | undefined): string {
  return typeof value === 'string' ? value : '';
}

/** Reads a nested field of a document that has no type in objects.ts. */
export function partOf(root: Json | undefined, ...path: readonly string[]): Json | undefined {
  let value = root;
  for (const name of path) value = isObject(value) ? value[name] : undefined;
  return value;
}

/** Keeps a field named `__proto__`, which an assignment would lose. */
export function objectOf(entries: Iterable<readonly [string, Json]>): JsonObject {
  return Object.fromEntries(entries);
}

function exactInteger(_name: string, value: unknown, context?: { source?: string }): unknown {
  const source = context?.source;
  if (typeof value !== 'number' || Number.isSafeInteger(value) || source === undefined || !/^-?\d+$/.test(source)) return value;
  return BigInt(source);
}

function nestsTooDeep(bytes: Buffer): boolean {
  let depth = 0;
  let quoted = false;
  for (let at = 0; at < bytes.length; at += 1) {
    const byte = bytes[at];
    if (byte === 0x22) quoted = !quoted;
    else if (quoted) at += byte === 0x5c ? 1 : 0;
    else if (byte === 0x7b || byte === 0x5b) depth += 1;
    else if (byte === 0x7d || byte === 0x5d) depth -= 1;
    if (depth > MAX_DEPTH) return true;
  }
  return false;
}

export function objectOrEmpty(value: Json | undefined): JsonObject {
  return isObject(value) ? value : {};
}
