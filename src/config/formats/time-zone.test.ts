import { describe, expect, test } from 'vitest';
import { isTimeZone } from './cron.ts';
import { suggestZone, ambiguousZone } from './time-zone.ts';

describe('an invalid time zone', () => {
  test.each([
    ['Asia/Beijing', undefined],
    ['China/Shanghai', 'Asia/Shanghai'],
    ['UTC+8', 'Asia/Shanghai'],
    ['GMT-08:00', 'America/Los_Angeles'],
    ['+0530', 'Asia/Kolkata'],
    ['CST-8', 'Asia/Shanghai'],
    ['CEST', 'Europe/Berlin'],
    ['Europe/Berln', 'Europe/Berlin'],
    ['Europ/Berlin', 'Europe/Berlin'],
    ['Berlin', 'Europe/Berlin'],
    ['Mars/Olympus', undefined],
    ['Asia/Xyzzy', undefined],
  ])('%s causes the suggestion %s', (name, zone) => {
    expect(isTimeZone(name, new Date(0))).toBe(false);
    expect(suggestZone(name)).toBe(zone);
    if (zone !== undefined) expect(isTimeZone(zone, new Date(0))).toBe(true);
  });
});

describe('an ambiguous time zone', () => {
  test.each([
    ['CST', 'CST means America/Chicago; write the full name of your zone: Asia/Shanghai, Asia/Taipei or America/Chicago'],
    ['bst', 'bst means Asia/Dhaka; write the full name of your zone: Europe/London or Asia/Dhaka'],
    [
      'Etc/GMT+8',
      'Etc/GMT+8 is UTC-8, because the sign in such names is reversed; write the full name of your zone, such as Asia/Shanghai (UTC+8) or America/Los_Angeles (UTC-8)',
    ],
    ['Etc/GMT-14', 'Etc/GMT-14 is UTC+14, because the sign in such names is reversed'],
  ])('%s causes a warning with the likely zones', (name, warning) => {
    expect(isTimeZone(name, new Date(0))).toBe(true);
    expect(ambiguousZone(name)).toBe(warning);
  });

  test.each(['UTC', 'Asia/Shanghai', 'Etc/GMT', 'Etc/GMT+0', 'GMT', 'CET', 'PRC', 'America/Chicago', 'JST'])(
    '%s causes no warning',
    (name) => {
      expect(ambiguousZone(name)).toBeUndefined();
    },
  );
});
