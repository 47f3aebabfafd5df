/**
 * Warns about ambiguous time zones and suggests corrections for invalid ones. In Shanghai, `date` prints `CST`, but
 * Intl reads that as Chicago. `Etc/GMT+8` is 8 hours behind UTC, because POSIX reverses the sign.
 */
import { closest, oneOf } from '../../util/suggestions.ts';

/** Zones by abbreviation (IANA database of 2026), the most likely one first. */
const ABBREVIATIONS: Readonly<Record<string, readonly string[]>> = {
  ACDT: ['Australia/Adelaide'],
  ACST: ['Australia/Adelaide', 'Australia/Darwin'],
  AEDT: ['Australia/Sydney'],
  AEST: ['Australia/Sydney', 'Australia/Brisbane'],
  AWST: ['Australia/Perth'],
  BRT: ['America/Sao_Paulo'],
  CDT: ['America/Chicago'],
  CEST: ['Europe/Berlin'],
  EDT: ['America/New_York'],
  EEST: ['Europe/Athens'],
  HKT: ['Asia/Hong_Kong'],
  IDT: ['Asia/Jerusalem'],
  KST: ['Asia/Seoul'],
  MDT: ['America/Denver'],
  MSK: ['Europe/Moscow'],
  NZDT: ['Pacific/Auckland'],
  NZST: ['Pacific/Auckland'],
  PDT: ['America/Los_Angeles'],
  PHT: ['Asia/Manila'],
  PKT: ['Asia/Karachi'],
  SAST: ['Africa/Johannesburg'],
  SGT: ['Asia/Singapore'],
  WAT: ['Africa/Lagos'],
  WEST: ['Europe/Lisbon'],
  WIB: ['Asia/Jakarta'],
};

/** Intl accepts these abbreviations for one zone, although other zones use them too. */
const AMBIGUOUS: Readonly<Record<string, readonly string[]>> = {
  ACT: ['Australia/Sydney', 'Australia/Darwin', 'America/Rio_Branco'],
  ART: ['America/Argentina/Buenos_Aires', 'Africa/Cairo'],
  AST: ['America/Halifax', 'America/Puerto_Rico', 'Asia/Riyadh'],
  BST: ['Europe/London', 'Asia/Dhaka'],
  CST: ['Asia/Shanghai', 'Asia/Taipei', 'America/Chicago'],
  ECT: ['America/Guayaquil', 'Europe/Paris'],
  EST: ['America/New_York', 'America/Panama'],
  IST: ['Asia/Kolkata', 'Asia/Jerusalem', 'Europe/Dublin'],
  MST: ['America/Denver', 'America/Phoenix'],
  NST: ['America/St_Johns', 'Pacific/Auckland'],
  PST: ['America/Los_Angeles', 'Asia/Manila'],
  SST: ['Asia/Singapore', 'Pacific/Pago_Pago', 'Pacific/Guadalcanal'],
};

/** The most populous zone for each UTC offset, ignoring daylight saving time. */
const BY_OFFSET: Readonly<Record<string, string>> = {
  '-10': 'Pacific/Honolulu',
  '-9': 'America/Anchorage',
  '-8': 'America/Los_Angeles',
  '-7': 'America/Denver',
  '-6': 'America/Chicago',
  '-5': 'America/New_York',
  '-4': 'America/Halifax',
  '-3': 'America/Sao_Paulo',
  '+0': 'UTC',
  '+1': 'Europe/Berlin',
  '+2': 'Europe/Athens',
  '+3': 'Europe/Moscow',
  '+4': 'Asia/Dubai',
  '+5': 'Asia/Karachi',
  '+5:30': 'Asia/Kolkata',
  '+6': 'Asia/Dhaka',
  '+7': 'Asia/Jakarta',
  '+8': 'Asia/Shanghai',
  '+9': 'Asia/Tokyo',
  '+10': 'Australia/Sydney',
  '+12': 'Pacific/Auckland',
};

/** Intl uses the former names of these zones. */
const RENAMED: Readonly<Record<string, string>> = {
  'America/Buenos_Aires': 'America/Argentina/Buenos_Aires',
  'Asia/Calcutta': 'Asia/Kolkata',
  'Asia/Katmandu': 'Asia/Kathmandu',
  'Asia/Rangoon': 'Asia/Yangon',
  'Asia/Saigon': 'Asia/Ho_Chi_Minh',
  'Europe/Kiev': 'Europe/Kyiv',
};

export function ambiguousZone(name: string): string | undefined {
  const likely = AMBIGUOUS[name.toUpperCase()];
  if (likely !== undefined) {
    const { timeZone } = new Intl.DateTimeFormat('en', { timeZone: name }).resolvedOptions();
    return `${name} means ${RENAMED[timeZone] ?? timeZone}; write the full name of your zone: ${oneOf(likely)}`;
  }
  const [, sign, hours] = /^etc\/gmt([+-])(\d{1,2})$/i.exec(name) ?? [];
  if (hours === undefined || Number(hours) === 0) return undefined;
  const [actual, reverse] = sign === '+' ? ['-', '+'] : ['+', '-'];
  const zones = [`${reverse}${hours}`, `${actual}${hours}`].flatMap((offset) =>
    BY_OFFSET[offset] === undefined ? [] : [`${BY_OFFSET[offset]} (UTC${offset})`],
  );
  const advice = zones.length === 0 ? '' : `; write the full name of your zone, such as ${oneOf(zones)}`;
  return `${name} is UTC${actual}${hours}, because the sign in such names is reversed${advice}`;
}

export function suggestZone(name: string): string | undefined {
  const known = byOffset(name) ?? (ABBREVIATIONS[name.toUpperCase()] ?? AMBIGUOUS[name.toUpperCase()])?.[0];
  if (known !== undefined) return known;
  const location = locationOf(name);
  const zones = Intl.supportedValuesOf('timeZone').map((zone) => RENAMED[zone] ?? zone);
  const area = name.slice(0, name.indexOf('/') + 1).toLowerCase();
  const near = area === '' ? zones : zones.filter((zone) => zone.toLowerCase().startsWith(area));
  // In `China/Shanghai` only the area is wrong.
  const exact = near.find((zone) => locationOf(zone) === location) ?? zones.find((zone) => locationOf(zone) === location);
  if (exact !== undefined) return exact;
  if (near.length === 0) return closest(name, zones);
  // The area is correct. Comparing it too would make every city in it look similar.
  const word = closest(location, near.map(locationOf));
  return word === undefined ? undefined : near.find((zone) => locationOf(zone) === word);
}

/** Parses `UTC+8`, `GMT+08:00` and `+0530`. In `CST-8`, as in the TZ environment variable, the sign is reversed. */
function byOffset(name: string): string | undefined {
  const [, letters = '', sign, hours, minutes = '00'] = /^([A-Za-z]{0,5})([+-])(\d{1,2}):?(\d\d)?$/.exec(name) ?? [];
  if (hours === undefined) return undefined;
  const reversed = !/^(?:|utc|gmt)$/i.test(letters);
  const shown = reversed === (sign === '-') ? '+' : '-';
  return BY_OFFSET[`${shown}${Number(hours)}${minutes === '00' ? '' : `:${minutes}`}`];
}

/** Returns `buenosaires` for `America/Argentina/Buenos_Aires` and `buenos aires`. */
function locationOf(name: string): string {
  return name
    .split('/')
    .at(-1)!
    .toLowerCase()
    .replaceAll(/[^a-z]/g, '');
}
