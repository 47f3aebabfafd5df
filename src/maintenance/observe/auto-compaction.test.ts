import { expect, test } from 'vitest';
import { givenSettings, withConfigFile } from '../../platform/settings.ts';
import { autoCompactionOf } from './auto-compaction.ts';

test.each([
  ['--auto-compaction-retention 8', [], { ms: 8 * 3_600_000 }],
  ['-auto-compaction-retention=1h30m', [], { ms: 5_400_000 }],
  ['', ['ETCD_AUTO_COMPACTION_MODE=revision', 'ETCD_AUTO_COMPACTION_RETENTION=1000'], { revisions: 1000 }],
  ['--auto-compaction-mode=revision --auto-compaction-retention=5m', [], 'off'],
  ['--auto-compaction-retention=0', [], 'off'],
  ['--auto-compaction-mode= --auto-compaction-retention=8', [], 'off'],
  ['', ['ETCD_AUTO_COMPACTION_MODE=', 'ETCD_AUTO_COMPACTION_RETENTION=8'], { ms: 8 * 3_600_000 }],
  ['--name m1', [], 'off'],
])('etcd with %j and %j keeps %j', (flags, environment, expected) => {
  expect(autoCompactionOf({ settings: givenSettings(flags.split(' '), environment), complete: true }, '3.5.21')).toEqual(expected);
});

test.each(['--name m1', '--config-file etcd.yaml --auto-compaction-retention 1'])(
  'the flags %j alone do not show the retention',
  (flags) => {
    expect(autoCompactionOf({ settings: givenSettings(flags.split(' '), []), complete: false }, '3.5.21')).toBeUndefined();
  },
);

test.each([
  ['3.4.23', '', 'off'],
  ['3.5.21', '', 'off'],
  ['3.5.21', 'auto-compaction-mode: periodic', { ms: 3_600_000 }],
  ['3.6.0', '', { ms: 3_600_000 }],
  ['3.10.0', '', { ms: 3_600_000 }],
])('etcd %s with a retention of 1 and %j in its file keeps %j, whatever its flags say', async (version, mode, expected) => {
  const flags = givenSettings(['--config-file=etcd.yaml', '--auto-compaction-mode=revision'], []);
  const used = await withConfigFile(flags, async () => `auto-compaction-retention: "1"\n${mode}`);
  expect(autoCompactionOf(used, version)).toEqual(expected);
});
