// @programs etcd-3.6
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { variants } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { until } from '../../support/processes.ts';
import { product, type Product } from '../../support/product.ts';
import { runWarden, startDaemon, WARDEN } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { canMount } from '../store/run-child.ts';

let cluster: Cluster;
let directory: string;
let of: Product;

beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 10, valueBytes: 100, seed: 1 });
});
afterAll(() => cluster?.stop());
beforeEach(() => {
  directory = temporaryDirectory('missing');
  of = product({
    directory,
    cluster,
    clusterOptions: { backup: { schedule: '*/2 * * * * *', retryDelay: '100ms' }, retention: { keepLast: 100 } },
  });
  return () => removeDirectory(directory);
});

const manifests = (at = of.disk): string[] => {
  const main = join(at, 'main');
  return existsSync(main) ? readdirSync(main).filter((name) => name.endsWith('.json')) : [];
};

describe('the directory of a local store is missing', () => {
  test.each(variants(['empty'], ['gone']))(
    '%s: backups fail and the daemon is not ready, and both recover automatically when the directory is back',
    async (how) => {
      const { clusters, stores, stateDir } = parse(readFileSync(of.configPath, 'utf8')) as Record<string, unknown>;
      await using daemon = await startDaemon({ clusters, stores, stateDir });
      const done = async (outcome: string): Promise<number> => (await daemon.metric('etcd_warden_backups_total', { outcome })) ?? 0;
      await until(async () => (await done('complete')) >= 2 && (await daemon.get('/readyz')).status === 200, daemon.output);

      renameSync(of.disk, `${of.disk}-away`);
      // A link to another directory stands for the mount point: it is not where the backups were.
      if (how === 'empty') symlinkSync(temporaryDirectory('mount-point'), of.disk);
      // Metrics are up to a second old. Once they show a failure, they include every earlier backup.
      await until(async () => (await done('failed')) > 0 && (await daemon.get('/readyz')).body.includes('store-missing'), daemon.output);
      expect((await daemon.get('/readyz')).status).toBe(503);
      const [complete, failed] = [await done('complete'), await done('failed')];
      await until(async () => (await done('failed')) >= failed + 2, daemon.output);
      expect(await done('complete')).toBe(complete);
      expect(existsSync(of.disk)).toBe(how === 'empty');
      expect(manifests()).toEqual([]);
      // Every other process with the same state directory also detects the missing store.
      const backup = (): ReturnType<typeof runWarden> => runWarden(['backup', '--config', of.configPath, '--json']);
      let concurrent = await backup();
      // Exit code 11 means that the daemon is currently attempting a backup itself.
      await until(async () => concurrent.code !== 11 || ((concurrent = await backup()), false), daemon.output);
      expect(concurrent.code).toBe(1);
      expect(concurrent.stderr + concurrent.stdout).toContain(
        `etcd-warden accept-store ${of.disk} --state-dir ${join(directory, 'state')}`,
      );

      if (how === 'empty') rmSync(of.disk, { recursive: true });
      const before = manifests(`${of.disk}-away`);
      renameSync(`${of.disk}-away`, of.disk);
      await until(async () => (await done('complete')) >= complete + 2 && (await daemon.get('/readyz')).status === 200, daemon.output);
      await daemon.stop();
      expect(manifests()).toEqual(expect.arrayContaining(before));
      expect(manifests().length).toBeGreaterThan(before.length);
    },
  );

  test('the command suggested by the error starts an empty store, even without a configuration', async () => {
    const fresh = ['--cluster', 'main', '--endpoints', cluster.endpoints.join(','), '--state-dir', join(directory, 'state')];
    const backup = (): ReturnType<typeof runWarden> => runWarden(['backup', '--to', of.disk, ...fresh]);
    expect((await backup()).code).toBe(0);
    rmSync(of.disk, { recursive: true });
    const refused = await backup();
    expect(refused.code).toBe(1);
    const [, command = ''] = /etcd-warden (accept-store \S+ --state-dir \S+)/.exec(refused.stderr) ?? [];
    const accepted = await runWarden(command.split(' '));
    expect(accepted.code, accepted.stderr).toBe(0);
    expect((await backup()).code).toBe(0);
    expect(manifests()).toHaveLength(1);
    expect((await runWarden(['accept-store', '/nowhere', '--state-dir', join(directory, 'state')])).code).toBe(10);
  });

  test('an emptied directory is not missing: a single run reports the loss once, and stores a backup', async () => {
    const metrics = join(directory, 'warden.prom');
    const run = (): ReturnType<typeof runWarden> => runWarden(['run', '--once', '--config', of.configPath, '--metrics-file', metrics]);
    const { id } = await of.backup();
    rmSync(of.disk, { recursive: true });
    mkdirSync(of.disk);
    // A plain file may have a name that a cluster could have.
    writeFileSync(join(of.disk, 'notes'), '');
    const { stdout: findings } = await runWarden(['doctor', '--config', of.configPath, '--json']);
    expect(findings).toContain(`${of.disk} was emptied`);
    expect(findings).not.toContain('store-refuses');
    const first = await run();
    expect(first.code, first.stdout).toBe(0);
    expect(first.stdout).toContain(`${of.disk} was emptied: it held the backup ${id}`);
    expect(readFileSync(metrics, 'utf8')).toMatch(/^etcd_warden_finding\{.*code="backups-lost".*\} 1$/m);
    expect(manifests()).toHaveLength(1);
    expect((await run()).stdout).not.toContain('was emptied');
  });

  test.runIf(canMount)('backups that a mount point hides are listed, and the suggested way to reach them works', () => {
    const warden = (...args: string[]): string => [process.execPath, WARDEN, ...args].map((arg) => `'${arg}'`).join(' ');
    const backup = `${warden('backup', '--config', of.configPath)} 2>&1`;
    mkdirSync(of.disk);
    mkdirSync(join(directory, 'mnt'));
    // The script runs in its own namespace, where this user may mount. The state directory starts empty, and the disk starts unmounted.
    const script = [
      `set -e; ${backup}; echo; echo MOUNTED`,
      `mount -t tmpfs tmpfs '${of.disk}'`,
      // The disk has its own backups.
      `mkdir -p '${of.disk}/main'; for each in '${join(directory, 'other')}'/main/*; do cp "$each" '${of.disk}/main'; done`,
      backup,
      `echo REACHED; mount --bind '${directory}' '${join(directory, 'mnt')}'; ls '${join(directory, 'mnt/backups/main')}'`,
    ].join('\n');
    const otherBackup = spawnSync(
      process.execPath,
      [
        WARDEN,
        'backup',
        '--endpoints',
        cluster.endpoints.join(','),
        '--cluster',
        'main',
        '--to',
        join(directory, 'other'),
        '--state-dir',
        join(directory, 'state-2'),
      ],
      { encoding: 'utf8' },
    );
    expect(otherBackup.status, otherBackup.stderr).toBe(0);
    const { stdout, stderr, status } = spawnSync('unshare', ['-rm', 'sh', '-c', script], { encoding: 'utf8', timeout: 120_000 });
    expect(status, stdout + stderr).toBe(0);
    const [, after = ''] = stdout.split('MOUNTED');
    const [output = '', reached = ''] = after.split('REACHED');
    const lost = /^(\S+)\.r\d+\.json$/m.exec(reached)?.[1];
    expect(lost).toBeDefined();
    expect(output).toContain('a mount point hides these backups');
    expect(output).toContain(lost);
    expect(output).toContain(`mount --bind ${directory} /mnt`);
  });
});
