/** Finds a time that the shell has split at its spaces. Its second part would become a key, a prefix or a file name. */
import { usageError } from '../errors.ts';
import { quote } from '../util/quote.ts';

const DATE = /^\d{4}-\d\d-\d\d$/;
const DATE_AND_CLOCK = /^\d{4}-\d\d-\d\d[T ]\d\d:[\d:.,]+$/i;
const CLOCK = /^T?(\d{1,2}:\d\d(?::\d\d(?:[.,]\d+)?)?(?: ?(?:Z|UTC|GMT|[AP]M|[+-]\d\d(?::?\d\d)?))?)$/i;
const ZONE = /^(?:UTC|GMT|[+-]\d\d:?\d\d)$/;

/**
 * @returns warnings about time zones that stand alone
 * @throws WardenError `usage` for a clock time directly after a date
 */
export function checkUnquotedTimes(args: readonly string[]): string[] {
  return args.flatMap((arg, index) => {
    const value = arg.replace(/^--[\w-]+=/, '');
    const [next = '', afterNext = ''] = args.slice(index + 1, index + 3);
    const clock = CLOCK.exec(next)?.[1]?.replace(/^\d:/, '0$&');
    if (DATE.test(value) && clock !== undefined) {
      const time = [value, clock, ...(ZONE.test(afterNext) ? [afterNext] : [])].join(' ');
      throw usageError(
        `${value} ${next} is a time in two arguments`,
        `quote it: ${quote(time)}. If ${next} is a key or a name, put -- before it`,
      );
    }
    const hasLostZone = DATE_AND_CLOCK.test(value) && ZONE.test(next);
    return hasLostZone ? [`${next} is an argument of its own, not the time zone of ${value}: write ${quote(`${value} ${next}`)}`] : [];
  });
}
