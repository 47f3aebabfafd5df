import { describe, expect, test } from 'vitest';
import { clusterConfig, fakeContext, settle, inventoryResult } from '../../../test/support/daemon-fakes.ts';
import { WardenError } from '../../errors.ts';
import { failedDrill, type DrillSummary, type DrillRecord } from '../../verify/drill-summary.ts';
import { overdueMs } from '../../verify/drill-summary.ts';
import { DrillSchedule, mergeDrillHistories, withKnownDrills } from './drill-schedule.ts';
import type { StateFile } from '../../disk/state-file.ts';
import type { DrillState } from './state-files.ts';
import type { BackupInventory } from '../../backup/inventory/inventory.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** Sunday, 04:00. */
const SLOT = Date.parse('2026-11-22T04:00:00.000Z');

function config(stores: readonly string[] = ['local', 's3']) {
  const { drill } = clusterConfig();
  return clusterConfig({
    drill: { ...drill, schedule: { cron: '0 4 * * 0', timeZone: 'UTC', jitterMs: 0 }, maxAgeMs: 15 * DAY },
    backup: { stores },
  });
}

function inventory(drills: readonly DrillSummary[] = [], part: Partial<BackupInventory> = {}): BackupInventory {
  const stores = ['local', 's3'].map((store) => ({ store, newestVerifiedMs: SLOT - HOUR, missing: 0 }));
  return inventoryResult(SLOT - HOUR, { stores, drills, ...part });
}

function known(store: string, part: Partial<DrillSummary> = {}): DrillSummary {
  return { store, firstMs: undefined, last: undefined, sound: undefined, failed: undefined, ...part };
}

const drilled = (atMs: number, part: Partial<DrillRecord> = {}): DrillRecord => ({
  atMs,
  id: 'x',
  outcome: 'ok',
  level: 'started',
  ...part,
});

function fakeStateFile(start: DrillState = new Map(), problem?: string): StateFile<DrillState> & { written: DrillState[] } {
  const written: DrillState[] = [];
  return {
    written,
    read: () => Promise.resolve({ state: start, problem }),
    write: (state) => Promise.resolve(void written.push(new Map(state))),
    remove: () => Promise.resolve(),
  };
}

async function drills(of = config(), state = fakeStateFile()) {
  const { context, jobs, ...rest } = fakeContext(SLOT);
  const it = new DrillSchedule(of, { ...context, stateFile: state });
  await it.open();
  return { it, jobs, memory: state, ...rest, asked: () => jobs.started.map(({ job }) => job.request) };
}

const ok = (store: string, part: object = {}): object[] => [{ store, id: 'x', outcome: 'ok', level: 'started', recoveryMs: 1500, ...part }];

describe('drills', () => {
  test('run for one store at a time, and appear in the status, the metrics and the saved state', async () => {
    const { it, clock, jobs, asked: requests, metrics, memory: state, wakes, lines } = await drills();
    expect(it.tick(SLOT, inventory())).toBe(SLOT + 7 * DAY);
    await settle();
    expect(requests()).toEqual([{ cluster: 'prod', stores: ['local'] }]);
    expect(it.status()).toMatchObject({ enabled: true, running: 'local', nextMs: SLOT + 7 * DAY });
    await clock.advance(2000);
    jobs.started[0]!.resolve(ok('local'));
    await settle();
    expect(requests()[1]).toEqual({ cluster: 'prod', stores: ['s3'] });
    jobs.started[1]!.resolve(ok('s3', { level: 'offline', reason: 'there is no etcd' }));
    await settle();
    expect(wakes()).toBe(1);
    const text = await metrics.text();
    expect(text).toContain('etcd_warden_drills_total{cluster="prod",store="local",outcome="ok"} 1');
    expect(text).toContain(
      `etcd_warden_drill_last_success_timestamp_seconds{cluster="prod",store="local",level="started"} ${SLOT / 1000 + 2}`,
    );
    expect(text).toContain('etcd_warden_drill_last_success_timestamp_seconds{cluster="prod",store="s3",level="offline"}');
    expect(text).toContain('etcd_warden_drill_recovery_seconds{cluster="prod",store="local"} 1.5');
    expect(text).toContain('etcd_warden_drill_duration_seconds{cluster="prod",store="local"} 2');
    expect(text).toContain('etcd_warden_drill_overdue{cluster="prod",store="s3"} 0');
    expect(text).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 0');
    expect(state.written.at(-1)?.get('local')?.sound).toMatchObject({ atMs: SLOT + 2000, recoveryMs: 1500 });
    expect(it.status().stores.map(({ sound }) => sound?.level)).toEqual(['started', 'offline']);
    // A drill that checked less than configured logs a warning.
    expect(lines.filter(({ level }) => level === 'warn')).toMatchObject([{ fields: { store: 's3', reason: 'there is no etcd' } }]);
    it.tick(SLOT + HOUR, inventory());
    await settle();
    expect(requests()).toHaveLength(2);
  });

  test.each<[string, Parameters<DrillSchedule['tick']>]>([
    ['before the stores were listed', [SLOT, undefined]],
    [
      'when all stores have had a drill since the slot',
      [SLOT + HOUR, inventory(['local', 's3'].map((store) => known(store, { last: drilled(SLOT + 1) })))],
    ],
    [
      'while no store holds a verified backup',
      [SLOT, inventory([], { stores: [{ store: 'local', newestVerifiedMs: undefined, missing: 0 }] })],
    ],
    [
      'for a store that cannot be listed',
      [SLOT, inventory([], { stores: [{ store: 'local', newestVerifiedMs: 1, missing: 0, error: { code: 'x', message: 'x' } }] })],
    ],
    ['for a slot before the first backup', [SLOT + HOUR, inventory(['local', 's3'].map((store) => known(store, { firstMs: SLOT + 1 })))]],
    ['while the clock is not set', [HOUR * 10, inventory()]],
  ])('do not start %s', async (_when, call) => {
    const { it, asked: requests } = await drills();
    it.tick(...call);
    await settle();
    expect(requests()).toEqual([]);
  });

  test('do not start while another daemon is active', async () => {
    const { it, asked: requests, lead } = await drills();
    lead({ role: 'standby', leader: 'x' });
    it.tick(SLOT, inventory());
    await settle();
    expect(requests()).toEqual([]);
  });

  test('neither start nor become overdue without a schedule', async () => {
    const { it, metrics } = await drills(clusterConfig());
    expect(it.tick(SLOT, inventory([known('local', { firstMs: 1 })]))).toBe(Infinity);
    expect(await metrics.text()).not.toContain('etcd_warden_drill_overdue{');
    expect(it.status()).toMatchObject({ enabled: false, nextMs: undefined });
    it.configure(config());
    expect(it.tick(SLOT - HOUR, undefined)).toBe(SLOT);
  });

  test('catch up a missed slot once, only for stores without a later drill', async () => {
    const { it, jobs, asked: requests } = await drills();
    it.tick(SLOT + 3 * DAY, inventory([known('s3', { last: drilled(SLOT + DAY) }), known('local', { last: drilled(SLOT - DAY) })]));
    await settle();
    jobs.started[0]!.resolve(ok('local'));
    await settle();
    expect(requests()).toEqual([{ cluster: 'prod', stores: ['local'] }]);
  });

  test('ignore an earlier drill dated in the future', async () => {
    const { it, asked: requests, jobs } = await drills(config(['local']));
    const ahead = inventory([known('local', { last: drilled(SLOT + 2 * HOUR) })]);
    it.tick(SLOT + HOUR, ahead);
    await settle();
    expect(requests()).toHaveLength(1);
    jobs.started[0]!.resolve(ok('local'));
    await settle();
    for (const one of [ahead, { ...ahead }]) it.tick(SLOT + HOUR, one);
    await settle();
    expect(requests()).toHaveLength(1);
  });

  test('that could not run do not count, and are retried at the next slot', async () => {
    const { it, jobs, asked: requests, metrics, lines } = await drills(config(['local']));
    it.tick(SLOT, inventory());
    await settle();
    jobs.started[0]!.resolve(ok('local', { outcome: 'inconclusive', level: undefined, reason: 'no identity' }));
    await settle();
    const text = await metrics.text();
    expect(text).toContain('{cluster="prod",store="local",outcome="inconclusive"} 1');
    expect(text).not.toContain('etcd_warden_drill_last_success_timestamp_seconds{');
    expect(lines.some(({ level, fields }) => level === 'warn' && fields['reason'] === 'no identity')).toBe(true);
    it.tick(SLOT + DAY, inventory());
    await settle();
    expect(requests()).toHaveLength(1);
    it.tick(SLOT + 7 * DAY, inventory());
    await settle();
    expect(requests()).toHaveLength(2);
  });

  test('do not count after a crash', async () => {
    const { it, jobs, lines } = await drills();
    it.tick(SLOT, inventory());
    await settle();
    jobs.started[0]!.reject(new WardenError('job-crashed', 'gone'));
    await settle();
    // The restored data is removed immediately.
    expect(jobs.kinds()).toEqual(['drill', 'sweep']);
    jobs.started[1]!.resolve({});
    await settle();
    expect(lines.map(({ fields }) => fields['reason'])).toEqual(['gone']);
    expect(it.status().stores.map(({ last }) => last?.outcome)).toEqual(['inconclusive', undefined]);
  });

  test('that failed are logged as errors, and count until a drill succeeds', async () => {
    const { it, jobs, metrics, lines } = await drills(config(['local']));
    it.tick(SLOT, inventory());
    await settle();
    jobs.started[0]!.resolve(ok('local', { outcome: 'failed', reason: 'HashKV is 1', code: 'verification-failed' }));
    await settle();
    expect(lines.filter(({ level }) => level === 'error')).toMatchObject([{ fields: { store: 'local', reason: 'HashKV is 1' } }]);
    expect(await metrics.text()).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 1');
    it.tick(SLOT + HOUR, inventory([known('local', { last: drilled(SLOT + HOUR, { outcome: 'inconclusive' }) })]));
    expect(await metrics.text()).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 1');
    const later = drilled(SLOT + 2 * HOUR);
    it.tick(SLOT + 3 * HOUR, inventory([known('local', { last: later, sound: later })]));
    expect(await metrics.text()).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 0');
  });

  test('survive a restart, even if their backups were removed', async () => {
    const sound = drilled(SLOT - DAY);
    const first = await drills(config(['local']));
    first.it.tick(SLOT - HOUR, inventory([known('local', { firstMs: SLOT - 30 * DAY, last: sound, sound })]));
    first.it.tick(SLOT - HOUR, inventory([known('local', { firstMs: SLOT - DAY })]));
    await first.it.close();
    const again = await drills(config(['local']), fakeStateFile(first.memory.written.at(-1)));
    expect(again.it.status().stores).toEqual([known('local', { firstMs: SLOT - 30 * DAY, last: sound, sound })]);
  });

  test('continue if the state directory cannot be read or written', async () => {
    const state = {
      read: () => Promise.resolve({ state: new Map(), problem: 'torn' }),
      write: () => Promise.reject(new Error('full')),
      remove: () => Promise.resolve(),
      written: [],
    };
    const { it, logged } = await drills(config(['local']), state);
    it.tick(SLOT - HOUR, inventory([known('local', { firstMs: 1 })]));
    await settle();
    expect(logged('the daemon reads earlier drill results from the stores')).toBe(true);
    expect(logged('cannot save the drill results')).toBe(true);
  });

  test('stop with the daemon, and the interrupted drill does not count', async () => {
    const { it, jobs, asked: requests, stop } = await drills();
    it.tick(SLOT, inventory());
    await settle();
    stop();
    const closed = it.close();
    jobs.started[0]!.reject(new WardenError('interrupted', 'the daemon stops'));
    await closed;
    expect(requests()).toHaveLength(1);
    expect(it.status().stores[0]?.last).toBeUndefined();
  });
});

describe('whether drills are overdue', () => {
  test.each<[string, Partial<DrillSummary>, boolean]>([
    ['nothing was ever backed up', {}, false],
    ['a new installation', { firstMs: SLOT - 15 * DAY }, false],
    ['no drill since the first backup', { firstMs: SLOT - 15 * DAY - 1 }, true],
    ['a drill that is recent enough', { firstMs: 1, sound: drilled(SLOT - 15 * DAY) }, false],
    ['a drill that is too old', { firstMs: 1, sound: drilled(SLOT - 15 * DAY - 1) }, true],
    ['only drills that could not run', { firstMs: 1, last: drilled(SLOT, { outcome: 'inconclusive' }) }, true],
  ])('%s', (_what, part, late) => {
    expect(overdueMs(known('local', part), 15 * DAY, SLOT) !== undefined).toBe(late);
  });

  test('in the metrics too, until the schedule is removed', async () => {
    const { it, metrics } = await drills(config(['local']));
    it.tick(SLOT - HOUR, inventory([known('local', { firstMs: 1 })]));
    expect(await metrics.text()).toContain('etcd_warden_drill_overdue{cluster="prod",store="local"} 1');
    it.configure(clusterConfig());
    expect(await metrics.text()).not.toContain('etcd_warden_drill_overdue{');
  });
});

test('a failed drill leaves the metrics when its name means another store', async () => {
  const { it, metrics } = await drills(config(['local']));
  const failed = drilled(SLOT - DAY, { outcome: 'failed' });
  it.tick(SLOT - HOUR, inventory([known('local', { address: '/old', last: failed, failed })]));
  expect(await metrics.text()).toContain('etcd_warden_drill_failed{cluster="prod",store="local"} 1');
  it.tick(SLOT - HOUR, inventory([known('local', { address: '/new' })]));
  expect(await metrics.text()).not.toContain('etcd_warden_drill_failed{');
});

test('a successful drill leaves the metrics when its name means another store', async () => {
  const { it, metrics } = await drills(config(['local']));
  const sound = drilled(SLOT - DAY, { recoveryMs: 2_000 });
  const ofSuccess = /^etcd_warden_drill_(last_success_timestamp|recovery)_seconds\{/gm;
  it.tick(SLOT - HOUR, inventory([known('local', { address: '/old', last: sound, sound })]));
  expect((await metrics.text()).match(ofSuccess)).toHaveLength(2);
  it.tick(SLOT - HOUR, inventory([known('local', { address: '/new' })]));
  expect(await metrics.text()).not.toMatch(ofSuccess);
});

test('a failed drill counts until a later one succeeds', () => {
  const failed = drilled(2, { outcome: 'failed' });
  expect(failedDrill(known('local', { failed }))).toBe(failed);
  expect(failedDrill(known('local', { failed, sound: drilled(1) }))).toBe(failed);
  expect(failedDrill(known('local', { failed, sound: drilled(3) }))).toBeUndefined();
  expect(failedDrill(known('local'))).toBeUndefined();
});

test('merging two results for a store keeps the newer drills and the older first backup', () => {
  const sound = drilled(5);
  const failed = drilled(9, { outcome: 'failed' });
  const a = known('local', { firstMs: 1, last: sound, sound });
  const b = known('local', { firstMs: 3, last: failed, failed });
  const both = known('local', { firstMs: 1, last: failed, sound, failed });
  expect(mergeDrillHistories(a, b, 10)).toEqual(both);
  expect(mergeDrillHistories(b, a, 10)).toEqual(both);
  expect(mergeDrillHistories({ ...a, firstMs: undefined }, b, 10).firstMs).toBe(3);
});

test('a store that takes over the name of another does not inherit its drills', () => {
  const listed = { store: 'disk', address: 'one', firstMs: 1, last: undefined, sound: undefined, failed: undefined };
  const sound = { atMs: 5, outcome: 'ok' } as const;
  const known = new Map([['disk', { ...listed, sound }]]);
  expect(withKnownDrills({ ...listed, address: 'other' }, known, 10).sound).toBeUndefined();
  expect(withKnownDrills(listed, known, 10).sound).toEqual(sound);
  expect(withKnownDrills({ ...listed, address: undefined }, known, 10)).toMatchObject({ address: 'one', sound });
});

test('a saved failure is forgotten once the stores show that it no longer counts', () => {
  const failed = { atMs: 5, outcome: 'failed' } as const;
  const listed = { store: 's3', firstMs: 1, last: undefined, sound: undefined, failed: undefined };
  const known = new Map([['s3', { ...listed, last: failed, failed }]]);
  expect(withKnownDrills({ ...listed, disregardedMs: [4] }, known, 10)).toMatchObject({ last: failed, failed });
  expect(withKnownDrills({ ...listed, disregardedMs: [5] }, known, 10)).toEqual(listed);
});
