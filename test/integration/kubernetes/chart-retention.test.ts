// @programs helm helm-3
/** An upgrade of the chart removes no backup that the last release keeps with the same values. */
import { copyFileSync, cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { applyRetention } from '../../../src/retention/apply.ts';
import type { RetentionBackup, RetentionPolicy } from '../../../src/retention/types.ts';
import { DAY_MS, HOUR_MS } from '../../../src/util/units.ts';
import { variants } from '../../../tools/programs.ts';
import { CHART, configFileOf, extractChart, RELEASE_2, render } from '../../support/kubernetes/kube-chart.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { loadText, type Values } from './chart-settings.ts';

type Helm = 'helm' | 'helm-3';

const NO_COUNTS = { keepLast: 0, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0 };
/** The value that the chart prints if it gets no rule. */
const CHOSEN_DEFAULTS = { keepMonthly: 12 };
const countsOf = (value: unknown): Values => Object.fromEntries(Object.keys(NO_COUNTS).map((rule) => [rule, value]));

/** Each set of defaults is combined with all of these clusters. */
const CLUSTERS: Readonly<Record<string, Values>> = {
  plain: {},
  daily: { backup: { schedule: '0 2 * * *' } },
  'no-rule': { retention: { maxRemovals: 9 } },
  fewer: { retention: { keepDaily: 3 } },
  'only-last': { retention: { ...NO_COUNTS, keepLast: 2 } },
  'no-counts': { retention: NO_COUNTS },
  'no-age': { retention: { keepWithin: 0 } },
  'only-age': { retention: { ...NO_COUNTS, keepWithin: '2d' } },
};
const STORES = {
  follows: { type: 's3', bucket: 'follows' },
  own: { type: 's3', bucket: 'own', retention: { keepLast: 3 } },
  zoned: { type: 's3', bucket: 'zoned', retention: { timeZone: 'Asia/Tokyo' } },
};

/** `null` removes a default of the chart. */
const DEFAULTS = variants<Values | null>(
  [CHOSEN_DEFAULTS, NO_COUNTS, countsOf(null)],
  [
    null,
    countsOf('0'),
    { keepDaily: 3 },
    { keepLast: 6, keepHourly: 24 },
    { keepLast: 0, keepHourly: 0 },
    { keepHourly: null, keepMonthly: 24 },
    { keepYearly: 0 },
    { keepWithin: 0 },
    { keepWithin: '2d' },
    { keepWithin: '1h' },
    { keepWithin: '1y', timeZone: 'Europe/Berlin' },
    { ...NO_COUNTS, keepYearly: 1 },
    { ...NO_COUNTS, keepWithin: '2d' },
    { ...NO_COUNTS, keepWithin: '7d' },
    { ...NO_COUNTS, keepWithin: 0 },
  ],
);

const NOW_MS = Date.UTC(2026, 5, 15, 12);
/** Where backups are rare, the counts reach further back than `keepWithin`. */
const HISTORIES = [HOUR_MS / 4, HOUR_MS, DAY_MS, 7 * DAY_MS].map((stepMs) =>
  Array.from({ length: 220 }, (_, age): RetentionBackup => {
    return { id: `${stepMs}-${age}`, timeMs: NOW_MS - age * stepMs, generationId: 'only', verified: true, suspect: false };
  }),
);

let directory: string;
let oldChart: string;
/** With `--reuse-values`, Helm renders the new templates with the values of the installed chart instead of its own. */
let reusingChart: string;

beforeAll(async () => {
  directory = temporaryDirectory('chart-retention');
  oldChart = await extractChart(RELEASE_2, join(directory, 'old'));
  reusingChart = join(directory, 'reusing');
  cpSync(CHART, reusingChart, { recursive: true });
  copyFileSync(join(oldChart, 'values.yaml'), join(reusingChart, 'values.yaml'));
});

afterAll(() => removeDirectory(directory));

/** Returns the policies by `CLUSTER/STORE`. */
async function renderPolicies(chart: string, retention: Values | null, helm: Helm = 'helm'): Promise<Record<string, RetentionPolicy>> {
  const clusters = Object.fromEntries(Object.entries(CLUSTERS).map(([name, options]) => [name, { ...options, endpoints: 'etcd:2379' }]));
  const values = { mode: 'deployment', clusterDefaults: { retention }, config: { clusters, stores: STORES } };
  const { manifests } = await render(values, 'etcd-warden', helm, chart);
  const loaded = Object.values(loadText(configFileOf(manifests)).config.clusters);
  return Object.fromEntries(
    loaded.flatMap((cluster) => Object.entries(cluster.retention.stores!).map(([store, policy]) => [`${cluster.name}/${store}`, policy])),
  );
}

/** Returns what repeated runs leave of all histories. */
function keptBy(policy: RetentionPolicy): Set<string> {
  const input = {
    policy: { ...policy, maxRemovals: Infinity },
    pins: [],
    nowMs: NOW_MS,
    generations: [{ id: 'only', state: 'active', isReleased: false, isOrderKnown: true }] as const,
  };
  const verdicts = HISTORIES.flatMap((backups) => applyRetention({ ...input, backups }));
  return new Set(verdicts.filter(({ action }) => action === 'keep').map(({ id }) => id));
}

const CASES = DEFAULTS.flatMap((retention) => variants<Helm>(['helm'], ['helm-3']).map((helm) => ({ retention, helm })));

test.each(CASES)('with the defaults $retention, $helm loses no backup, also with --reuse-values', async ({ retention, helm }) => {
  const [before = {}, ...upgrades] = await Promise.all(
    [oldChart, CHART, reusingChart].map((chart) => renderPolicies(chart, retention, helm)),
  );
  expect(Object.keys(before)).toHaveLength(Object.keys(CLUSTERS).length * Object.keys(STORES).length);
  for (const [name, policy] of Object.entries(before)) {
    const kept = keptBy(policy);
    for (const after of upgrades) {
      const stillKept = keptBy(after[name]!);
      const lost = [...kept].filter((id) => !stillKept.has(id));
      expect(lost, name).toEqual([]);
    }
  }
});

test.each(['new', 'reused'])('with %s defaults, a rule changes only itself, and without counts nothing is pruned', async (kind) => {
  const defaults = { keepWithinMs: 2 * DAY_MS, keepLast: 6, keepHourly: 24, keepDaily: 7, keepWeekly: 5, keepMonthly: 12 };
  expect(await (kind === 'new' ? renderPolicies(CHART, CHOSEN_DEFAULTS) : renderPolicies(reusingChart, {}))).toMatchObject({
    'plain/follows': defaults,
    'fewer/follows': { ...defaults, keepDaily: 3 },
    'no-age/follows': { ...defaults, keepWithinMs: 0 },
    'no-counts/follows': { ...NO_COUNTS, keepWithinMs: 0 },
    'only-age/follows': { ...NO_COUNTS, keepWithinMs: 2 * DAY_MS },
  });
});

test('a keepWithin that is the only default rule prunes, also if it equals the period that the chart would add', async () => {
  const policies = await renderPolicies(CHART, { ...NO_COUNTS, keepWithin: '2d' });
  expect(policies['plain/follows']).toMatchObject({ ...NO_COUNTS, keepWithinMs: 2 * DAY_MS });
});
