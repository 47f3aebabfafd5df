import fc from 'fast-check';
import { expect, test } from 'vitest';
import { clusterConfig } from '../../test/support/daemon-fakes.ts';
import { withStoreRetention } from '../config/load/build-retention.ts';
import { loadConfig } from '../config/load/load.ts';
import { policyOn } from '../retention/apply.ts';
import { keptCountOf } from '../retention/forecast.ts';
import { NO_RULES, optionsOf, RECOMMENDED } from '../retention/recommended.ts';
import type { KeepRules } from '../retention/types.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { sparseRetentionNotesOf } from './sparse-retention.ts';

function notesFor(options: object): string[] {
  const given = Object.fromEntries(Object.entries(options).map(([name, value]) => [name, String(value)]));
  const { config } = loadConfig({ flags: { endpoints: ['etcd.invalid:2379'], to: '/srv/backups', ...given }, env: {} });
  return sparseRetentionNotesOf(config, new Date('2026-11-22T12:00:00Z'));
}

test.each([
  [{ keepDaily: 7 }, '(keepDaily 7) keeps only 1 of the 24 backups of a day'],
  [{ keepLast: 3 }, '3 of the 24 backups of a day'],
  [{ keepHourly: 48, schedule: '*/5 * * * *' }, '24 of the 288 backups of a day'],
  [{ keepMonthly: 12, schedule: '0 2 * * *' }, '1 of the 7 backups of a week'],
])('%j discards most backups, and a sentence says what it keeps', (options, sentence) => {
  expect(notesFor(options)).toEqual([expect.stringContaining(sentence)]);
});

test.each([
  {},
  { keepHourly: 24 },
  { keepWithin: '3d', schedule: '0 */12 * * *' },
  { keepDaily: 7, schedule: '0 2 * * *' },
  { keepLast: 1, schedule: 'off' },
  ...['* * * * *', '0 * * * *', '0 */12 * * *', '0 2 * * *', '0 2 * * 0'].map((schedule) => ({ ...optionsOf(RECOMMENDED), schedule })),
])('%j needs no remark', (options) => {
  expect(notesFor(options)).toEqual([]);
});

const INTERVAL_HOURS = { '0 * * * *': 1, '0 */6 * * *': 6, '0 */12 * * *': 12, '0 2 * * *': 24, '0 2 * * 0': 168 };

function review([cron, hours]: [string, number], ofCluster: KeepRules, ofStore: KeepRules | undefined) {
  const stores = { disk: { type: 'local', name: 'disk', path: '/srv/backups', ...(ofStore && { retention: ofStore }) } } as const;
  const retention = withStoreRetention({ ...clusterConfig().retention, ...ofCluster }, ['disk'], stores);
  const cluster = clusterConfig({ retention, backup: { stores: ['disk'], schedule: { cron, timeZone: 'UTC', jitterMs: 0 } } });
  const [note = ''] = sparseRetentionNotesOf({ clusters: { prod: cluster }, stores }, new Date('2026-11-22T12:00:00Z'));
  return { note, kept: keptCountOf(policyOn(retention, 'disk'), hours * HOUR_MS) };
}

test('the advice ends its own note, and never keeps less', () => {
  const count = fc.constantFrom(0, 0, 1, 3, 7);
  const keepWithinMs = fc.constantFrom(0, 3, 36, 72).map((hours) => hours * HOUR_MS);
  const rules = fc.record({ keepLast: count, keepDaily: count, keepWithinMs }).map((each) => ({ ...NO_RULES, keepMonthly: 1, ...each }));
  const schedules = fc.constantFrom(...Object.entries(INTERVAL_HOURS));
  fc.assert(
    fc.property(schedules, rules, fc.option(rules, { nil: undefined, freq: 2 }), (schedule, ofCluster, ofStore) => {
      const before = review(schedule, ofCluster, ofStore);
      const [, days, inStore] = /keepWithin: (\d+)d( in the retention of store disk)?/.exec(before.note) ?? [];
      expect(days === undefined).toBe(before.note === '');
      if (days === undefined) return;
      const advised = { keepWithinMs: Number(days) * DAY_MS };
      const after =
        inStore === undefined
          ? review(schedule, { ...ofCluster, ...advised }, ofStore)
          : review(schedule, ofCluster, { ...ofStore!, ...advised });
      expect(after.note).toBe('');
      expect(after.kept).toBeGreaterThanOrEqual(before.kept);
    }),
    { numRuns: 40, examples: [[['0 */12 * * *', 12], { ...NO_RULES, keepWithinMs: 3 * DAY_MS }, undefined]] },
  );
});
