import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { memberView, clusterViewOf } from '../../../test/support/etcd/membership.ts';
import { removeDirectory, temporaryDirectory } from '../../../test/support/watchdog.ts';
import { findDiskLocations, formatSurvivorArg, inspectDisk, mergeSources, parseSurvivorArg, survivorsIn } from './collect.ts';
import type { DataSource } from './types.ts';

const { signal } = new AbortController();

const DISK: DataSource = {
  kind: 'disk',
  name: 'm1',
  place: "/srv/it's m1",
  disk: { dataDir: "/srv/it's m1", walDir: undefined },
  memberId: '1',
  clusterId: 'c',
  term: '5',
  index: '900',
  revision: '850',
  waiting: 3,
  uncommitted: 2,
  time: '2026-11-22T13:00:00.000Z',
  doubts: [],
};

test('the --survivor argument is a single shell word that round-trips the facts about a disk', () => {
  const arg = formatSurvivorArg(DISK, DISK.place);
  expect(arg).toMatch(/^[\w=,%.-]+$/);
  const { host, disk, ...facts } = parseSurvivorArg(` ${arg}\n`);
  expect(host).not.toBe('');
  expect(disk).toBeUndefined();
  expect(facts).toEqual({ ...DISK, disk: undefined, host: undefined });
  for (const wrong of ['', 'm1', 'name=m1,place=x,host=y,term=5,index=x,revision=1', `${arg},name=a%0Ab`])
    expect(() => parseSurvivorArg(wrong)).toThrow(expect.objectContaining({ code: 'usage', message: expect.stringMatching(/--survivor/) }));
});

test('members are candidates only while they have no quorum', () => {
  const lost = clusterViewOf([memberView(1n, { is: 'deaf' }), memberView(2n, { is: 'down' }), memberView(3n, { is: 'down' })]);
  expect(survivorsIn(lost).map(({ kind, name }) => [kind, name])).toEqual([['member', 'm1']]);
  expect(survivorsIn(clusterViewOf([memberView(1n), memberView(2n), memberView(3n)]))).toEqual([]);
});

test('a member and its disk are merged into one source, with the log position from the disk', () => {
  const member: DataSource = { ...DISK, kind: 'member', place: 'http://10.0.0.1:2379', disk: undefined, index: '890' };
  expect(mergeSources([member], [DISK])).toEqual([{ ...member, index: '900', disk: DISK.disk }]);
  const other = { ...DISK, memberId: '2' };
  expect(mergeSources([member], [other])).toEqual([member, other]);
});

test('a pattern finds the directories of all members, and a directory without data is not a source', async () => {
  const directory = temporaryDirectory('disks');
  for (const name of ['m1.etcd', 'm2.etcd', 'other']) mkdirSync(join(directory, name));
  const locations = await findDiskLocations(join(directory, '{member}.etcd'), '/wal/{member}');
  expect(locations).toEqual([
    { dataDir: join(directory, 'm1.etcd'), walDir: '/wal/m1' },
    { dataDir: join(directory, 'm2.etcd'), walDir: '/wal/m2' },
  ]);
  expect(await inspectDisk(locations[0]!, signal)).toBeUndefined();
  removeDirectory(directory);
});
