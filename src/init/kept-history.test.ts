import { expect, test } from 'vitest';
import { seedBackup } from '../../test/support/backups/backups.ts';
import { clusterConfig } from '../../test/support/daemon-fakes.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { rulesDigestOf } from '../backup/cleanup/rules-digest.ts';
import { readCatalog } from '../catalog/load.ts';
import { NO_RULES, RECOMMENDED } from '../retention/recommended.ts';
import type { ClusterPolicy, KeepRules } from '../retention/types.ts';
import { DAY_MS } from '../util/units.ts';
import { rulesThatKeepHistory } from './kept-history.ts';
import { CHOICES } from './retention-choices.ts';

const NOW_MS = Date.parse('2027-01-20T12:00:00Z');
const SMALL = CHOICES[3]!;
const cluster = clusterConfig();
const policyOf = (rules: Partial<KeepRules>): ClusterPolicy => ({ ...cluster.retention, ...NO_RULES, ...rules });
const every = (days: number, count: number): number[] => Array.from({ length: count }, (_, index) => (count - index) * days);

/** The disk has backups of these ages in days, and the bucket is empty. @returns the rules of the disk */
async function choose(ages: readonly number[], wanted: KeepRules, takenWith = policyOf({}), manual = 0): Promise<KeepRules | undefined> {
  const disk = memoryStore('disk');
  for (const [index, age] of ages.entries()) {
    const [time, revision] = [new Date(NOW_MS - age * DAY_MS).toISOString(), String(100 + index)];
    const policy = index < ages.length - manual ? takenWith : policyOf({});
    seedBackup([disk], { time, revision, marks: [{ time, revision }], stores: ['disk'], retention: rulesDigestOf(policy, undefined) });
  }
  const catalog = await readCatalog([disk], 'prod', { signal: new AbortController().signal });
  const chosen = rulesThatKeepHistory(new Map(Object.entries({ disk: wanted, bucket: RECOMMENDED })), [catalog], cluster, NOW_MS);
  expect(chosen.get('bucket')).toBe(RECOMMENDED);
  return chosen.get('disk');
}

test.each([[[]], [every(0.1, 10)], [every(31, 6)]])('backups of the ages %j, which the rules keep, change nothing', async (ages) => {
  expect(await choose(ages, RECOMMENDED)).toBe(RECOMMENDED);
});

test.each([
  ['monthly', every(31, 30), /remove 19 of the 30 backups in store disk/, { keepMonthly: 32 }],
  ['daily', every(1, 20), /of the 20 backups/, { keepDaily: 20 }],
  ['frequent', every(0.25, 20), /of the 20 backups/, { keepWithinMs: 6 * DAY_MS }],
  ['yearly', every(360, 3), /remove 2 of the 3 backups/, { keepMonthly: 37 }],
])('%s backups that the rules would remove are a refusal, whose flags keep them', async (_, ages, message, widened) => {
  const wider = { ...RECOMMENDED, ...widened };
  const flags = `--keep-within ${wider.keepWithinMs / DAY_MS}d --keep-daily ${wider.keepDaily} --keep-weekly 5 --keep-monthly ${wider.keepMonthly}`;
  await expect(choose(ages, RECOMMENDED)).rejects.toMatchObject({
    code: 'refused',
    message: expect.stringMatching(message),
    hint: expect.stringContaining(`To keep all of them, add \`${flags}\``),
  });
  expect(await choose(ages, wider)).toBe(wider);
});

test.each([RECOMMENDED, { keepDaily: 7 }])('backups that %j took may expire as before', async (rules) => {
  expect(await choose(every(1, 7), RECOMMENDED, policyOf(rules))).toBe(RECOMMENDED);
});

test('a few later backups without rules do not hide the rules of the schedule, but many do', async () => {
  expect(await choose(every(1, 9), RECOMMENDED, policyOf(RECOMMENDED), 2)).toBe(RECOMMENDED);
  await expect(choose(every(1, 20), RECOMMENDED, policyOf(RECOMMENDED), 15)).rejects.toMatchObject({ code: 'refused' });
});

test('a disk that its own backups have filled keeps the rules of the earlier init', async () => {
  expect(await choose(every(31, 12), SMALL, policyOf(RECOMMENDED))).toBe(RECOMMENDED);
  const perStore = { ...policyOf(RECOMMENDED), stores: { disk: policyOf(CHOICES[1]!), bucket: policyOf(RECOMMENDED) } };
  expect(await choose(every(7, 4), SMALL, perStore)).toBe(CHOICES[1]);
});
