/**
 * Generates random IDs that sort by time. An ID is `<UTC>-<6 random base32 characters>`, such as
 * `20261122T100000123Z-k3f9qa`. The random part distinguishes daemons that start in the same millisecond. The ID cannot
 * contain the revision, because the upload starts before the revision is known.
 *
 * Base32 uses Crockford's alphabet in lower case, without `i`, `l`, `o` and `u`, so that an ID can be read out over the
 * phone.
 */
import { WardenError } from '../errors.ts';

const ALPHABET = '0123456789abcdefghjkmnpqrstvwxyz';

/** Six characters give 30 bits. */
const SUFFIX_LENGTH = 6;

/** With 80 bits, two histories never get the same lineage, even across clusters. */
const LINEAGE_LENGTH = 16;

const STAMP = /^(\d{4})(\d{2})(\d{2})T(\d{2})(\d{2})(\d{2})(\d{3})Z$/;
const STAMP_LENGTH = 19;
const RANDOM = /^[0-9a-hjkmnp-tv-z]+$/;

/** `crypto.randomBytes`, or a seeded replacement in tests. It is injected because this directory must stay pure. */
export type RandomBytes = (length: number) => Uint8Array;

export function newId(start: Date, random: RandomBytes): string {
  return `${stampOf(start)}-${newSuffix(random)}`;
}

/** Generates the identifier for a new history of a cluster. */
export function newLineage(random: RandomBytes): string {
  return base32(LINEAGE_LENGTH, random);
}

/** Distinguishes two objects of the same kind that are written in the same millisecond. */
export function newSuffix(random: RandomBytes): string {
  return base32(SUFFIX_LENGTH, random);
}

/** The lineage of all imported backups, because a snapshot file does not show which history it belongs to. */
export const IMPORTED_LINEAGE = '0'.repeat(LINEAGE_LENGTH);

export function isSuffix(text: string): boolean {
  return text.length === SUFFIX_LENGTH && RANDOM.test(text);
}

export function isLineage(text: string): boolean {
  return text.length === LINEAGE_LENGTH && RANDOM.test(text);
}

/** Whether the text could be an ID prefix that a user copied. A prefix must include at least the date. */
export function isIdPrefix(text: string): boolean {
  return /^\d{8}T/.test(text);
}

export function isId(text: string): boolean {
  return timeOfId(text) !== undefined;
}

/** Returns the time in epoch ms, or undefined if `text` is not an ID. */
export function timeOfId(text: string): number | undefined {
  if (text[STAMP_LENGTH] !== '-' || !isSuffix(text.slice(STAMP_LENGTH + 1))) return undefined;
  return timeOfStamp(text.slice(0, STAMP_LENGTH));
}

/** Formats a time as `20261122T100000123Z`, which sorts by time and is safe in file names and object keys on every system. */
export function stampOf(time: Date): string {
  const ms = time.getTime();
  // Outside these limits the year does not have four digits, and names would not sort by time.
  if (!(ms >= Date.UTC(1970, 0) && ms < Date.UTC(10_000, 0))) {
    throw new WardenError('failed', `the clock shows ${Number.isNaN(ms) ? 'no valid time' : `${ms} ms since 1970`}`, {
      hint: 'set the system clock on this host',
    });
  }
  return time.toISOString().replace(/[-:.]/g, '');
}

export function timeOfStamp(stamp: string): number | undefined {
  const parts = STAMP.exec(stamp);
  if (parts === null) return undefined;
  const [, year, month, day, hour, minute, second, ms] = parts;
  const time = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}.${ms}Z`);
  // Date.parse reads June 31 and 24:00 as the next day. Only a stamp that stampOf would write is valid.
  return time >= 0 && stampOf(new Date(time)) === stamp ? time : undefined;
}

function base32(length: number, random: RandomBytes): string {
  // 256 is a multiple of 32, so every character is equally likely.
  return Array.from(random(length), (byte) => ALPHABET[byte & 31]).join('');
}
