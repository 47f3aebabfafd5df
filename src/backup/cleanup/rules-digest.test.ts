import { expect, test } from 'vitest';
import { backupAt, catalogOf } from '../../../test/support/backups/generations.ts';
import { clusterConfig } from '../../../test/support/daemon-fakes.ts';
import type { ClusterPolicy } from '../../retention/types.ts';
import { DAY_MS } from '../../util/units.ts';
import { coversRecordedRules, differingRulesNotesOf, rulesDigestOf } from './rules-digest.ts';

const keepLast = (count: number): ClusterPolicy => ({ ...clusterConfig().retention, keepLast: count });

function warns(recorded: string | undefined, policy: ClusterPolicy, changesKeepMs?: number): boolean {
  const catalog = catalogOf([backupAt(1, { retention: 'older' }), backupAt(2, { retention: recorded, stores: ['a', 'b'] })]);
  return differingRulesNotesOf(catalog, policy, changesKeepMs).length > 0;
}

test('other rules than those of the newest backup cause a warning', () => {
  expect(warns(rulesDigestOf(keepLast(30), undefined), keepLast(1))).toBe(true);
  expect(warns(rulesDigestOf(keepLast(30), 2000), keepLast(30), 1000)).toBe(true);
  expect(warns(rulesDigestOf(keepLast(30), 2000), keepLast(30), 2000)).toBe(false);
});

test('there is no warning if the backup or the prune has no rules', () => {
  expect(warns(undefined, keepLast(1))).toBe(false);
  expect(warns(rulesDigestOf(keepLast(0), undefined), keepLast(1))).toBe(false);
  expect(warns(rulesDigestOf(keepLast(30), undefined), keepLast(0))).toBe(false);
});

test('the order of the stores, which --from changes, causes no warning', () => {
  const [a, b] = [keepLast(1), keepLast(2)];
  expect(warns(rulesDigestOf({ ...a, stores: { a, b } }, undefined), { ...a, stores: { b, a } })).toBe(false);
});

type Rules = Partial<ClusterPolicy> & { readonly changesMs?: number };

test.each<[Rules, Rules, boolean]>([
  [{ keepLast: 3 }, { keepLast: 3 }, true],
  [{ keepLast: 5, keepDaily: 14, keepYearly: 1 }, { keepLast: 3, keepDaily: 7 }, true],
  [{ keepWithinMs: 7 * DAY_MS }, { keepWithinMs: DAY_MS }, true],
  [{ keepLast: 3 }, { keepLast: 3, changesMs: DAY_MS }, true],
  [{}, { keepLast: 3 }, true],
  [{ keepLast: 2 }, { keepLast: 3 }, false],
  [{ keepLast: 9 }, { keepLast: 3, keepDaily: 1 }, false],
  [{ keepLast: 3 }, {}, false],
  [{ keepLast: 3, changesMs: DAY_MS }, { keepLast: 3, changesMs: 2 * DAY_MS }, false],
  [{ keepLast: 3, changesMs: DAY_MS }, { keepLast: 3 }, false],
])('%j keeps all that the recorded %j keeps: %s', (own, recorded, expected) => {
  const retention = rulesDigestOf({ ...keepLast(0), ...recorded }, recorded.changesMs);
  expect(coversRecordedRules(catalogOf([backupAt(1, { retention })]), { ...keepLast(0), ...own }, own.changesMs)).toBe(expected);
});
