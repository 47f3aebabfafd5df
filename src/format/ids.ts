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

/** With 80 bits, two histories never get the same generation ID, even across clusters. */
const GENERATION_ID_LENGTH = 16;

const STAMP = /^\d{8}T\d{9}Z$/;
const ID = /^\d{8}T\d{9}Z-[0-9a-hjkmnp-tv-z]{6}$/;
const RANDOM = /^[0-9a-hjkmnp-tv-z]+$/;

/** `crypto.randomBytes`, or a seeded replacement in tests. It is injected because this directory must stay pure. */
export type RandomBytes = (length: number) => Uint8Array;

export function newId(start: Date, random: RandomBytes): string {
  return `${stampOf(start)}-${newSuffix(random)}`;
}

/** Generates the ID of a new generation. Stored objects and JSON call it `lineage`. */
export function newGenerationId(random: RandomBytes): string {
  return base32(GENERATION_ID_LENGTH, random);
}

/** Distinguishes two objects of the same kind that are written in the same millisecond. */
export function newSuffix(random: RandomBytes): string {
  return base32(SUFFIX_LENGTH, random);
}

/** The generation of all imported backups, because a snapshot file does not show which history it belongs to. */
export const IMPORTED_GENERATION = '0'.repeat(GENERATION_ID_LENGTH);

export function isSuffix(text: string): boolean {
  return text.length === SUFFIX_LENGTH && RANDOM.test(text);
}

export function isGenerationId(text: string): boolean {
  return text.length === GENERATION_ID_LENGTH && RANDOM.test(text);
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
  return ID.test(text) ? timeAtStart(text) : undefined;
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
  return STAMP.test(stamp) ? timeAtStart(stamp) : undefined;
}

/** Allocates nothing, because it runs for every object in a store. */
function timeAtStart(text: string): number | undefined {
  const year = digitsOf(text, 0, 4);
  const month = digitsOf(text, 4, 6);
  const day = digitsOf(text, 6, 8);
  const hour = digitsOf(text, 9, 11);
  const minute = digitsOf(text, 11, 13);
  const ms = digitsOf(text, 13, 18);
  if (year < 1970 || month < 1 || month > 12 || day < 1 || hour > 23 || minute > 59 || ms >= 60_000) return undefined;
  const time = Date.UTC(year, month - 1, day, hour, minute, 0, ms);
  // Date.UTC reads June 31 as July 1. Only a stamp that stampOf would write is valid.
  return day <= 28 || time < Date.UTC(year, month) ? time : undefined;
}

function digitsOf(text: string, from: number, to: number): number {
  let value = 0;
  for (let at = from; at < to; at += 1) value = value * 10 + text.charCodeAt(at) - 48;
  return value;
}

function base32(length: number, random: RandomBytes): string {
  // 256 is a multiple of 32, so every character is equally likely.
  return Array.from(random(length), (byte) => ALPHABET[byte & 31]).join('');
}
