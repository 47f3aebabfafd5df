import { expect, test } from 'vitest';
import { realFiles } from './file-access.ts';
import { loadConfig } from './load.ts';

test.each([
  ['the daemon, which backs up every hour,', 135, true],
  ['a command, which cron may run once a day,', 25 * 60, false],
])('without a configuration file, %s accepts a backup for %i minutes', (_, minutes, followsSchedule) => {
  const files = { ...realFiles, stat: () => undefined };
  const { config } = loadConfig({ flags: { to: ['/srv/backups'] }, env: {}, files, followsSchedule });
  expect(config.clusters['default']?.backup.maxAgeMs).toBe(minutes * 60_000);
});
