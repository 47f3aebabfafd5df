import { describe, expect, test } from 'vitest';
import { rankSourcesForPods, rankSources } from './rank.ts';
import type { DataSource } from './types.ts';

const NONE: DataSource = {
  kind: 'disk',
  name: 'm1',
  place: '/var/lib/etcd',
  clusterId: 'c1',
  revision: '100',
  time: undefined,
  doubts: [],
};

function disk(name: string, term: number, index: number, changes: Partial<DataSource> = {}): DataSource {
  return { ...NONE, name, term: String(term), index: String(index), ...changes };
}

function backup(revision: number, changes: Partial<DataSource> = {}): DataSource {
  return { ...NONE, kind: 'backup', name: 'B', place: 'disk', revision: String(revision), ...changes };
}

function best(...sources: readonly DataSource[]): string | undefined {
  return rankSources(sources).best?.name;
}

describe('the newest data', () => {
  test('among members is the log with the highest term, then the highest index, regardless of revisions', () => {
    expect(best(disk('m1', 4, 900, { revision: '870' }), disk('m2', 5, 880, { revision: '850' }))).toBe('m2');
    expect(best(disk('m1', 5, 880), disk('m2', 5, 881))).toBe('m2');
    expect(best(disk('m1', 5, 99), disk('m2', 5, 100))).toBe('m2');
  });

  test('is a member rather than a backup, unless the member was behind', () => {
    expect(best(backup(100), disk('m1', 5, 99))).toBe('m1');
    expect(best(backup(140), disk('m1', 5, 99))).toBe('B');
    expect(best(backup(140), disk('m1', 5, 160, { waiting: 50 }))).toBe('m1');
  });

  test('is a backup whose last raft entry the member lacks, however many entries that member has not applied', () => {
    const stored = backup(140, { backupIndex: '150' });
    expect(best(stored, disk('lagging', 5, 149, { waiting: 45 }))).toBe('B');
    expect(best(stored, disk('cut-off leader', 4, 900, { waiting: 800, uncommitted: 755 }))).toBe('B');
    expect(best(stored, disk('current', 5, 150, { waiting: 45 }))).toBe('current');
  });

  test('is the change log if a disk reaches it only with entries that were never committed', () => {
    const stored = [backup(90), backup(105, { kind: 'changes', name: 'change log' })];
    expect(best(...stored, disk('m1', 5, 130, { waiting: 20, uncommitted: 20 }))).toBe('change log');
    expect(best(...stored, disk('m1', 5, 130, { waiting: 20, uncommitted: 15 }))).toBe('m1');
  });

  test('is a backup plus the change log, if the disks are behind the change log', () => {
    expect(rankSources([backup(90), backup(130, { kind: 'changes' }), disk('m1', 5, 99)]).best?.kind).toBe('changes');
  });

  test('is never on the disk of a different cluster, and that cluster is reported', () => {
    const { best: found, sources } = rankSources([disk('m1', 9, 900, { clusterId: 'c2' }), backup(50)]);
    expect(found?.name).toBe('B');
    expect(sources.at(-1)).toMatchObject({
      unfit: true,
      doubts: ['it belongs to cluster c2, but the newest backup belongs to cluster c1'],
    });
  });

  test('is on the disk of a cluster restored from the backup, if that cluster has run since', () => {
    const [old, later] = ['2026-11-22T10:00:00.000Z', '2026-11-22T13:00:00.000Z'];
    const restored = disk('m1', 3, 40, { clusterId: 'c2', revision: '60', time: later });
    expect(rankSources([restored, backup(100, { time: old })], new Set(['c2'])).best?.name).toBe('m1');
    expect(rankSources([{ ...restored, time: old }, backup(100, { time: later })], new Set(['c2'])).best?.name).toBe('B');
    // Another tool may have rebuilt the cluster, which only an operator can determine.
    expect(rankSources([restored, backup(100, { time: old })])).toMatchObject({ best: { name: 'B' }, open: [{ name: 'm1' }] });
  });

  test("is that of the restored cluster, although the old cluster's logs end with a higher term", () => {
    const time = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;
    const old = ['m1.before-restore', 'm3'].map((name) => disk(name, 50, 90_000, { time: time(11) }));
    const restored = disk('m1', 3, 40, { clusterId: 'c2', revision: '60', time: time(13) });
    const { sources } = rankSources([...old, restored, backup(100, { time: time(10) })], new Set(['c2']));
    expect(sources.map(({ name }) => name)).toEqual(['m1', 'm1.before-restore', 'm3', 'B']);
  });

  test('is on the only readable disk', () => {
    const broken = disk('m2', 9, 900, { unfit: true, doubts: ['its database cannot be read'] });
    expect(rankSources([broken, disk('m1', 5, 99)])).toMatchObject({
      best: { name: 'm1' },
      why: 'the disk of m1 (/var/lib/etcd) is the only source',
    });
    expect(rankSources([broken]).best).toBeUndefined();
  });

  test('is compared with the best source of the other kind', () => {
    const { why } = rankSources([
      backup(50, { time: '2026-11-22T10:00:00.000Z' }),
      disk('m1', 5, 98, { time: '2026-11-22T13:00:00.000Z' }),
      disk('m2', 5, 99, { time: '2026-11-22T13:00:00.000Z' }),
    ]);
    expect(why).toBe('the disk of m2 (/var/lib/etcd) is 3h newer than the backup B');
  });
});

test('for pods, disks are ignored, and a member counts only until a backup has all of its data', () => {
  const member = (revision: number): DataSource => disk('m1', 5, 500, { kind: 'member', revision: String(revision) });
  const best = (...sources: readonly DataSource[]): unknown => rankSourcesForPods({ sources }).best?.kind;
  expect(best(disk('m2', 5, 200), member(99), backup(90))).toBe('member');
  expect(best(disk('m2', 5, 200), member(99), backup(99))).toBe('backup');
  expect(best(member(99), backup(90), backup(130, { kind: 'changes' }))).toBe('changes');
  expect(best(disk('m2', 5, 200))).toBeUndefined();
});

test('data whose time and revision contradict a backup with the same cluster ID gets a caveat', () => {
  const time = (hour: number): string => `2026-11-22T${hour}:00:00.000Z`;
  const caveats = (changes: Partial<DataSource>): unknown =>
    rankSources([disk('m1', 5, 99, changes), backup(100, { time: time(12) })]).sources.flatMap(({ doubts }) => doubts);
  expect(caveats({ revision: '900', time: time(10) })).toEqual([expect.stringMatching(/earlier than .* higher .* restored manually/)]);
  expect(caveats({ revision: '60', time: time(14) })).toEqual([expect.stringMatching(/later than .* lower .* restored manually/)]);
  expect(caveats({ revision: '60', kind: 'member' })).toHaveLength(1);
  expect(caveats({ revision: '900', time: time(14) })).toEqual([]);
  expect(caveats({ revision: '60', time: time(10) })).toEqual([]);
});
