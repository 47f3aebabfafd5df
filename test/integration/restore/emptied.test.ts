// @programs etcd-3.6
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type PlainEtcd, startPlainEtcd } from '../../support/etcd/plain-etcd.ts';
import { startReceiver } from '../../support/network/receiver.ts';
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
    const monitor = await startReceiver();
    onTestFinished(() => monitor.close());
    const env = { ETCD_WARDEN_HEARTBEAT_URL: monitor.url };
    const failed = await runWarden(['run', '--once', ...target(emptied), '--keep-last', '1'], { env });
    expect(failed.code).toBe(14);
    expect(failed.stdout.replaceAll(/\s+/g, ' ')).toMatch(new RegExp(`DATA OF THE CLUSTER IS GONE.*recover ${good}.*accept-cluster`));
    expect(await runWarden(['backup', ...target(emptied)], { env })).toMatchObject({
      code: 14,
      stdout: expect.stringContaining('NOT ACCEPTED'),
    });
    expect(monitor.heard).toEqual([]);
    const status = await runInProcess(['status', ...target(emptied)]);
    expect(status).toMatchObject({ code: 1, stdout: expect.not.stringContaining('protected since') });
    await emptied.stop();

    const member = ['--name', 'default', '--initial-cluster', `default=${before.endpoint}`, '--data-dir', join(directory, 'restored')];
    const restore = ['restore', ...member, '--endpoints', emptied.endpoint];
    for (const args of [
      [...restore, '--latest'],
      [...restore, '--latest', '--plan'],
      ['recover', '--plan', '--endpoints', emptied.endpoint],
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
    const report = await runInProcess(['report', '--from', store, '--json']);
    expect(report.json()).toMatchObject({ gaps: [{ causes: ['unaccepted'], ongoing: false }] });
  },
);
