import { expect, test } from 'vitest';
import type { DaemonSettings, Holder, LeasedKey } from './leased-key.ts';
import { RetentionDispute, retentionDifferenceOf, ROLLOUT_MS } from './retention-dispute.ts';

const settingsOf = (retention: DaemonSettings['retention']): DaemonSettings => {
  return { cron: '0 * * * *', timeZone: 'UTC', file: undefined, digest: undefined, retention };
};
const activeWith = (rules: string): Holder => ({ holder: 'n1 pid 7', purpose: '', since: '', settings: settingsOf({ s3: rules }) });

test.each([
  ['the same rules', { s3: 'keepDaily 2' }, undefined],
  ['a further store with its own rules', { s3: 'keepDaily 2', disk: 'keepLast 1' }, undefined],
  ['the same rules under another name', { bucket: 'keepDaily 2' }, undefined],
  ['a daemon that does not prune, or does not publish its rules', undefined, undefined],
  ['other rules', { s3: 'keepDaily 30' }, 'store s3 by "keepDaily 2", not by "keepDaily 30"'],
  ['other rules under another name', { bucket: 'keepDaily 30' }, 'by "keepDaily 2", not by "keepDaily 30"'],
])('compares the retention of the active daemon with %s', (_name, retention, expected) => {
  expect(retentionDifferenceOf({ retention: { s3: 'keepDaily 2' } }, { retention })).toBe(expected);
});

test('other rules are reported only after the time of a rollout, which each agreement starts anew', () => {
  const dispute = new RetentionDispute({} as LeasedKey);
  const own = settingsOf({ s3: 'keepDaily 30' });
  const observe = (rules: string, nowMs: number): string | undefined => dispute.observe(activeWith(rules), own, nowMs);
  expect([observe('keepDaily 2', 0), observe('keepDaily 2', ROLLOUT_MS - 1)]).toEqual([undefined, undefined]);
  expect(observe('keepDaily 2', ROLLOUT_MS)).toBe(
    'the active daemon, n1 pid 7, prunes store s3 by "keepDaily 2", not by "keepDaily 30" as this standby would',
  );
  expect([observe('keepDaily 30', ROLLOUT_MS + 1), observe('keepDaily 2', ROLLOUT_MS + 2)]).toEqual([undefined, undefined]);
});
