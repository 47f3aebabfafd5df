// @programs etcd-3.5 etcd-3.6
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { runDoctor } from '../../../src/doctor/run-checks.ts';
import { program } from '../../../tools/programs.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product } from '../../support/product.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const directory = temporaryDirectory('doctor-downgrade');

afterAll(() => removeDirectory(directory));

test('during a downgrade, the advice is to finish it; after its cancellation, to upgrade', async () => {
  const etcd = join(directory, 'etcd');
  const install = (minor: '3.5' | '3.6'): void =>
    writeFileSync(etcd, `#!/bin/sh\nexec '${program('etcd', minor)}' "$@"\n`, { mode: 0o755 });
  install('3.6');
  await using cluster = await startCluster({ minor: '3.6', members: 3, programs: { etcd, etcdctl: program('etcdctl', '3.6') } });
  const untilAllReport = (field: RegExp): Promise<void> =>
    until(
      async () => (await cluster.etcdctl(['endpoint', 'status', '-w', 'fields'])).match(field)?.length === 3,
      () => `not all members report ${field}`,
    );
  const { config, context } = product({ directory, cluster });
  const diagnose = (options: { checks: ['members'] } | { checks: ['upgrade']; upgradeTo: string }) =>
    runDoctor(config.clusters['main']!, { by: 'operator', memory: { figures: {}, learned: {} }, ...options }, context());

  await untilAllReport(/"StorageVersion" : "3\.6/g);
  await cluster.etcdctl(['downgrade', 'enable', '3.5']);
  await untilAllReport(/"StorageVersion" : "3\.5/g);
  install('3.5');
  await cluster.members[2]!.stop();
  await cluster.members[2]!.restart();

  expect((await diagnose({ checks: ['members'] })).checks[0]?.findings).toMatchObject([
    {
      code: 'mixed-versions',
      measured: expect.stringMatching(/; a downgrade to etcd 3\.5 is in progress$/),
      remedy: 'Finish the downgrade: install etcd 3.5 on m1, m2, one member at a time. Take a backup first.',
    },
  ]);
  expect((await diagnose({ checks: ['upgrade'], upgradeTo: '3.6' })).checks[0]).toMatchObject({
    findings: [{ code: 'upgrade-unfinished', remedy: expect.stringMatching(/^finish the downgrade/) }],
    steps: expect.arrayContaining([expect.objectContaining({ commands: [expect.stringMatching(/etcdctl .*downgrade cancel$/)] })]),
  });

  await cluster.etcdctl(['downgrade', 'cancel'], { endpoints: [cluster.members[0]!.endpoint] });
  expect((await diagnose({ checks: ['members'] })).checks[0]?.findings).toMatchObject([
    { code: 'mixed-versions', remedy: expect.stringMatching(/^Upgrade m3 from 3\.5/) },
  ]);
});
