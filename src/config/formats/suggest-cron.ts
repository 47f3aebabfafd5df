/** Translates schedules from k3s, Kubernetes and other tools into valid cron expressions. */
import { checkCron } from './cron.ts';
import { didYouMean } from '../../util/suggestions.ts';
import { MINUTE_MS, parseDuration } from '../../util/units.ts';

const NICKNAMES: Readonly<Record<string, string>> = {
  '@yearly': '0 0 1 1 *',
  '@annually': '0 0 1 1 *',
  '@monthly': '0 0 1 * *',
  '@weekly': '0 0 * * 0',
  '@daily': '0 0 * * *',
  '@midnight': '0 0 * * *',
  '@hourly': '0 * * * *',
};

/** Lowest and highest number of each of the five fields. */
const BOUNDS = [
  [0, 59],
  [0, 23],
  [1, 31],
  [1, 12],
  [0, 6],
] as const;

/** Translates `@daily` and `@every 6h`. Returns undefined for an unknown nickname, or an interval that cron cannot express. */
export function fromNickname(text: string): string | undefined {
  const [word = '', time = ''] = text.trim().split(/\s+/);
  return word === '@every' ? fromInterval(time) : NICKNAMES[word.toLowerCase()];
}

export function suggestCron(text: string, now: Date): string | undefined {
  const zoned = /^(?:CRON_)?TZ=(\S+)\s+(.+)$/.exec(text.trim());
  if (zoned !== null) return `write ${JSON.stringify(zoned[2])}, and set the time zone separately: backup.timeZone: ${zoned[1]}`;
  const suggestion = fromNickname(text) ?? respelled(text);
  return suggestion === undefined || checkCron(suggestion, 'UTC', now) !== undefined ? undefined : didYouMean(JSON.stringify(suggestion));
}

/** cron supports only intervals that divide an hour or a day. */
function fromInterval(time: string): string | undefined {
  const minutes = (parseDuration(time) ?? 0) / MINUTE_MS;
  if (minutes >= 1 && minutes < 60 && 60 % minutes === 0) return `*/${minutes} * * * *`;
  const hours = minutes / 60;
  if (hours === 1) return NICKNAMES['@hourly'];
  if (hours === 24) return NICKNAMES['@daily'];
  return hours > 1 && 24 % hours === 0 ? `0 */${hours} * * *` : undefined;
}

/** Replaces `?` by `*`, `5/15` by `5-59/15`, and `22-4` by `22-23,0-4`. */
function respelled(text: string): string | undefined {
  const fields = text.trim().split(/\s+/);
  if (fields.length !== 5) return undefined;
  return fields
    .map((field, index) => {
      const [low, high] = BOUNDS[index]!;
      return field
        .replace(/^\?$/, '*')
        .split(',')
        .map((item) => item.replace(/^(\d+)\/(\d+)$/, `$1-${high}/$2`))
        .map((item) => {
          const [, from, to] = /^(\d+)-(\d+)$/.exec(item) ?? [];
          return from === undefined || Number(from) <= Number(to) ? item : `${from}-${high},${low}-${to}`;
        })
        .join(',');
    })
    .join(' ');
}
