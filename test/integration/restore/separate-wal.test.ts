// @programs etcd-3.6
/** A stopped etcd without a unit does not show its --wal-dir. */
import { hash } from 'node:crypto';
import { copyFileSync, readFileSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { WAL_FILE_NAME } from '../../../src/restore/build/directory/raft-files.ts';
import { startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { run } from '../../support/processes.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { dataCommandsIn } from '../../support/screen.ts';

test('a restore warns if the data that it replaces has its WAL elsewhere, and its repetition rolls back to the original pair', async () => {
  const directory = temporaryDirectory('separate-wal');
  const etcd = await startPlainEtcd('3.6', join(directory, 'etcd'));
  await etcd.fill(1);
  await etcd.stop();
  copyFileSync(join(directory, 'etcd/member/snap/db'), join(directory, 'snapshot.db'));
  renameSync(join(directory, 'etcd/member/wal'), join(directory, 'wal'));
  const restore = async (...flags: string[]): Promise<string> => {
    const args = ['restore', './snapshot.db', '--data-dir', 'etcd', '--replace', ...flags];
    const { code, stdout, stderr } = await runWarden(args, { cwd: directory });
    expect(code, stderr).toBe(0);
    return `${stdout}${stderr}`;
  };

  const readHashes = (): string[] =>
    ['etcd/member/snap/db', `wal/${WAL_FILE_NAME}`].map((name) => hash('sha1', readFileSync(join(directory, name))));
  const original = readHashes();

  expect(await restore()).toContain('repeat the restore with the same --wal-dir');
  const output = await restore('--wal-dir', 'wal');
  expect(output).not.toContain('has no WAL');
  await run('sh', ['-c', dataCommandsIn(output)[0]!], {});
  expect(readHashes()).toEqual(original);
});
