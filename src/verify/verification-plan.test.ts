import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { seedBackup, seedCheck } from '../../test/support/backups/backups.ts';
import { memoryStore } from '../../test/support/stores/memory-store.ts';
import { ASSUMED_OWNER } from '../catalog/generations/owner.ts';
import { readCatalog } from '../catalog/load.ts';
import type { Backup, Catalog, Copy } from '../catalog/types.ts';
import { IMPORTED_GENERATION } from '../format/ids.ts';
import { sampleManifest } from '../../test/support/backups/manifests.ts';
import { summarizeVerification } from './verification-plan.ts';

const DAY = 86_400_000;
const NOW = Date.parse('2026-11-22T03:30:00.000Z');
const daily = { everyMs: 30 * DAY, intervalMs: DAY };
const { signal } = new AbortController();

/** One copy on the store `local`, taken and checked this many days ago. */
function held(takenDays: number, checkedDays?: number, outcome: 'ok' | 'failed' = 'ok'): Backup {
  const taken = new Date(NOW - takenDays * DAY);
  const manifest = sampleManifest({ time: taken.toISOString() });
  const time = new Date(NOW - (checkedDays ?? 0) * DAY).toISOString();
  const check: Copy['check'] =
    checkedDays === undefined
      ? undefined
      : { schema: 1, kind: 'verify', id: manifest.id, time, tool: 'x', store: 'local', level: 'proved', outcome };
  const copy: Copy = { store: 'local', manifest: 'present', data: 'present', check, intactMs: {}, verified: true };
  const { id, cluster, lineage: generationId } = manifest;
  const more = { unasked: [], held: undefined, suspect: undefined, proof: undefined, drills: [] } as const;
  return {
    id,
    cluster,
    generationId,
    timeMs: taken.getTime(),
    asOfMs: taken.getTime(),
    manifest,
    copies: [copy],
    state: 'complete',
    ...more,
  };
}

function catalogOf(backups: readonly Backup[]): Catalog {
  const sorted = backups.toSorted((a, b) => a.timeMs - b.timeMs);
  return {
    cluster: 'prod',
    backups: sorted,
    generations: [],
    discontinuities: [],
    owner: ASSUMED_OWNER,
    facts: [],
    anomalies: [],
    leftovers: [],
    drills: [],
    addresses: new Map(),
    unreachable: [],
  };
}

const due = (backups: readonly Backup[], policy = daily): string[] =>
  summarizeVerification(catalogOf(backups), ['local'], policy, NOW).due.map(({ id }) => id);

describe('the copies that are due for verification', () => {
  test('always include the newest copy, and others after half of the period, least recently checked first', () => {
    const [newest, young, old, older] = [held(0.1), held(3), held(100, 20), held(101, 25)];
    const many = Array.from({ length: 20 }, (_, index) => held(5 + index / 24));
    expect(due([newest, young, old, older])).toEqual([newest.id, older.id]);
    // 24 copies in 30 days need two per run.
    expect(due([...many, newest, young, old, older])).toEqual([newest.id, older.id, old.id]);
  });

  test('include an unchecked copy by the time of its backup, and a failed copy only if it is the newest', () => {
    const [newest, never, failed] = [held(1, 1, 'failed'), held(16), held(40, 30, 'failed')];
    expect(due([newest, never, failed])).toEqual([newest.id, never.id]);
    expect(summarizeVerification(catalogOf([newest, never, failed]), ['local'], daily, NOW).failed).toEqual([
      { id: newest.id, store: 'local', reason: 'no reason recorded' },
    ]);
  });

  test('include a copy whose check is dated in the future, but after the others', () => {
    const [newest, ahead, old] = [held(1, 1), held(60, -300), held(100, 20)];
    expect(due([newest, ahead])).toEqual([newest.id, ahead.id]);
    expect(due([newest, ahead, old])).toEqual([newest.id, old.id]);
  });

  test('are none without a schedule, or without copies', () => {
    expect(summarizeVerification(catalogOf([held(1)]), ['local'], undefined, NOW).due).toEqual([]);
    expect(summarizeVerification(catalogOf([]), ['local'], daily, NOW)).toEqual({ due: [], sound: [], lastMs: undefined, failed: [] });
    expect(summarizeVerification(catalogOf([held(1)]), ['s3'], daily, NOW).due).toEqual([]);
    const { copies, ...rest } = held(1);
    expect(due([{ ...rest, copies: [{ ...copies[0]!, data: 'missing' }] }])).toEqual([]);
  });

  test('are enough to check every copy in time (property test)', () => {
    fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 200 }), { minLength: 1, maxLength: 60 }),
        fc.integer({ min: 2, max: 40 }),
        (ages, every) => {
          const policy = { everyMs: every * DAY, intervalMs: DAY };
          let backups = ages.map((age, index) => held(age + index / 1000, age));
          // After each copy was checked once, none waits longer than promised.
          for (let day = 0; day < 2 * every + 2; day += 1) {
            const nowMs = NOW + day * DAY;
            const catalog = catalogOf(backups);
            const chosen = new Set(summarizeVerification(catalog, ['local'], policy, nowMs).due.map(({ id }) => id));
            expect(chosen.size).toBeLessThanOrEqual(1 + Math.ceil((2 * backups.length) / every));
            backups = backups.map((backup) => {
              const copy = backup.copies[0]!;
              const time = chosen.has(backup.id) ? new Date(nowMs).toISOString() : copy.check!.time;
              if (day >= every) expect(nowMs - Date.parse(time)).toBeLessThanOrEqual(policy.everyMs);
              return { ...backup, copies: [{ ...copy, check: { ...copy.check!, time } }] };
            });
          }
        },
      ),
      { numRuns: 25 },
    );
  });
});

describe('the last checks of stored backups', () => {
  test('include the newest successful check for each level and store; a check also counts for lower levels', async () => {
    const [local, s3] = [memoryStore('local'), memoryStore('s3')];
    const first = seedBackup([local, s3], { time: '2026-11-20T10:00:00.000Z' });
    const second = seedBackup([local, s3], { time: '2026-11-21T10:00:00.000Z' });
    const check = (
      store: string,
      id: string,
      time: string,
      level: 'stored' | 'content' | 'proved',
      outcome: 'ok' | 'failed' = 'ok',
    ): string => seedCheck([store === 's3' ? s3 : local], { id, kind: 'verify', store, time, level, outcome });
    check('local', first.id, '2026-11-21T03:00:00.000Z', 'proved');
    check('local', second.id, '2026-11-21T04:00:00.000Z', 'stored');
    check('s3', second.id, '2026-11-21T05:00:00.000Z', 'content', 'failed');
    const summary = summarizeVerification(await readCatalog([local, s3], 'prod', { signal }), ['local', 's3'], daily, NOW);
    expect(summary.sound).toEqual([
      { store: 'local', level: 'stored', atMs: Date.parse('2026-11-21T04:00:00.000Z') },
      { store: 'local', level: 'content', atMs: Date.parse('2026-11-21T03:00:00.000Z') },
      { store: 'local', level: 'proved', atMs: Date.parse('2026-11-21T03:00:00.000Z') },
    ]);
    expect(summary.lastMs).toBe(Date.parse('2026-11-21T04:00:00.000Z'));
    expect(summary.failed).toMatchObject([{ id: second.id, store: 's3' }]);
  });

  test('an imported backup never counts as the newest', async () => {
    const local = memoryStore('local');
    const own = seedBackup([local], { time: '2026-11-21T10:00:00.000Z' });
    seedBackup([local], { time: '2026-11-21T11:00:00.000Z', lineage: IMPORTED_GENERATION });
    const summary = summarizeVerification(await readCatalog([local], 'prod', { signal }), ['local'], daily, NOW);
    expect(summary).toMatchObject({ due: [{ id: own.id }], lastMs: undefined });
  });
});

test('a copy whose last result is unreadable is due at once, until it has a newer result', async () => {
  const store = memoryStore('local');
  const older = seedBackup([store], { time: '2026-11-21T01:00:00.000Z' });
  const newest = seedBackup([store], { time: '2026-11-21T02:00:00.000Z' });
  const result = { id: older.id, kind: 'verify', store: 'local', level: 'proved', outcome: 'ok' } as const;
  const dueIds = async (): Promise<string[]> =>
    summarizeVerification(await readCatalog([store], 'prod', { signal }), ['local'], daily, NOW).due.map(({ id }) => id);
  const key = seedCheck([store], { ...result, time: '2026-11-21T03:00:00.000Z' });
  store.objects.set(key, { body: Buffer.from('{'), modified: store.now });
  expect(await dueIds()).toEqual([newest.id, older.id]);
  seedCheck([store], { ...result, time: '2026-11-21T04:00:00.000Z' });
  expect(await dueIds()).toEqual([newest.id]);
});
