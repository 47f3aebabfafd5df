import { MINUTE_MS } from '../util/units.ts';
import { periodOf } from './find.ts';
import type { Backup } from './types.ts';

/**
 * A time without seconds selects the last backup of that minute, which may already contain an accident of that minute.
 * @returns undefined unless the time with `:00` would select another backup
 */
export function laterInMinuteNote(reference: string, { id, timeMs }: Pick<Backup, 'id' | 'timeMs'>): string | undefined {
  const period = periodOf(reference);
  if (period === undefined || period.untilMs - period.fromMs !== MINUTE_MS) return undefined;
  const seconds = Math.floor((timeMs - period.fromMs) / 1000);
  if (seconds < 1) return undefined;
  const start = new Date(period.fromMs).toISOString().replace('.000', '');
  return `${id} was started ${seconds} s after ${start}, because a time without seconds includes the whole minute. For the backup before that, give ${start}`;
}
