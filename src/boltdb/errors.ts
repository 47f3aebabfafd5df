/** These errors do not know whether the database is a backup or a member's data. {@link blame} adds that. */
import { type ErrorCode, WardenError } from '../errors.ts';
import { formatBytes } from '../util/units.ts';

export function notBolt(message: string): WardenError {
  return new WardenError('not-bolt', message, {
    hint: 'check that the file is an etcd snapshot, and that it is decompressed and decrypted',
  });
}

export interface PageLocation {
  /** Absent for locations that are not pages, such as the end of the database. */
  readonly id?: number;
  /** This is the page of a small bucket, which is stored inside page `id`. */
  readonly inline?: boolean;
  /** The same as a page's `path`; absent outside of trees. */
  readonly path?: readonly string[];
}

export interface BoltFinding {
  readonly page: number | undefined;
  /** The bucket path of the page's tree; empty outside of trees. */
  readonly bucket: readonly string[];
  readonly reason: string;
}

export class Damage extends WardenError {
  readonly finding: BoltFinding;

  /** @param text replaces the default message and hint */
  constructor(location: PageLocation | string, reason: string, text?: { readonly message: string; readonly hint: string }) {
    const where = typeof location === 'string' ? location : describeLocation(location);
    super('bolt-damaged', text?.message ?? `${where} of the database is damaged: ${reason}`, {
      hint: text?.hint ?? 'use an intact copy of this data; `bbolt check FILE` lists all problems in this one',
    });
    const { id, path = [] }: PageLocation = typeof location === 'string' ? {} : location;
    this.finding = { page: id, bucket: path, reason };
  }
}

/** The codes of a database whose own content is wrong, unlike those of its archive or its disk. */
export const CONTENT_ERROR_CODES: ReadonlySet<ErrorCode> = new Set(['not-bolt', 'not-etcd', 'bolt-damaged', 'history-broken']);

/**
 * Says which database is damaged, for a command that reads several. Returns other errors unchanged.
 * @param hint replaces the hint of the error
 */
export function blame(error: unknown, name: string, hint?: string): unknown {
  if (!(error instanceof WardenError) || !CONTENT_ERROR_CODES.has(error.code)) return error;
  const message = error.message.includes(name) ? error.message : `${name}: ${error.message}`;
  return new WardenError(error.code, message, { hint: hint ?? error.hint, cause: error });
}

/** @param location a string for locations that are not pages, e.g. `the end` */
export function damaged(location: PageLocation | string, reason: string): Damage {
  return new Damage(location, reason);
}

/**
 * The file is shorter than its database. The hint does not mention `bbolt check`, which panics on such a file.
 * @param name the path of the file, if it is known
 */
export function incomplete(fileBytes: number, databaseBytes: number, name?: string): Damage {
  const [actual, expected] = [formatBytes(fileBytes), formatBytes(databaseBytes)];
  const sizes = actual === expected ? `${fileBytes} of ${databaseBytes} bytes` : `${actual} of ${expected}`;
  return new Damage('the end', `the file has ${fileBytes} bytes, but its database has ${databaseBytes}`, {
    message: `${name ?? 'the database file'} is incomplete: it has only ${sizes}${unfinishedNote(name)}`,
    hint: 'the rest cannot be recovered from this file. If it is a copy, copy it again; otherwise use another snapshot, or take a new one',
  });
}

/** etcdctl writes a snapshot to FILE.part, and renames it when it is complete. @returns the end of a message, or '' */
export function unfinishedNote(name: string | undefined): string {
  return name?.toLowerCase().endsWith('.part') === true ? '; the suffix .part marks an unfinished snapshot' : '';
}

/** @returns e.g. `page 12 (bucket key)` */
export function describeLocation({ id, inline = false, path }: PageLocation): string {
  const owner = path === undefined ? undefined : path.length === 0 ? 'the root bucket' : `bucket ${path.join('/')}`;
  const page = `page ${id}`;
  if (inline) return `the inline page of ${owner} in ${page}`;
  if (id === undefined) return owner!;
  return owner === undefined ? page : `${page} (${owner})`;
}
