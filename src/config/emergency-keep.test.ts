import { expect, test } from 'vitest';
import { runInProcess } from '../../test/support/run-in-process.ts';

test.each([
  [['--emergency-keep', '24h'], [expect.stringMatching(/at most 10000 revisions.*--emergency-keep-revisions/)]],
  [['--emergency-keep-revisions', '500000'], [expect.stringMatching(/at most 10m of history.*--emergency-keep\)/)]],
  [['--emergency-keep', '24h', '--emergency-keep-revisions', '500000'], []],
  [[], []],
])('config check names the emergency limit that still has its default, if only one is set: %j', async (flags, notes) => {
  const result = await runInProcess(['config', 'check', '--json', '--endpoints', '127.0.0.1:1', '--to', '/backups', ...flags]);
  expect(result.code).toBe(0);
  expect(result.json()).toMatchObject({ notes });
});
