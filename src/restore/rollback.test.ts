import { mkdirSync } from 'node:fs';
import { basename } from 'node:path';
import { expect, test } from 'vitest';
import { lineOf } from '../step.ts';
import { attemptFiles } from '../../test/support/restore/attempt-files.ts';
import { resolveLocation } from './build/directory/location.ts';
import { findRollbacks } from './rollback.ts';

const NOW = new Date('2027-01-01T09:00:00Z');
const nameAt = (hour: number, prefix = 'etcd.before-restore'): string => `${prefix}-20270101T0${hour}0000Z`;

async function commandsFor(dataDir: string, kept: readonly string[] = [], walDir?: string): Promise<string[]> {
  const rollbacks = await findRollbacks(await resolveLocation({ member: 'm1', dataDir, walDir }), kept, NOW);
  return rollbacks.map(({ command }) => lineOf(command));
}

const oldDataIn = (command: string): string => basename(/old=(\S+)/.exec(command)![1]!);

test.each([
  [['original'], [0]],
  [['original', 'unused', 'unused'], [0]],
  [
    ['original', 'used', 'unused'],
    [1, 0],
  ],
  [['used', 'original', 'rolled-back', 'unused'], [1]],
  [['original', 'replaced', 'used'], [2]],
  [['unused', 'unused'], [0]],
])('of the data %j, a rollback leads to %j', async (versions, hours) => {
  const files = attemptFiles();
  for (const [hour, kind] of versions.entries()) {
    const name = kind === 'rolled-back' || kind === 'replaced' ? nameAt(hour, `etcd.${kind}`) : nameAt(hour);
    files.data(name, `a${hour}`, { hasRun: kind !== 'unused' });
    if (kind !== 'original') files.record(name, `a${hour}`);
  }
  expect((await commandsFor(files.at('etcd'))).map(oldDataIn)).toEqual(hours.map((hour) => nameAt(hour)));
});

test('a rollback leads to the data that was just moved, although the clock was set back', async () => {
  const files = attemptFiles();
  files.data(nameAt(5), 'a1');
  expect((await commandsFor(files.at('etcd'), [files.data(nameAt(1), 'a2')])).map(oldDataIn)).toEqual([nameAt(1)]);
});

test('a rollback never leads to the data of another etcd', async () => {
  const files = attemptFiles();
  files.data(nameAt(1, 'etcd.events.before-restore'), 'a1');
  expect(await commandsFor(files.at('etcd'))).toEqual([]);
});

test('a rollback finds the WAL that a killed restore has moved before the data', async () => {
  const files = attemptFiles();
  const oldWal = files.at(nameAt(1, 'wal.before-restore'));
  mkdirSync(oldWal);
  mkdirSync(files.at(`${nameAt(2)}/member/snap`), { recursive: true });
  expect(await commandsFor(files.at('etcd'), [], files.at('wal'))).toEqual([expect.stringContaining(`oldwal=${oldWal};`)]);
});

test('a restore into an empty directory has no rollback to the data of an incident long ago', async () => {
  const files = attemptFiles();
  files.data('etcd.before-restore-20260301T010000Z', 'a1');
  expect(await commandsFor(files.at('etcd'))).toEqual([]);
});

test('on a mount point, a rollback does not go back past a replacement of the member', async () => {
  const files = attemptFiles();
  mkdirSync(files.at(`${nameAt(1, 'etcd/member.before-restore')}/snap`), { recursive: true });
  files.data(nameAt(2, 'etcd/etcd.replaced'), 'a2');
  expect(await commandsFor(files.at('etcd'))).toEqual([]);
});
