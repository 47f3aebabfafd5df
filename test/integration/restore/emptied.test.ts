// @programs etcd-3.6
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { runWarden } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { variants } from '../../../tools/programs.ts';

test.each(variants([1], [40]))(
  'after an etcd with %i keys has started empty, the next run and `latest` lead to the backup with the data',
  async (keys) => {
    const directory = temporaryDirectory('emptied');
    const store = join(directory, 'store');
    async function start(name: string): Promise<PlainEtcd> {
      const etcd = await startPlainEtcd('3.6', join(directory, name));
      onTestFinished(() => etcd.stop());
      return etcd;
    }
    const target = ({ endpoint }: PlainEtcd) => ['--endpoints', endpoint, '--to', store, '--state-dir', join(directory, 'state')];

    const before = await start('before');
    await before.fill(keys);
    const good = (await runInProcess(['backup', ...target(before), '--json'])).json<{ id: string }>().id;
    await before.stop();

    const emptied = await start('emptied');
    const failed = await runWarden(['run', '--once', ...target(emptied), '--keep-last', '1']);
    expect(failed.code).toBe(14);
    expect(failed.stdout.replaceAll(/\s+/g, ' ')).toMatch(new RegExp(`DATA OF THE CLUSTER IS GONE.*recover ${good}.*accept-cluster`));
    await emptied.stop();

    const member = ['--name', 'default', '--initial-cluster', `default=${before.endpoint}`, '--data-dir', join(directory, 'restored')];
    const restore = ['restore', ...member, '--endpoints', emptied.endpoint];
    for (const args of [
      [...restore, '--latest'],
      [...restore, '--latest', '--plan'],
      ['get', 'latest', 'k1'],
    ]) {
      const refused = await runInProcess([...args, '--from', store, '--json']);
      expect(refused.json()).toMatchObject({
        error: { code: 'refused', message: expect.stringMatching(new RegExp(`none from a client.*${good} of 20.* has \\d+ keys`)) },
      });
    }

    const restored = await runInProcess([...restore, good, '--from', store, '--json']);
    expect(restored.stdout).toContain('is newer, but its cluster lacks many keys');
    const after = await start('restored');
    expect((await runInProcess(['backup', ...target(after)])).code).toBe(0);
    expect((await runInProcess(['get', 'latest', 'k1', '--from', store])).stdout).toContain('v1');
  },
);

/** @returns the arguments of the command that the warning prints */
async function acceptEmptyBackup(flags: readonly string[]): Promise<string[]> {
  const warning = /`latest` lacks many keys.*none from a client.*earlier backup (\S+) of .*diff \1.*recover \1/s;
  expect((await runInProcess(['accept-cluster', '--dry-run', ...flags])).stdout).toMatch(warning);
  const { stdout } = await runInProcess(['accept-cluster', ...flags]);
  expect(stdout).toMatch(warning);
  return /`etcd-warden (backup [^`]+)` now/.exec(stdout)![1]!.split(' ');
}

test.each([{ isEmptyAccepted: false }, { isEmptyAccepted: true }])(
  'if the data returns under the same cluster ID, the advised backup makes it the latest (%j)',
  async ({ isEmptyAccepted }) => {
    await using cluster = await startCluster({ minor: '3.6' });
    const member = cluster.members[0]!;
    const directory = temporaryDirectory('emptied');
    const store = join(directory, 'store');
    const source = ['--endpoints', member.endpoint, '--state-dir', join(directory, 'state')];
    const saved = `${member.dataDir}.saved`;
    await cluster.fill({ keys: 40, valueBytes: 10 });
    await cluster.etcdctl(['put', 'order', 'precious']);
    expect((await runInProcess(['backup', ...source, '--to', store])).code).toBe(0);

    await member.kill('SIGTERM');
    renameSync(member.dataDir, saved);
    await member.restart();
    expect((await runWarden(['run', '--once', ...source, '--to', store])).code).toBe(14);

    await member.kill('SIGTERM');
    rmSync(member.dataDir, { recursive: true });
    renameSync(saved, member.dataDir);
    await member.restart();
    const args = isEmptyAccepted
      ? await acceptEmptyBackup([...source, '--from', store])
      : ['backup', '--accept-cluster', ...source, '--to', store];
    const { code, stderr } = await runInProcess(args);
    expect(code, stderr).toBe(0);
    expect((await runInProcess(['get', 'latest', 'order', '--from', store])).stdout).toContain('precious');
  },
);
