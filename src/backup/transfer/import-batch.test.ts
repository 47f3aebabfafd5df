import { describe, expect, test } from 'vitest';
import { createDater, type DatedFile, parseTimeOption, type SnapshotTime } from './import-batch.ts';

const NOW = new Date('2026-11-22T12:00:00.000Z');
const modified = new Date('2026-11-22T10:00:00.000Z');

function timeOfSnapshot(file: DatedFile, others: readonly DatedFile[], now: Date): SnapshotTime {
  return createDater([file, ...others], [])(file, now);
}

describe('the time of a snapshot from another tool', () => {
  test.each([
    ['etcd-snapshot-node-a-1763805600', '2025-11-22T10:00:00.000Z'],
    ['on-demand-node-a-1763805600.zip', '2025-11-22T10:00:00.000Z'],
    ['2021-01-08T21:16:56Z_etcd.db', '2021-01-08T21:16:56.000Z'],
    ['2021-01-08T21%3A16%3A56+02%3A00_etcd.zip', '2021-01-08T19:16:56.000Z'],
    ['c-8rlwp-rl-jsn7k_2021-01-08T21:16:56Z.zip', '2021-01-08T21:16:56.000Z'],
    ['2021-99-99T21:16:56Z_etcd', modified.toISOString()],
    ['/b/2026/11/20/etcd-0230.db', new Date(2026, 10, 20, 2, 30).toISOString()],
    ['snapshot.db', modified.toISOString()],
    // This is later than the file's modification time, so it is not a timestamp.
    ['build-4000000000', modified.toISOString()],
  ])('%s', (name, time) => {
    expect(timeOfSnapshot({ path: name, modified }, [], NOW)).toEqual({ time: new Date(time), undated: false });
  });

  test('comes from the directory name if the file name has no time and the directory has no other file', () => {
    const [one, other] = ['/b/etcd-2026-11-20T10:00:00Z/snapshot.db', '/b/etcd-2026-11-20T10:00:00Z/other.db'].map((path) => ({
      path,
      modified,
    }));
    expect(timeOfSnapshot(one!, [], NOW)).toEqual({ time: new Date('2026-11-20T10:00:00.000Z'), undated: false });
    expect(timeOfSnapshot(one!, [other!], NOW)).toEqual({ time: modified, undated: true });
  });

  test('is undated for several files with the same modification time, unless their names contain a time', () => {
    const at = (path: string, seconds: number) => ({ path, modified: new Date(modified.getTime() + seconds * 1000) });
    const files = [at('a.db', 0), at('b.db', 90), at('snapshot_2026-11-20_100000.db', 0)];
    expect(
      files.map(
        (file) =>
          timeOfSnapshot(
            file,
            files.filter((other) => other !== file),
            NOW,
          ).undated,
      ),
    ).toEqual([true, true, false]);
    expect(timeOfSnapshot(at('a.db', 0), [at('b.db', 3600)], NOW).undated).toBe(false);
  });

  test('is undated if an earlier import of another name had the same modification time', () => {
    const file = { path: '/b/a.db', modified };
    const isUndatedAfter = (path: string): boolean => createDater([file, file], [{ path, modified }])(file, NOW).undated;
    expect(['b.db', 'a.db', 'snapshot_2026-11-20_100000.db'].map(isUndatedAfter)).toEqual([true, false, false]);
  });

  test('is found for many dated directories without comparing each file with all others', () => {
    let reads = 0;
    const times = Array.from({ length: 400 }, (_, day) => new Date(Date.UTC(2025, 0, 1 + day)));
    const files = times.map((time) => ({
      modified,
      get path() {
        reads += 1;
        return `/b/${time.toISOString().replace('.000', '')}/snapshot.db`;
      },
    }));
    const dateOf = createDater(files, []);
    expect(files.map((file) => dateOf(file, NOW).time)).toEqual(times);
    expect(reads).toBeLessThan(5 * files.length);
  });

  test.each([
    ['2026-11-22', '2026-11-22T00:00:00.000Z'],
    ['2026-11-22 10:00', '2026-11-22T10:00:00.000Z'],
    ['2026-11-22T10:00:01.5', '2026-11-22T10:00:01.500Z'],
    ['2026-11-22T10:00:00+02:00', '2026-11-22T08:00:00.000Z'],
  ])('--time %s', (text, time) => {
    expect(parseTimeOption(text, NOW).toISOString()).toBe(time);
  });

  test('refuses invalid times, and those in the future', () => {
    for (const text of ['yesterday', '', '22', '1763805600'])
      expect(() => parseTimeOption(text, NOW)).toThrow(
        expect.objectContaining({ code: 'usage', message: expect.stringMatching(/is not a time/) }),
      );
    expect(() => parseTimeOption('2026-11-23', NOW)).toThrow(
      expect.objectContaining({ code: 'usage', hint: expect.stringContaining('--time') }),
    );
    expect(() => timeOfSnapshot({ path: 'x.db', modified: new Date('2027-01-01') }, [], NOW)).toThrow(/in the future/);
  });
});
