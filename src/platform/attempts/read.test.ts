import { mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { attemptFiles } from '../../../test/support/restore/attempt-files.ts';
import { readAttempts } from './read.ts';

const [T1, T2] = ['20270101T010000Z', '20270101T020000Z'];

test('says who built each version of the data, and whether etcd ran on it', async () => {
  const files = attemptFiles();
  files.data(`etcd.before-restore-${T1}`, 'a1');
  files.data(`etcd.before-restore-${T2}`, 'b2');
  files.journal({ state: 'finished', successor: 'b2' }, `${T1}/journal.json`);
  files.data('etcd', 'c3', { hasRun: false });
  files.record('etcd', 'c3');
  expect(await files.read()).toMatchObject({
    setAside: [
      { clusterId: 'a1', builtBy: undefined, hasRun: true, reason: 'before-restore', stamp: T1 },
      { clusterId: 'b2', builtBy: 'recover', hasRun: true },
    ],
    current: { clusterId: 'c3', builtBy: 'restore', hasRun: false },
    unfinished: undefined,
  });
});

test('after a rollback, data has its own record, not the one with its name', async () => {
  const files = attemptFiles();
  files.data('etcd', 'b2');
  files.record(`etcd.before-restore-${T2}`, 'b2');
  files.record('etcd', 'c3');
  expect((await files.read()).current?.record?.clusterId).toBe('b2');
});

test('reads a member directory that was moved aside inside a mount point', async () => {
  const files = attemptFiles();
  files.data('etcd', 'a1');
  renameSync(files.at('etcd/member'), files.at(`etcd/member.before-restore-${T1}`));
  expect(await files.read()).toMatchObject({ current: undefined, setAside: [{ clusterId: 'a1' }] });
});

test('pairs each version with its separate WAL', async () => {
  const files = attemptFiles();
  mkdirSync(files.at('wal'));
  for (const [clusterId, stamp] of Object.entries({ a1: T1, b2: T2 })) {
    const dataDir = files.data(`etcd.before-restore-${stamp}`, clusterId);
    renameSync(join(dataDir, 'member/wal'), files.at(`wal.before-restore-${stamp}`));
  }
  const { setAside } = await readAttempts({ dataDir: files.at('etcd'), walDir: files.at('wal') }, files.journals);
  expect(setAside.map(({ clusterId }) => clusterId)).toEqual(['a1', 'b2']);
});

test('an unfinished recovery counts only for its own directory, and not once it is retired', async () => {
  const files = attemptFiles();
  files.journal({}, `${T1}/journal.json`);
  expect((await files.read()).unfinished).toBeUndefined();
  files.journal({});
  expect((await files.read()).unfinished).toMatchObject({ state: 'running', isLocked: false });
  expect((await readAttempts({ dataDir: files.at('other'), walDir: undefined }, files.journals)).unfinished).toBeUndefined();
});
