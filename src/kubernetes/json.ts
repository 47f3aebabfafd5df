import { isUtf8 } from 'node:buffer';
import type { Json, JsonObject } from './types.ts';

/** The maximum nesting depth. Deeper objects do not come from Kubernetes, and would overflow the stack of any function that walks them. */
export const MAX_DEPTH = 300;

/** Parses JSON with exact integers. Returns undefined if the text is invalid or nested too deeply. */
export function parseJson(bytes: Buffer): Json | undefined {
  if (!isUtf8(bytes) || nestsTooDeep(bytes)) return undefined;
  const text = bytes.toString();
  try {
    // A reviver is slow, and few objects have such long numbers.
    return JSON.parse(text, /\d{16}/.test(text) ? exactInteger : undefined) as Json;
  } catch {
    return undefined;
  }
}

export function isObject(value: Json | undefined): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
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
