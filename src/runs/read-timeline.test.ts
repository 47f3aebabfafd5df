import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { batchOf, HOURLY, idAt, sampleRun } from '../../test/support/backups/runs.ts';
import { seeded } from '../../test/support/random.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { temporaryDirectory } from '../../test/support/watchdog.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Config } from '../config/types.ts';
import { WardenError } from '../errors.ts';
import { silentLogger } from '../telemetry/logger.ts';
import { DAY_MS, HOUR_MS } from '../util/units.ts';
import { daysOverlapping } from './day.ts';
import { readRecord } from './read-record.ts';
import { readTimeline } from './read-timeline.ts';
import { reportOnRecord } from './report.ts';
import { tidyRecord } from './tidy.ts';
import type { BackupRun } from './types.ts';

const { signal } = new AbortController();
const START = Date.parse('2026-11-01T00:00Z');
const timeOf = (hour: number): string => new Date(START + hour * HOUR_MS).toISOString();
const FAILURE = { outcome: 'failed', code: 'unreachable', backup: undefined } as const;

/** A host with hourly backups. Times are hours since START. */
function hourlyHost() {
  const store = memoryStore('disk');
  const backup = { enabled: true, schedule: HOURLY, isScheduleGiven: true, isAgeGiven: true, maxAgeMs: 2.25 * HOUR_MS };
  const prod = { endpoints: ['http://etcd'], backup, signing: { trusted: [] }, runs: {} };
  const stateDir = temporaryDirectory('timeline');
  const config = { stateDir, clusters: { prod }, stores: { disk: { type: 'local', path: '/disk' } } } as unknown as Config;
  const at = (hour: number) => ({ config, logger: silentLogger, signal, now: () => new Date(timeOf(hour)) });
  const catalog = () => readCatalog([store], 'prod', { signal });
  return {
    store,
    backup,
    cacheBytes() {
      const directory = join(stateDir, 'cache', '_runs');
      return readdirSync(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0);
    },
    record(hour: number, fields: Partial<BackupRun> = {}, writtenHour = hour) {
      const run = sampleRun(timeOf(hour), fields);
      const { key } = batchOf('prod', { ...run, id: idAt(timeOf(writtenHour), String(hour).padStart(6, 'a').replaceAll(/\d/g, letterOf)) });
      store.objects.set(key, { body: batchOf('prod', run).body, modified: new Date(run.time) });
    },
    tidy: (hour: number) => tidyRecord([store], 'prod', at(hour)),
    gaps: async (hour: number) => (await readTimeline([store], await catalog(), START, at(hour))).gaps,
    async reported(hour: number) {
      const period = { sinceMs: START, untilMs: START + hour * HOUR_MS };
      const record = await readRecord([store], 'prod', { ...period, trust: undefined, signal });
      const request = { sinceMs: START, isSinceDefault: false, untilMs: undefined };
      return (await reportOnRecord([store], await catalog(), record, request, at(hour))).gaps;
    },
  };
}

function letterOf(digit: string): string {
  return 'bcdefghjkm'.charAt(Number(digit));
}

function hostWithout(missing: readonly number[], lastHour: number): ReturnType<typeof hourlyHost> {
  const host = hourlyHost();
  for (let hour = 0; hour <= lastHour; hour += 1) if (!missing.includes(hour)) host.record(hour);
  return host;
}

test('a gap across midnight marks both days, although each has backups', async () => {
  expect(await hostWithout([23, 24, 25], 60).gaps(60.5)).toMatchObject({
    recent: [{ from: timeOf(22), to: timeOf(26), missedSlots: 3 }],
    days: [START, START + DAY_MS],
    isComplete: true,
  });
});

test.each([1, 2, 3])('a daemon that reads the record bit by bit has the gaps of one report of the whole time (seed %d)', async (seed) => {
  const random = seeded(seed);
  const host = hourlyHost();
  for (let hour = 0; hour < 7 * 24; hour += 1) {
    host.record(hour, hour > 0 && random.below(20) === 0 ? FAILURE : {});
    if (random.below(15) === 0) hour += random.below(40);
    if (random.below(8) > 0) continue;
    await host.tidy(hour + 0.5);
    const [{ recent, days }, reported] = [await host.gaps(hour + 0.5), await host.reported(hour + 0.5)];
    expect(recent).toEqual(reported.slice(-5));
    expect(days).toEqual([...new Set(reported.flatMap(({ from, to }) => daysOverlapping(Date.parse(from), Date.parse(to))))]);
  }
});

test('each object is read once, and the runs of settled days leave the cache', async () => {
  const host = hostWithout([30], 10 * 24);
  await host.tidy(240.5);
  await host.gaps(240.5);
  const firstBytes = host.cacheBytes();
  host.store.get = () => Promise.reject(new WardenError('store-denied', 'denied'));
  expect(await host.gaps(240.6)).toMatchObject({ recent: [{ from: timeOf(29) }], isComplete: true });
  expect(host.cacheBytes()).toBeLessThan(firstBytes / 3);
});

test('a settled gap is judged again when its run arrives late, or the limit changes', async () => {
  const host = hostWithout([10, 30], 120);
  await host.gaps(120.5);
  expect((await host.gaps(120.5)).recent).toHaveLength(2);
  host.record(10, {}, 120);
  expect((await host.gaps(120.6)).recent).toMatchObject([{ from: timeOf(29), maxAgeMs: 2.25 * HOUR_MS }]);
  host.backup.maxAgeMs = 1.5 * HOUR_MS;
  expect((await host.gaps(120.7)).recent).toMatchObject([{ from: timeOf(29), maxAgeMs: 1.5 * HOUR_MS }]);
});

test('a day that cannot be read is no gap, and the list says that it is incomplete', async () => {
  const host = hostWithout([], 120);
  await host.tidy(120.5);
  const get = host.store.get.bind(host.store);
  host.store.get = (key, options) => (key.includes('20261102') ? Promise.reject(new WardenError('store-denied', 'no')) : get(key, options));
  expect(await host.gaps(120.5)).toEqual({ recent: [], days: [], isComplete: false });
  host.store.get = get;
  expect(await host.gaps(120.6)).toEqual({ recent: [], days: [], isComplete: true });
});
