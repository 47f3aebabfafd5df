import { expect, test } from 'vitest';
import { givenSettings } from '../../platform/settings.ts';
import { autoCompactionOf } from './auto-compaction.ts';

test.each([
  ['--auto-compaction-retention 8', [], { ms: 8 * 3_600_000 }],
  ['-auto-compaction-retention=1h30m', [], { ms: 5_400_000 }],
  ['', ['ETCD_AUTO_COMPACTION_MODE=revision', 'ETCD_AUTO_COMPACTION_RETENTION=1000'], { revisions: 1000 }],
  ['--auto-compaction-mode=revision --auto-compaction-retention=5m', [], 'off'],
  ['--auto-compaction-retention=0', [], 'off'],
  ['--name m1', [], 'off'],
])('etcd with %j and %j keeps %j', (flags, environment, expected) => {
  expect(autoCompactionOf({ settings: givenSettings(flags.split(' '), environment), complete: true })).toEqual(expected);
});

test.each(['--name m1', '--config-file etcd.yaml --auto-compaction-retention 1'])(
  'the flags %j alone do not show the retention',
  (flags) => {
    expect(autoCompactionOf({ settings: givenSettings(flags.split(' '), []), complete: false })).toBeUndefined();
  },
);
