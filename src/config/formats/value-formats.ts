import { resolve } from 'node:path';
import { plural } from '../../util/words.ts';
import { checkBucket, checkContainer, isBlobAddress, NAME, NAME_EXPECTED, normalizePrefix } from './store-address.ts';
import { checkCron, isTimeZone } from './cron.ts';
import { hasPort, hasScheme, tryParseEndpoint } from './endpoint.ts';
import { FILE_SETS } from './file-sets.ts';
import type { FormatName, Option, Origin } from '../options/option.ts';
import { parseRate, suggestRate } from './rate.ts';
import { isRecipient } from './recipient.ts';
import { isKeyText, parsePublicKeys, UnusableKey } from './signing-keys.ts';
import { fromNickname, suggestCron } from './suggest-cron.ts';
import { closest, didYouMean, oneOf } from '../../util/suggestions.ts';
import { suggestZone } from './time-zone.ts';
import {
  formatBytesExact,
  formatDuration,
  formatHistory,
  parseBytes,
  parseDuration,
  parseHistory,
  parsePeriod,
  readingsOfPeriod,
  suggestBytes,
  suggestDuration,
  suggestPeriod,
  type HistoryLimit,
} from '../../util/units.ts';

export class BadValue extends Error {
  readonly expected: string;
  readonly suggestion: string | undefined;

  constructor(expected: string, suggestion?: string) {
    super(expected);
    this.name = 'BadValue';
    this.expected = expected;
    this.suggestion = suggestion;
  }
}

export interface FormatContext {
  readonly now: Date;
  readonly directory: string;
  readonly credentialPath: (name: string) => string;
  readonly origin?: Origin;
}

export interface Format {
  /** Follows the word "expected". */
  readonly expected: string;
  /** Converts a string to the type of the option. An invalid string is returned unchanged, so that `check` rejects it. */
  coerce?(text: string): unknown;
  /**
   * @returns the final value
   * @throws BadValue
   */
  check(value: unknown, option: Option, context: FormatContext): unknown;
  /** Converts the final value back for `config print`. */
  print?(value: unknown): unknown;
  /** Describes the readings of a text that other tools read differently. */
  readings?(text: string, option: Option): Readings | undefined;
}

interface Readings {
  readonly message: string;
  /** The option accepts both, so nobody can tell which one is meant. */
  readonly isAmbiguous: boolean;
}

const MEMBERS = ['leader', 'follower', 'learner'];
const HISTORY = 'a number of revisions such as 10000, or a duration such as 10m';
const INITIAL_CLUSTER = 'members such as m1=https://10.0.0.1:2380,m2=https://10.0.0.2:2380';
const ENDPOINTS = 'client addresses such as https://10.0.0.1:2379';
const PUBLIC_KEYS = 'a list of ed25519 public keys (ssh-ed25519 AAAA…) or public key files';
const LABELS = 'a list of labels, such as [prometheus=paris]';
/** Every alert has these. */
const OWN_LABELS = ['alertname', 'cluster', 'severity'];
const PATHS = `a list of paths such as /etc/kubernetes/pki, or the presets ${Object.keys(FILE_SETS).join(', ')}`;

const CRON = textFormat('a cron expression of five fields (minute hour day month weekday), or off', (given, { now }) => {
  if (given === 'off') return given;
  const text = fromNickname(given) ?? given;
  const problem = checkCron(text, 'UTC', now);
  if (problem !== undefined) throw new BadValue(problem, suggestCron(text, now));
  return text.trim().split(/\s+/).join(' ');
});

export const FORMATS: Readonly<Record<FormatName, Format>> = {
  text: textFormat('a string', (text) => text),
  secret: textFormat('a string, env:NAME, file:PATH or credential:NAME', (text) => text),
  choice: {
    expected: 'one of the allowed values',
    check(value, { choices = [] }) {
      const choice = choices.find((each) => typeof value === 'string' && each.toLowerCase() === value.toLowerCase());
      if (choice !== undefined) return choice;
      throw new BadValue(oneOf(choices), typeof value === 'string' ? didYouMean(closest(value, choices)) : undefined);
    },
  },
  boolean: {
    expected: 'true or false',
    coerce: (text) => (text === 'true' ? true : text === 'false' ? false : text),
    check(value) {
      if (typeof value === 'boolean') return value;
      const isTrue = /^(yes|on|y|t|1|true)$/i.test(String(value));
      const isFalse = /^(no|off|n|f|0|false)$/i.test(String(value));
      throw new BadValue('true or false', didYouMean(isTrue ? 'true' : isFalse ? 'false' : undefined));
    },
  },
  count: numberFormat('a whole number', /^(\d{1,15})$/),
  percent: {
    ...numberFormat('a percentage', /^(\d{1,3})%?$/),
    print: (value) => `${String(value)}%`,
  },
  history: {
    expected: HISTORY,
    check(value) {
      const history = parseHistory(value);
      if (history !== undefined) return history;
      throw new BadValue(HISTORY, typeof value === 'string' ? didYouMean(suggestDuration(value)) : undefined);
    },
    print: (value) => formatHistory(value as HistoryLimit),
  },
  duration: {
    ...unitFormat('a duration such as 30s, 5m, 6h or 1d12h', parseDuration, durationCandidatesOf),
    print: (value) => formatDuration(value as number),
  },
  period: {
    ...unitFormat('a period such as 12h, 7d, 6mo or 1y', parsePeriod, suggestPeriod),
    print(value) {
      const text = formatDuration(value as number);
      return readingsOfPeriod(text)?.minutes ?? text;
    },
    readings(text, option) {
      const readings = readingsOfPeriod(text);
      if (readings === undefined) return undefined;
      const { count, minutes, months } = readings;
      const allowed = Object.entries({ months, minutes }).filter(([, spelling]) => isInRange(spelling, option, parsePeriod));
      const advice = allowed.length === 0 ? '' : `; write ${allowed.map(([unit, spelling]) => `${spelling} for ${unit}`).join(', or ')}`;
      const message = `${count}m can mean ${count} ${plural(count, 'minute')}, or ${count} ${plural(count, 'month')} as in restic${advice}`;
      return { message, isAmbiguous: allowed.length > 1 };
    },
  },
  size: {
    ...unitFormat('a size in bytes such as 8GiB, 500MB or 0', parseBytes, suggestBytes),
    print: printSize,
  },
  rate: {
    ...unitFormat('a rate such as 10MB/s, 80Mbit/s or 0', parseRate, suggestRate),
    print: (value) => (value === 0 ? 0 : `${printSize(value)}/s`),
  },
  cron: CRON,
  /** A window is a cron expression, combined with the option `…Length`. */
  window: CRON,
  timezone: textFormat(
    'a time zone such as UTC or Europe/Berlin',
    (text, { now }) => (isTimeZone(text, now) ? text : undefined),
    (text) => didYouMean(suggestZone(text)),
  ),
  listen: textFormat(
    'host:port such as 127.0.0.1:9378 or [::1]:9378, or off',
    (text) => {
      const [, host, port] = /^(\[[0-9a-fA-F:.%]+\]|[A-Za-z0-9._-]*):(\d{1,5})$/.exec(text) ?? [];
      if (text !== 'off' && (port === undefined || Number(port) > 65_535)) return undefined;
      return host === '' ? `0.0.0.0${text}` : text;
    },
    (text) => (/^\d+$/.test(text) ? `did you mean 127.0.0.1:${text}?` : undefined),
  ),
  endpoints: {
    expected: ENDPOINTS,
    // A Docker env file keeps the quotes around a value. etcdctl removes them too.
    coerce: (text) => splitList(text.replaceAll('"', '')),
    // As in etcdctl, a repeated address is not an error.
    check: (value) => [...new Set(checkItems(split(value), ENDPOINTS, checkEndpoint, 1))],
  },
  member: textFormat(
    'leader, follower, learner or one of the endpoints',
    (text) => (MEMBERS.includes(text) ? text : /[:./]/.test(text) ? checkEndpoint(text) : undefined),
    (text) => didYouMean(closest(text, MEMBERS)),
  ),
  url: textFormat(
    'a URL such as https://s3.example.org',
    (text) => (/^https?:\/\//i.test(text) && (URL.parse(text)?.hostname ?? '') !== '' ? text.replace(/\/+$/, '') : undefined),
    (text) => (/^[\w.-]+(:\d+)?$/.test(text) ? `did you mean https://${text}?` : undefined),
  ),
  file: textFormat('a file path, or credential:NAME', (text, context) => {
    const name = /^credential:(.*)$/s.exec(text)?.[1];
    if (name === undefined) return checkPath(text, 'a file path', context);
    if (!/^[A-Za-z0-9._-]+$/.test(name) || /^\.+$/.test(name))
      throw new BadValue('credential:NAME with the name of a file in the credentials directory');
    return context.credentialPath(name);
  }),
  folder: textFormat('a directory path', (text, context) => checkPath(text, 'a directory path', context)),
  names: listFormat('a list of names', checkName, 1),
  hosts: listFormat('a list of host names', checkHost, 0),
  labels: { expected: LABELS, coerce: splitList, check: checkLabels },
  recipients: listFormat('a list of age public keys (age1…)', checkRecipient, 0),
  'public-keys': {
    expected: PUBLIC_KEYS,
    coerce: splitList,
    check: (value, _option, context) => [...new Set(checkItems(value, PUBLIC_KEYS, (item) => checkPublicKey(item, context), 0))],
  },
  paths: {
    expected: PATHS,
    coerce: splitList,
    // A path that is given twice is stored once.
    check: (value, _option, context) => [...new Set(checkItems(value, PATHS, (item) => checkFiles(item, context), 0))],
  },
  'initial-cluster': {
    expected: INITIAL_CLUSTER,
    coerce: splitList,
    check: (value) => checkItems(value, INITIAL_CLUSTER, (item) => item, 1).join(','),
  },
  bucket: textFormat('a bucket name', (text) => {
    const problem = checkBucket(text);
    if (problem === undefined) return text;
    throw new BadValue(problem, /^(?:s3|gs):\/\//.test(text) ? 'set `bucket` and `prefix` separately' : undefined);
  }),
  container: textFormat('a container name', (text) => {
    const problem = checkContainer(text);
    if (problem === undefined) return text;
    if (isBlobAddress(text) || /^azure:/i.test(text))
      throw new BadValue(
        problem,
        'set `container`, `prefix` and `account` separately, and put a SAS token in its own file (`sasTokenFile`)',
      );
    throw new BadValue(problem, checkContainer(text.toLowerCase()) === undefined ? didYouMean(text.toLowerCase()) : undefined);
  }),
  prefix: {
    expected: 'a prefix',
    check(value) {
      if (typeof value !== 'string') throw new BadValue('a string');
      const result = normalizePrefix(value);
      if ('kind' in result) throw new BadValue(result.expected, result.suggestion);
      return result.prefix;
    },
  },
  'key-prefix': textFormat(
    'an etcd key prefix of ASCII characters that ends with a slash',
    (text) => (/^[\x21-\x7e]{1,200}\/$/.test(text) ? text : undefined),
    (text) => (/^[\x21-\x7e]{1,200}$/.test(text) ? `did you mean ${text}/?` : undefined),
  ),
  user: {
    ...textFormat('a user name without a password', (text, { origin }) => {
      // The password has already been removed from ETCDCTL_USER, so a remaining colon is part of the name.
      const fromEtcdctl = origin?.kind === 'environment' && origin.name === 'ETCDCTL_USER';
      if (!text.includes(':') || fromEtcdctl) return text;
      throw new BadValue('a user name without a password', 'use passwordFile (--password-file), or the environment variable ETCDCTL_USER');
    }),
    // The text after a colon may still be a password.
    print: (value) => String(value).replace(/:.*/s, ':********'),
  },
};

/** @param read returns undefined for an invalid string, or throws a more precise error */
function textFormat(
  expected: string,
  read: (text: string, context: FormatContext) => string | undefined,
  suggest: (text: string) => string | undefined = () => undefined,
): Format {
  return {
    expected,
    check(value, _option, context) {
      if (typeof value !== 'string' || value.trim() === '') throw new BadValue(expected);
      const result = read(value, context);
      if (result === undefined) throw new BadValue(expected, suggest(value));
      return result;
    },
  };
}

function numberFormat(expected: string, pattern: RegExp): Format {
  return {
    expected,
    coerce(text) {
      const digits = pattern.exec(text)?.[1];
      return digits === undefined ? text : Number(digits);
    },
    check(value, option) {
      const [min, max] = [Number(option.min ?? 0), Number(option.max ?? 100_000)];
      if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
      throw new BadValue(`${expected} from ${min} to ${max}`);
    },
  };
}

type UnitParser = (text: string) => number | undefined;

/** Nobody counts this many hours or days. */
const SURELY_SECONDS = 1000;

/** A number alone gets the unit in which the option is usually given, or else another one that is in its range. */
function durationCandidatesOf(text: string, option: Option): readonly string[] | string | undefined {
  const number = text.trim();
  if (!/^\d+$/.test(number)) return suggestDuration(text);
  const usualUnit = /[hd]$/.exec(String(option.default ?? option.example ?? '1h'))?.[0];
  const firstUnit = usualUnit === undefined || Number(number) >= SURELY_SECONDS ? 's' : usualUnit;
  return [firstUnit, 's', 'm', 'h', 'd'].map((unit) => number + unit);
}

function isInRange(text: string, { min, max }: Option, parse: UnitParser): boolean {
  if (min === undefined && max === undefined) return true;
  const value = parse(text);
  if (value === undefined) return false;
  return (min === undefined || value >= parse(min)!) && (max === undefined || value <= parse(max)!);
}

/** @param suggest returns corrections, the likeliest first. Only one that the option accepts is shown. */
function unitFormat(
  expected: string,
  parse: UnitParser,
  suggest: (text: string, option: Option) => readonly string[] | string | undefined,
): Format {
  return {
    expected,
    coerce: (text) => parse(text) ?? text,
    check(value, option) {
      const { min, max } = option;
      if (typeof value !== 'number') {
        const candidates = typeof value === 'string' ? [suggest(value, option) ?? []].flat() : [];
        const allowed = candidates.filter((text) => isInRange(text, option, parse));
        const isOutOfRange = candidates.length > 0 && allowed.length === 0;
        const limits = [min && `at least ${min}`, max && `at most ${max}`].filter(Boolean);
        throw new BadValue([expected, ...(isOutOfRange ? limits : [])].join(', '), didYouMean(allowed[0]));
      }
      if (min !== undefined && value < parse(min)!) throw new BadValue(`${expected}, at least ${min}`);
      if (max !== undefined && value > parse(max)!) throw new BadValue(`${expected}, at most ${max}`);
      return value;
    },
  };
}

function printSize(value: unknown): string | number {
  return value === 0 ? 0 : formatBytesExact(value as number);
}

function listFormat(expected: string, check: (item: string) => string, atLeast: number): Format {
  return {
    expected,
    coerce: splitList,
    check: (value) => [...new Set(checkItems(split(value), expected, check, atLeast))],
  };
}

/** Splits `a,b` from a flag, an environment variable or a string in the file. Templates add line breaks. */
function splitList(text: string): string[] {
  return text.split(/[,\r\n]+/);
}

/** Also splits the individual items of a list. Use it only for items that cannot contain whitespace. */
function split(value: unknown): unknown {
  return Array.isArray(value) ? value.flatMap((item: unknown) => (typeof item === 'string' ? item.split(/[\s,]+/) : [item])) : value;
}

/** Skips empty items, which templates leave at the end of a list. */
function checkItems(value: unknown, expected: string, check: (item: string) => string, atLeast: number): string[] {
  const items = Array.isArray(value) ? value.filter((item: unknown) => typeof item !== 'string' || item.trim() !== '') : [];
  if (!Array.isArray(value) || items.length < atLeast) throw new BadValue(expected);
  return items.map((item: unknown) => {
    if (typeof item !== 'string') throw new BadValue(expected);
    return check(item.trim());
  });
}

/** @returns the address in its canonical form, without a scheme if `text` has none */
function checkEndpoint(text: string): string {
  const endpoint = tryParseEndpoint(text, false);
  if ('problem' in endpoint) throw new BadValue(ENDPOINTS, didYouMean(endpoint.suggestion) ?? `the address ${endpoint.problem}`);
  const spelled = hasScheme(text) ? endpoint.url : endpoint.url.replace(/^http:\/\//, '');
  if (!hasPort(text)) throw new BadValue(ENDPOINTS, didYouMean(spelled));
  return spelled;
}

function checkName(text: string): string {
  if (!NAME.test(text)) throw new BadValue(NAME_EXPECTED);
  return text;
}

function checkHost(text: string): string {
  if (!/^(\[[0-9a-fA-F:.]+\]|[A-Za-z0-9._-]+)(:\d{1,5})?$/.test(text)) throw new BadValue('host names without scheme or path');
  return text.toLowerCase();
}

function checkLabels(value: unknown): string[] {
  const names = new Set<string>();
  const checkLabel = (text: string): string => {
    // Alertmanager drops a label without a value.
    const name = /^([A-Za-z_]\w*)=\S/.exec(text)?.[1];
    if (name === undefined) throw new BadValue(LABELS);
    if (OWN_LABELS.includes(name)) throw new BadValue(`labels other than ${OWN_LABELS.join(', ')}, which etcd-warden sets`);
    if (names.has(name)) throw new BadValue('each label only once');
    names.add(name);
    return text;
  };
  return checkItems(value, LABELS, checkLabel, 0);
}

function checkRecipient(text: string): string {
  if (/^AGE-SECRET-KEY-/i.test(text))
    throw new BadValue(
      'age public keys (age1…), not a private key',
      'store the private key in encryption.identityFile, and get its public key with `age-keygen -y`',
    );
  if (text.startsWith('ssh-')) throw new BadValue('age public keys (age1…), not SSH keys', 'create a key with `age-keygen`');
  if (!isRecipient(text)) throw new BadValue('complete age public keys (age1…) without typos');
  return text;
}

/** @returns the key as `ssh-ed25519 AAAA…`, or a file path */
function checkPublicKey(text: string, context: FormatContext): string {
  const name = /^credential:([A-Za-z0-9._-]+)$/.exec(text)?.[1];
  if (name !== undefined && !/^\.+$/.test(name)) return context.credentialPath(name);
  if (!isKeyText(text)) {
    // A common mistake is to copy only the base64 part of the line.
    if (/^AAAA[A-Za-z0-9+/=]{40,}$/.test(text)) throw new BadValue(PUBLIC_KEYS, 'copy the whole line, which starts with ssh-ed25519');
    return checkPath(text, PUBLIC_KEYS, context);
  }
  try {
    const [key = '', ...others] = parsePublicKeys(text);
    if (others.length > 0) throw new BadValue(`${PUBLIC_KEYS}, each as a separate list item`);
    return key;
  } catch (error) {
    throw error instanceof UnusableKey ? new BadValue(error.message) : error;
  }
}

/** A value without a slash is more likely a misspelled preset than a path. */
function checkFiles(text: string, context: FormatContext): string {
  const preset = text.toLowerCase();
  if (Object.hasOwn(FILE_SETS, preset)) return preset;
  if (!text.includes('/')) throw new BadValue(PATHS, didYouMean(closest(preset, Object.keys(FILE_SETS))) ?? `for a path, write ./${text}`);
  return checkPath(text, PATHS, context);
}

function checkPath(text: string, expected: string, { directory }: FormatContext): string {
  if (/\p{Cc}/u.test(text)) throw new BadValue(`${expected} without control characters`);
  if (text.startsWith('~')) throw new BadValue(`${expected} without ~, which only a shell expands`);
  if (/^[a-z0-9]+:\/\//i.test(text)) throw new BadValue(`${expected}, not a URL`);
  return resolve(directory, text);
}
