// @programs etcd-3.6
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { RECOMMENDED_FLAGS } from '../../../src/retention/recommended.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';

test('with the recommended retention, a key that was deleted by mistake outlasts the extra runs that follow', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 1 });
  const store = join(temporaryDirectory('mistake'), 'backups');
  const target = ['--endpoints', cluster.endpoints[0]!, '--to', store];
  const backUp = () => runInProcess(['backup', ...target, '--prune', '--json', ...RECOMMENDED_FLAGS.split(' ')]);
  await cluster.etcdctl(['put', '/app/key', 'precious']);
  const { id } = (await backUp()).json<{ id: string }>();
  await cluster.etcdctl(['del', '/app/key']);
  for (let extra = 0; extra < 7; extra += 1) expect((await backUp()).code).toBe(0);
  expect((await runInProcess(['get', id, '/app/key', '--from', store])).stdout).toContain('precious');
  expect((await runInProcess(['config', 'check', ...target, '--keep-daily', '7'])).stdout).toContain('keeps only 1 of the 24 backups');
});
