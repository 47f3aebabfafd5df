/**
 * Readers for untrusted JSON. Each returns a typed value, or throws an error with the path in the
 * document and the expected form. The tables for {@link record} also define in which order fields are
 * written, and which ones docs/reference/formats.md must list.
 */
import { WardenError } from '../errors.ts';
import { parseFingerprint } from './history-comparison.ts';
import { isDecimal, NAME } from './object-keys.ts';
import { isId, isGenerationId } from './ids.ts';

export type Reader<T> = (value: unknown, path: string) => T;

export interface OptionalField<T> {
  readonly optional: Reader<T>;
}

/** A reader for each field of `T`, wrapped in {@link optional} where the field is optional in `T`. */
export type Fields<T> = {
  readonly [K in keyof T]-?: undefined extends T[K] ? OptionalField<NonNullable<T[K]>> : Reader<T[K]>;
};

/** The limit is long enough for a sentence, and short enough that a manifest can hold many strings. */
export const MAX_TEXT_LENGTH = 400;

export function optional<T>(reader: Reader<T>): OptionalField<T> {
  return { optional: reader };
}

/** Ignores unknown fields: a new field does not need a new schema. */
export function record<T extends object>(fields: Fields<T>): Reader<T> {
  const readers = Object.entries(fields as Readonly<Record<string, Reader<unknown> | OptionalField<unknown>>>);
  return (value, path) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) throw invalid(path, 'an object', value);
    const result: Record<string, unknown> = {};
    for (const [name, field] of readers) {
      // Own properties only: hostile JSON could otherwise supply a missing field through `__proto__`.
      const given = Object.hasOwn(value, name) ? (value as Readonly<Record<string, unknown>>)[name] : undefined;
      const at = path === '' ? name : `${path}.${name}`;
      if (typeof field === 'function') result[name] = field(given, at);
      else if (given !== undefined) result[name] = field.optional(given, at);
    }
    return result as T;
  };
}

/** Reads the schema version before anything else, because other fields may differ between versions. */
export function schemaOf(value: unknown, path = ''): number {
  return record<{ schema: number }>({ schema: integer })(value, path).schema;
}

export function list<T>(item: Reader<T>, maxLength: number): Reader<readonly T[]> {
  return (value, path) => {
    if (!Array.isArray(value) || value.length > maxLength) throw invalid(path, `a list of at most ${maxLength}`, value);
    return value.map((each, index) => item(each, `${path}[${index}]`));
  };
}

export function oneOf<const T extends string>(...allowed: readonly T[]): Reader<T> {
  return (value, path) => {
    const found = allowed.find((each) => each === value);
    if (found === undefined) throw invalid(path, allowed.join(', '), value);
    return found;
  };
}

export function boolean(value: unknown, path: string): boolean {
  if (typeof value !== 'boolean') throw invalid(path, 'true or false', value);
  return value;
}

export function onlyTrue(value: unknown, path: string): true {
  if (value !== true) throw invalid(path, 'true or no value', value);
  return true;
}

/** Numbers that may exceed 2^53 are a {@link decimal} instead. */
export function integer(value: unknown, path: string): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) throw invalid(path, 'a non-negative integer', value);
  return value as number;
}

/** Accepts one line without control characters, because these strings are printed to terminals. */
export const text = matching(/^[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]*$/u, `one line of at most ${MAX_TEXT_LENGTH} printable characters`);

/** Reads bytes as base64. Their length is bounded by the size limit of the enclosing object. */
export function packed(value: unknown, path: string): string {
  if (typeof value !== 'string' || !/^[A-Za-z0-9+/]+={0,2}$/.test(value)) throw invalid(path, 'base64', value);
  return value;
}

export const decimal = satisfying(isDecimal, 'a 64-bit number as a decimal string');
/** HashKV reports `-1` for a member that never compacted. */
export const compactDecimal = satisfying((value) => value === '-1' || isDecimal(value), 'a 64-bit number as a decimal string, or -1');
export const hexId = matching(/^(?:0|[1-9a-f][0-9a-f]{0,15})$/, 'a 64-bit ID as lower-case hex without padding');
export const sha256 = matching(/^[0-9a-f]{64}$/, 'a SHA-256 as 64 lower-case hex digits');
export const crc32 = matching(/^[0-9a-f]{8}$/, 'a CRC32 as 8 lower-case hex digits');
export const fingerprint = satisfying((value) => parseFingerprint(value) !== undefined, 'a fingerprint such as 41.0:09af');
export const name = matching(NAME, 'a name of a-z, 0-9 and -, at most 40 characters');
export const id = satisfying(isId, 'a backup ID, such as 20261122T100000123Z-k3f9qa');
export const lineage = satisfying(isGenerationId, '16 lower-case base32 characters');

/** Accepts only the format of `Date.toISOString`. */
export const time = satisfying(
  (value) => /^\d{4}-.*Z$/.test(value) && !Number.isNaN(Date.parse(value)) && new Date(value).toISOString() === value,
  'a time such as 2026-11-22T10:00:00.123Z',
);

/** Shows at most 60 characters of the value, because the value may be hostile. */
export function invalid(path: string, expected: string, value: unknown): WardenError {
  return new WardenError('manifest-invalid', `${path === '' ? 'the object' : path} is ${describeValue(value)}, expected ${expected}`);
}

function matching(pattern: RegExp, expected: string): Reader<string> {
  return satisfying((value) => pattern.test(value), expected);
}

function satisfying(test: (value: string) => boolean, expected: string): Reader<string> {
  return (value, path) => {
    if (typeof value !== 'string' || value.length > MAX_TEXT_LENGTH || !test(value)) throw invalid(path, expected, value);
    return value;
  };
}

function describeValue(value: unknown): string {
  if (value === undefined) return 'missing';
  if (Array.isArray(value)) return `a list of ${value.length}`;
  if (typeof value === 'object' && value !== null) return 'an object';
  // JSON escapes all terminal control characters except these.
  const json = JSON.stringify(value).replace(/[\u007f-\u009f]/g, '?');
  return json.length <= 60 ? json : `${json.slice(0, 57)}...`;
}
