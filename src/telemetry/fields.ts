/** Converts log fields to plain JSON and redacts secrets. */
import { WardenError } from '../errors.ts';

const SECRET_NAME = /password|passwd|secret|token|identity|authorization|credential|accesskey|customerkey/i;
const MAX_DEPTH = 4;

/** The redaction is a second safeguard: etcd-warden never logs its configuration. */
export function fieldsForLog(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const out: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) out[name] = SECRET_NAME.test(name) ? '[redacted]' : toPlainJson(value, 0);
  }
  return out;
}

export interface SerializedError {
  readonly code: string;
  readonly message: string;
  readonly hint?: string;
  readonly cause?: SerializedError;
}

/** Omits the stack and other properties, because these may hold requests with credentials. Alerts match on `code`, `message` and `hint`. */
export function serializeError(error: Error, depth = 0): SerializedError {
  const code = error instanceof WardenError ? error.code : codeOf(error);
  const hint = error instanceof WardenError ? error.hint : undefined;
  const cause = error.cause instanceof Error && depth < 3 ? serializeError(error.cause, depth + 1) : undefined;
  return { code, message: error.message, ...(hint === undefined ? {} : { hint }), ...(cause === undefined ? {} : { cause }) };
}

/**
 * Ensures that the field `error` is an object with `code` and `message`, regardless of what was thrown.
 * @param fields the result of {@link fieldsForLog}, possibly from a child process
 */
export function withErrorField(fields: Readonly<Record<string, unknown>>): Record<string, unknown> {
  const { error } = fields;
  if (error === undefined) return { ...fields };
  return { ...fields, error: normalizeError(error) };
}

type ErrorLike = Readonly<Record<string, unknown>> & { readonly message: string };

function hasMessage(value: unknown): value is ErrorLike {
  return typeof value === 'object' && value !== null && 'message' in value && typeof value.message === 'string';
}

function normalizeError(value: unknown): SerializedError {
  if (hasMessage(value)) return { ...value, code: codeOf(value) };
  if (typeof value === 'object' && value !== null) return { ...value, code: codeOf(value), message: JSON.stringify(value) };
  return { code: 'failed', message: String(value) };
}

function toPlainJson(value: unknown, depth: number): unknown {
  if (value instanceof Error) return serializeError(value);
  if (typeof value === 'bigint') return String(value);
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? 'invalid date' : value.toISOString();
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (typeof value === 'function' || typeof value === 'symbol') return undefined;
  if (typeof value !== 'object' || value === null) return value;
  if (depth >= MAX_DEPTH) return '…';
  if (Array.isArray(value)) return value.map((one) => toPlainJson(one, depth + 1));
  const out: Record<string, unknown> = {};
  for (const [name, one] of Object.entries(value)) out[name] = SECRET_NAME.test(name) ? '[redacted]' : toPlainJson(one, depth + 1);
  return out;
}

function codeOf(error: object): string {
  const { code } = error as { code?: unknown };
  return typeof code === 'string' || typeof code === 'number' ? String(code) : 'failed';
}
