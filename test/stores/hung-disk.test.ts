// @programs etcd-3.6
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parseKey } from '../../src/format/object-keys.ts';
import { startCluster } from '../support/etcd/cluster.ts';
import { canFreeze, mountDisk } from '../support/stores/hung-disk.ts';
import { until } from '../support/processes.ts';
import { runWarden, startDaemon } from '../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

/** These tests are not part of `npm test`, because the disk hangs for a minute. */
test.skipIf(!canFreeze)('a hung disk affects only its own store, which catches up when the disk responds again', async () => {
  const directory = temporaryDirectory('hung');
  const stateDir = join(directory, 'state');
  const cluster = await startCluster({ minor: '3.6', members: 1 });
  await using disk = await mountDisk(200);
  const [bad, good] = [join(disk.path, 'bad'), join(directory, 'good')];
  const backup = { schedule: '*/10 * * * * *' };
  const endpoints = cluster.endpoints;
  const config = {
    stateDir,
    log: { format: 'json' },
    daemon: { grace: '20s' },
    clusters: {
      both: { endpoints, keyPrefix: '/both/', backup: { ...backup, stores: ['bad', 'good'] }, retention: { keepLast: 50 } },
      well: { endpoints, keyPrefix: '/well/', backup: { ...backup, stores: ['good'] }, retention: { keepLast: 50 } },
    },
    stores: { bad: { type: 'local', path: bad }, good: { type: 'local', path: good } },
  };
  const backups = (store: string, name: string): string[] => {
    const at = join(store, name);
    const names = existsSync(at) ? readdirSync(at) : [];
    return names.flatMap((file) => {
      const key = parseKey(`${name}/${file}`);
      return key?.type === 'manifest' ? [key.id] : [];
    });
  };
  try {
    await using daemon = await startDaemon(config);
    await until(
      () => backups(bad, 'both').length > 0 && backups(good, 'well').length > 0,
      () => daemon.output(),
      { timeoutMs: 120_000 },
    );
    await disk.freeze();
    const before = { both: backups(good, 'both').length, well: backups(good, 'well').length };
    await until(
      () => backups(good, 'well').length >= before.well + 3 && backups(good, 'both').length >= before.both + 2,
      () => `no backups while a disk hangs:\n${daemon.output()}`,
      { timeoutMs: 120_000 },
    );
    await until(
      async () => (await daemon.get('/readyz')).body.includes('store-hangs'),
      () => `/readyz does not report the hung disk:\n${daemon.output()}`,
      { timeoutMs: 60_000 },
    );
    const [held] = backups(good, 'both');
    const hold = await runWarden(['hold', held!, '--cluster', 'both', '--config', daemon.configFile, '--json']);
    expect(hold.json()).toMatchObject({
      stores: expect.arrayContaining([expect.objectContaining({ store: 'bad', error: expect.anything() })]),
    });

    // The disk stays frozen, so a daemon that waited for processes in uninterruptible sleep would never exit.
    expect((await daemon.stop()).code).toBe(0);

    await disk.resume();
    await using next = await startDaemon(config);
    await until(
      () => backups(good, 'both').every((id) => backups(bad, 'both').includes(id)),
      () => `the disk has not caught up:\n${next.output()}`,
      { timeoutMs: 120_000 },
    );
  } finally {
    await disk.resume();
    await cluster.stop();
    removeDirectory(directory);
  }
});

test.skipIf(!canFreeze)('a hung disk stops change log recording only for the clusters that write their changes to it', async () => {
  const directory = temporaryDirectory('hung-changes');
  const cluster = await startCluster({ minor: '3.6', members: 1 });
  await using disk = await mountDisk(120);
  const [bad, good] = [join(disk.path, 'bad'), join(directory, 'good')];
  const recorded = (store: string, changes: string) => ({
    endpoints: cluster.endpoints,
    coordinate: false,
    backup: { schedule: 'off', stores: [store] },
    changes: { keep: '1h', every: '1s', folder: changes },
  });
  /** Counts the change log segments in a store, or in the local directory where they wait for upload. */
  const count = (at: string): number =>
    existsSync(at) ? readdirSync(at, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.zst')).length : 0;
  try {
    await using daemon = await startDaemon({
      stateDir: join(directory, 'state'),
      daemon: { grace: '20s' },
      clusters: {
        well: recorded('good', join(directory, 'changes')),
        store: recorded('bad', join(directory, 'changes')),
        folder: recorded('good', join(disk.path, 'changes')),
      },
      stores: { bad: { type: 'local', path: bad }, good: { type: 'local', path: good } },
    });
    const [well, store, inDirectory] = [join(good, 'well/changes'), join(bad, 'store/changes'), join(good, 'folder/changes')];
    /** Writes until every path has more segments. */
    const grow = async (...paths: string[]): Promise<void> => {
      const before = paths.map(count);
      await until(
        async () => {
          await cluster.etcdctl(['put', 'a', 'b']);
          return paths.every((path, index) => count(path) > before[index]!);
        },
        () => `no new segments in at least one of ${paths.join(', ')}:\n${daemon.output()}`,
        { timeoutMs: 60_000, everyMs: 500 },
      );
    };
    await grow(well, store, inDirectory);
    await disk.freeze();
    for (let round = 0; round < 5; round += 1) await grow(well, join(directory, 'changes/store'));
    await disk.resume();
    await grow(well, store, inDirectory);
    expect((await daemon.stop()).code).toBe(0);
  } finally {
    await disk.resume();
    await cluster.stop();
    removeDirectory(directory);
  }
});
