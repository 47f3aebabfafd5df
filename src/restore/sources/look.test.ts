import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { seen, sightOf } from '../../../test/support/membership.ts';
import { removeFolder, temporaryFolder } from '../../../test/support/watchdog.ts';
import { answerOf, parseAnswer } from './answer.ts';
import { diskSource, disksAt, mergeSources, survivorsIn } from './look.ts';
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
  time: '2026-11-22T13:00:00.000Z',
  doubts: [],
};

test('the --survivor argument is a single shell word that round-trips the facts about a disk', () => {
  const word = answerOf(DISK, DISK.place);
  expect(word).toMatch(/^[\w=,%.-]+$/);
  const { host, disk, ...facts } = parseAnswer(` ${word}\n`);
  expect(host).not.toBe('');
  expect(disk).toBeUndefined();
  expect(facts).toEqual({ ...DISK, disk: undefined, host: undefined });
  for (const wrong of ['', 'm1', 'name=m1,place=x,host=y,term=5,index=x,revision=1', `${word},name=a%0Ab`])
    expect(() => parseAnswer(wrong)).toThrow(/--survivor/);
});

test('members are candidates only while they have no quorum', () => {
  const lost = sightOf([seen(1n, { is: 'deaf' }), seen(2n, { is: 'down' }), seen(3n, { is: 'down' })]);
  expect(survivorsIn(lost).map(({ kind, name }) => [kind, name])).toEqual([['member', 'm1']]);
  expect(survivorsIn(sightOf([seen(1n), seen(2n), seen(3n)]))).toEqual([]);
});

test('a member and its disk are merged into one source, with the log position from the disk', () => {
  const member: DataSource = { ...DISK, kind: 'member', place: 'http://10.0.0.1:2379', disk: undefined, index: '890' };
  expect(mergeSources([member], [DISK])).toEqual([{ ...member, index: '900', disk: DISK.disk }]);
  const other = { ...DISK, memberId: '2' };
  expect(mergeSources([member], [other])).toEqual([member, other]);
});

test('a pattern finds the directories of all members, and a directory without data is not a source', async () => {
  const folder = temporaryFolder('disks');
  for (const name of ['m1.etcd', 'm2.etcd', 'other']) mkdirSync(join(folder, name));
  const places = await disksAt(join(folder, '{member}.etcd'), '/wal/{member}');
  expect(places).toEqual([
    { dataDir: join(folder, 'm1.etcd'), walDir: '/wal/m1' },
    { dataDir: join(folder, 'm2.etcd'), walDir: '/wal/m2' },
  ]);
  expect(await diskSource(places[0]!, signal)).toBeUndefined();
  removeFolder(folder);
});
