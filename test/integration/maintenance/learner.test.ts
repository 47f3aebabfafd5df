// @programs etcd-3.6
import { expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { makeGarbage } from '../../support/maintenance/maintenance.ts';
import { run, until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';

test('defrag and doctor name a learner that is near its quota, and their remedy shrinks it', async () => {
  await using cluster = await startCluster({ minor: '3.6', learner: true, quotaBackendBytes: 16 << 20 });
  const [voter, learner] = [cluster.members[0]!, cluster.members[1]!];
  await makeGarbage(cluster, { keptMib: 1, freedMib: 12 });
  const warden = async (...args: string[]): Promise<string> =>
    (await runInProcess([...args, '--endpoints', voter.endpoint])).stdout.replaceAll(/\s+/g, ' ');
  expect(await warden('defrag', '--all', '--yes')).toMatch(/1 member defragmented.*skipped \(learner\): m2 .* % of its quota/);
  expect(await warden('doctor')).toMatch(/the learner m2 uses \d+ % of its quota.*etcdutl defrag --data-dir/);

  await learner.stop();
  await run(program('etcdutl', '3.6'), ['defrag', '--data-dir', learner.dataDir]);
  await learner.restart({ wait: false });
  await until(() => learner.status().then(Boolean, () => false), 'the learner did not start');
  expect(await warden('doctor')).not.toContain('the learner m2 uses');
});
