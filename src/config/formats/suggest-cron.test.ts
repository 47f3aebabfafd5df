import { expect, test } from 'vitest';
import { checkCron } from './cron.ts';
import { suggestCron } from './suggest-cron.ts';

const NOW = new Date('2026-06-01T10:07:00Z');

test.each([
  ['@daily', 'did you mean "0 0 * * *"?'],
  ['@every 6h', 'did you mean "0 */6 * * *"?'],
  ['@every 15m0s', 'did you mean "*/15 * * * *"?'],
  ['@every 7h', undefined],
  ['0 12 ? * *', 'did you mean "0 12 * * *"?'],
  ['5/15 * * * *', 'did you mean "5-59/15 * * * *"?'],
  ['0 22-4 * * *', 'did you mean "0 22-23,0-4 * * *"?'],
  ['CRON_TZ=Asia/Shanghai 0 2 * * *', 'write "0 2 * * *", and set the time zone separately: backup.timeZone: Asia/Shanghai'],
  ['0 0 L * *', undefined],
  ['0 0 1 * 1', undefined],
  ['nonsense', undefined],
])('%s is refused: %s', (expression, suggestion) => {
  expect(checkCron(expression, 'UTC', NOW)).toBeDefined();
  expect(suggestCron(expression, NOW)).toBe(suggestion);
});
