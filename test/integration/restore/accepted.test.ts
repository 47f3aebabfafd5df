// @programs etcd-3.6
/** A restored cluster keeps its old name. Its backups need no confirmation, and the older backups stay protected. */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startCluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { initialClusterOf, newSites, startRestored, type RestoredCluster, type Site } from '../../support/restore/restored-cluster.ts';
import { runWarden, startDaemon, type WardenResult } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

interface Listed {
  readonly backups: readonly { readonly id: string }[];
  readonly generations: readonly { readonly lineage: string; readonly clusterId: string; readonly accepted: boolean }[];
}

interface Checked {
  readonly outcome: string;
  readonly clusterId: string;
  readonly members: readonly { readonly name: string; readonly asRecorded: boolean | null }[];
  readonly reasons: readonly string[];
}

describe('a restored cluster under the name of the old one', () => {
  let directory: string;
  let sites: Site[];
  let subject: Product;
  let before: string;
  let first: string;
  let cluster: RestoredCluster;
  const warden = (...args: string[]): Promise<WardenResult> => runWarden([...args, '--config', subject.configPath, '--json']);
  const list = async (): Promise<Listed> => (await warden('list')).json<Listed>();

  beforeAll(async () => {
    directory = temporaryDirectory('restore-accepted');
    sites = await newSites(3, join(directory, 'members'));
    await using old = await startCluster({ minor: '3.6' });
    await old.fill({ keys: 100, valueBytes: 100 });
    before = (await old.members[0]!.status()).clusterId.toString(16);
    // Back up with coordination, so that the backup contains the lock of the process that took it.
    const settings = { retention: { keepLast: 1 } };
    await product({ directory, cluster: old, clusterOptions: settings }).backup();
    first = (await product({ directory, cluster: old, clusterOptions: settings }).backup()).id;
    subject = product({ directory, cluster: { endpoints: sites.map(({ client }) => client) }, clusterOptions: settings });
  });
  afterAll(async () => {
    await cluster?.stop();
    removeDirectory(directory);
  });

  /** Restores the same backup into the given directory. */
  async function restore(subdirectory: string, ...more: string[]): Promise<{ readonly clusterId: string; readonly token: string }> {
    mkdirSync(join(directory, subdirectory), { recursive: true });
    const flags = [
      '--member',
      'all',
      '--data-dir',
      join(directory, subdirectory, '{member}'),
      '--initial-cluster',
      initialClusterOf(sites),
    ];
    const result = await warden('restore', first, ...flags, ...more);
    expect(result.code, result.stdout + result.stderr).toBe(0);
    return JSON.parse(readFileSync(join(directory, subdirectory, 'm1.restore.json'), 'utf8')) as { clusterId: string; token: string };
  }

  async function check(...args: string[]): Promise<WardenResult> {
    return warden('restore', '--check', ...args);
  }

  test('the check reports `unreachable` until the members start, and then `restored`', async () => {
    const { clusterId, token } = await restore('members');
    // A second attempt is built and recorded in the stores, but never started.
    await restore('never', '--bump-revision', '2000000000');
    const early = await check('--timeout', '500ms');
    expect(early.code, early.stdout + early.stderr).toBe(1);
    expect(early.json()).toMatchObject({ error: { code: 'unreachable' } });

    cluster = await startRestored({ minor: '3.6', sites, token });
    const found = await check();
    expect(found.code, found.stdout + found.stderr).toBe(0);
    expect(found.json<Checked>()).toMatchObject({ outcome: 'restored', clusterId, reasons: [] });
    expect(found.json<Checked>().members.map(({ asRecorded }) => asRecorded)).toEqual([true, true, true]);
  });

  test('the check finds the record in the stores, next to the data directory or at --record, and prints a table without --json', async () => {
    for (const args of [
      ['--record', join(directory, 'members', 'm2.restore.json')],
      ['--data-dir', sites[2]!.dataDir],
    ]) {
      const result = await check(sites[0]!.client, ...args);
      expect(result.code, result.stdout + result.stderr).toBe(0);
    }
    const textResult = await runWarden(['restore', '--check', '--config', subject.configPath]);
    expect(textResult.code).toBe(0);
    expect(textResult.stdout).toMatch(/^restored: all 3 members of cluster \w+ have exactly the restored data from /);
    expect(textResult.stdout).toMatch(/m3 .*yes/);
  });

  test('the first backup is accepted automatically through the record of the running attempt, not of the one that never ran', async () => {
    const backupResult = await warden('backup');
    expect(backupResult.code, backupResult.stdout + backupResult.stderr).toBe(0);
    const { id, newGeneration } = backupResult.json<{ id: string; newGeneration: { reason: string; accepted: boolean } }>();
    expect(newGeneration).toMatchObject({
      accepted: true,
      reason: expect.stringMatching(/the cluster ID is .*it was restored on .* from/) as string,
    });
    const { clusterId } = JSON.parse(readFileSync(join(directory, 'members', 'm1.restore.json'), 'utf8')) as { clusterId: string };
    expect((await list()).generations).toMatchObject([
      { clusterId: before, accepted: true },
      { clusterId, accepted: true },
    ]);
    // The newest verified backup of the old cluster is kept until an operator releases it.
    expect((await warden('backup', '--prune')).code).toBe(0);
    const left = (await list()).backups.map((backup) => backup.id);
    expect(left).toContain(first);
    expect(left).not.toContain(id);
    // After clients write and compact, the check proves less, and the exit code reports that.
    await cluster.etcdctl(['put', 'key', 'value']);
    await cluster.etcdctl(['compact', String((await cluster.members[0]!.status()).revision)]);
    const late = await check();
    expect(late.code, late.stdout).toBe(3);
    expect(late.json<Checked>()).toMatchObject({
      outcome: 'agreed',
      members: [{ asRecorded: null }, { asRecorded: null }, { asRecorded: null }],
    });
  });

  test('a cluster that no restore announced is still refused', async () => {
    await using foreignCluster = await startCluster({ minor: '3.6' });
    const config = product({
      directory: join(directory, 'stranger'),
      cluster: foreignCluster,
      clusterOptions: { coordinate: false },
      options: { stores: { disk: { type: 'local', path: subject.disk } } },
    });
    const refused = await runWarden(['backup', '--config', config.configPath, '--json']);
    expect(refused.code, refused.stdout).toBe(14);
    const foreign = await runWarden(['restore', '--check', '--config', config.configPath, '--json']);
    expect(foreign.code, foreign.stdout).toBe(13);
    expect(foreign.json()).toMatchObject({
      error: { code: 'verification-failed', message: expect.stringContaining('which no known restore created') as string },
    });
  });

  test('a daemon backs up the restored cluster without an alert, and the backups belong to the new generation', async () => {
    await cluster.stop();
    const { clusterId, token } = await restore('third', '--bump-revision', '3000000000');
    cluster = await startRestored({
      minor: '3.6',
      sites: sites.map((site) => ({ ...site, dataDir: join(directory, 'third', site.name) })),
      token,
    });
    await using daemon = await startDaemon({
      clusters: { main: { endpoints: sites.map(({ client }) => client), backup: { schedule: '* * * * * *' } } },
      stores: { disk: { type: 'local', path: subject.disk } },
    });
    await until(
      async () => ((await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })) ?? 0) > 0,
      () => daemon.output(),
      { everyMs: 200 },
    );
    expect(await daemon.metric('etcd_warden_generation_unaccepted')).toBe(0);
    expect(daemon.output()).toContain('as announced by a restore');
    expect(daemon.output()).not.toContain('accept-cluster');
    expect((await daemon.get('/readyz')).body).not.toContain('generation-unaccepted');
    await daemon.stop();
    const { generations } = await list();
    expect(generations.at(-1)).toMatchObject({ clusterId, accepted: true });
    expect(generations).toHaveLength(3);
  });
});
