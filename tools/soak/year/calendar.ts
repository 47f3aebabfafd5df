/** Chooses the hours of the year in which the product runs. Pure. */
import type { Random } from '../../../test/support/random.ts';
import { DAY_MS, DAYS, HOUR_MS, START_MS } from './clock.ts';
import { grow, type OrdinaryEvent, powerCycle, readStatus, reboot, renewCertificates, upgradeEtcd } from './events.ts';

/** The time zone of the hosts, and the times at which its clocks change. */
export const TIME_ZONE = 'Europe/Berlin';
const CLOCK_CHANGES_MS = [Date.UTC(2041, 2, 31, 1), Date.UTC(2041, 9, 27, 1)];
const WEEK_MS = 7 * DAY_MS;

export interface Pace {
  /** The distance between two uneventful hours. */
  readonly strideDays: number;
  /** How many hours in a row follow an event. */
  readonly hoursAfterEvent: number;
  readonly reboots: number;
}

export const FULL_PACE: Pace = { strideDays: 18, hoursAfterEvent: 1, reboots: 2 };
export const SHORT_PACE: Pace = { strideDays: 55, hoursAfterEvent: 0, reboots: 1 };

export interface CalendarHour {
  readonly hourMs: number;
  /** These happen after the work of the hour. */
  readonly events: readonly OrdinaryEvent[];
}

export function calendarOf({ strideDays, hoursAfterEvent, reboots }: Pace, random: Random): CalendarHour[] {
  const hours = new Map<number, OrdinaryEvent[]>();
  const add = (hourMs: number, ...events: OrdinaryEvent[]): unknown => hours.set(hourMs, [...(hours.get(hourMs) ?? []), ...events]);
  const addWithAftermath = (hourMs: number, ...events: OrdinaryEvent[]): void => {
    add(hourMs, ...events);
    for (let hour = 1; hour <= hoursAfterEvent; hour++) add(hourMs + hour * HOUR_MS);
  };

  for (let day = 0; day < DAYS; day += strideDays) add(START_MS + day * DAY_MS + random.below(24) * HOUR_MS);
  const regular = [...hours.keys()];
  const between = (firstDay: number, lastDay: number): number => {
    const candidates = regular.filter((hourMs) => hourMs >= START_MS + firstDay * DAY_MS && hourMs < START_MS + lastDay * DAY_MS);
    return candidates[random.below(candidates.length)]!;
  };

  for (let count = 0; count < reboots; count++) addWithAftermath(between(0, 100), grow, reboot);
  addWithAftermath(between(100, 190), upgradeEtcd);
  addWithAftermath(between(255, 330), grow, renewCertificates);
  for (const changeMs of CLOCK_CHANGES_MS) addWithAftermath(changeMs - HOUR_MS);
  add(START_MS + DAYS * DAY_MS, readStatus);

  const switchedOffMs = between(190, 245);
  add(switchedOffMs, powerCycle);
  addWithAftermath(switchedOffMs + WEEK_MS);
  const isSwitchedOn = (hourMs: number): boolean => hourMs <= switchedOffMs || hourMs >= switchedOffMs + WEEK_MS;

  return [...hours]
    .map(([hourMs, events]) => ({ hourMs, events }))
    .filter(({ hourMs }) => isSwitchedOn(hourMs))
    .sort((a, b) => a.hourMs - b.hourMs);
}
