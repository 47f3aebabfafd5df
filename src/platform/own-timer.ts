/** Finds the schedule of the systemd timer that runs this process, so that the report can count its slots. */
import { join } from 'node:path';
import { exists, readText } from './instances/files.ts';
import { directivesOf, ENABLED_TIMERS, readUnitFiles } from './instances/unit-files.ts';

interface TimerSchedule {
  readonly cron: string;
  readonly timeZone: string;
}

/** Other services, such as anacron, do not start their jobs at each time of their timer. */
const OWN_SERVICE = /\/(etcd-warden-[\w-]+)\.service$/m;
const TRIGGER = /^On(?:Calendar|\w+Sec)$/;

/** @returns undefined outside such a service, if its timer is not enabled, or if no cron expression has its times */
export async function readTimerSchedule(root = '/'): Promise<TimerSchedule | undefined> {
  const [, name] = OWN_SERVICE.exec((await readText(join(root, 'proc/self/cgroup'))) ?? '') ?? [];
  const timer = `${name}.timer`;
  if (name === undefined || !(await exists(join(root, ENABLED_TIMERS, timer)))) return undefined;
  const unit = await readUnitFiles(timer, root);
  if (unit === undefined || unit.service.unreadable !== undefined) return undefined;

  // An empty value discards the earlier triggers of all kinds.
  const triggers = unit.files
    .flatMap(({ text }) => directivesOf(text))
    .filter((each) => each.section === 'Timer' && TRIGGER.test(each.name));
  const effective = triggers.slice(triggers.findLastIndex(({ value }) => value === '') + 1);
  const [calendar, ...others] = effective.filter((each) => each.name === 'OnCalendar');
  if (calendar === undefined || others.length > 0) return undefined;
  // Node has no name for a zone that it does not know.
  const local: { timeZone?: string } = new Intl.DateTimeFormat().resolvedOptions();
  return scheduleOfCalendar(calendar.value, local.timeZone ?? 'Etc/Unknown');
}

const SHORTHANDS = new Map([
  ['minutely', '* * * * *'],
  ['hourly', '0 * * * *'],
  ['daily', '0 0 * * *'],
  ['weekly', '0 0 * * 1'],
  ['monthly', '0 0 1 * *'],
]);

/** A shorthand or the times of every day, and an optional time zone: systemd.time(7). */
const CALENDAR = /^(?:(?<shorthand>[a-z]+)|(?:\*-\*-\* +)?(?<hours>[\d*,./]+):(?<minutes>[\d*,./]+)(?::00?)?)(?: +(?<zone>[A-Z]\S+))?$/;

export function scheduleOfCalendar(calendar: string, localZone: string): TimerSchedule | undefined {
  const { shorthand, hours, minutes, zone = localZone } = CALENDAR.exec(calendar)?.groups ?? {};
  const daily = hours === undefined || minutes === undefined ? undefined : `${cronFieldOf(minutes, 59)} ${cronFieldOf(hours, 23)} * * *`;
  const cron = shorthand === undefined ? daily : SHORTHANDS.get(shorthand);
  return cron === undefined ? undefined : { cron, timeZone: zone };
}

/** `5/15` starts at 5, and `8..18` is a range. */
function cronFieldOf(field: string, last: number): string {
  const parts = field.split(',').map((part) => part.replace(/^(\d+)\//, `$1..${last}/`));
  return parts
    .join(',')
    .replaceAll('..', '-')
    .replaceAll(/\b0(?=\d)/g, '');
}
