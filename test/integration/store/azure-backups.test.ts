// @programs etcd-3.6
/** Runs the full lifecycle of backups in Azure, as an operator would. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startAzurite, type Azurite } from '../../support/stores/azurite.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

let directory: string;
let cluster: Cluster;
let azurite: Azurite;
beforeAll(async () => {
  directory = temporaryDirectory('azure-backups');
  [cluster, azurite] = await Promise.all([startCluster({ minor: '3.6' }), startAzurite()]);
  await azurite.createContainer('etcd');
  // The database exceeds 5 MiB, so that it is uploaded in blocks.
  await cluster.fill({ keys: 1000, valueBytes: 10_000, prefix: '/data/', compressible: false });
  await cluster.etcdctl(['put', '/app/settings', 'as it was']);
});
afterAll(async () => {
  await Promise.all([cluster?.stop(), azurite?.stop()]);
  removeDirectory(directory);
});

test('a backup in Azure is listed, verified, read, pruned and restored', async () => {
  const config = join(directory, 'config.json');
  const store = { type: 'azure', container: 'etcd', prefix: 'production', endpoint: azurite.endpoint, accountKey: azurite.key };
  const retention = { keepLast: 1, keepHourly: 0, keepDaily: 0, keepWeekly: 0, keepMonthly: 0, keepYearly: 0 };
  const clusters = { main: { endpoints: cluster.endpoints, retention } };
  writeFileSync(config, JSON.stringify({ clusters, stores: { offsite: store }, stateDir: join(directory, 'state') }), { mode: 0o600 });
  const run = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess([...args, '--config', config]);
    expect(code, `${args.join(' ')}: ${stdout}\n${stderr}`).toBe(0);
    expect(stdout + stderr).not.toContain(azurite.key);
    return stdout;
  };
  expect(await run('config', 'check', '--connect')).toContain('offsite (azure://etcd/production): OK');
  await run('backup');
  await run('backup');
  expect(await run('list')).toContain('offsite');
  await run('verify', '--all');
  expect(await run('get', 'latest', '/app/settings')).toContain('as it was');
  expect(await run('prune')).toContain('1 of 2 removed');
  await run('restore', 'latest', '--data-dir', join(directory, 'restored'));
  expect(existsSync(join(directory, 'restored/member/snap/db'))).toBe(true);
});
