// @programs etcd-3.6
/** The daemon runs drills on schedule, reports their results, and leaves no etcd running, however it exits. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { processesWith, until } from '../../support/processes.ts';
import { startDaemon, type WardenConfig } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

const etcd = program('etcd', '3.6');
let cluster: Cluster;
let directory: string;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 40, valueBytes: 100, seed: 4 });
});
afterAll(() => cluster.stop());
beforeEach(() => {
  directory = temporaryDirectory('daemon-drill');
  return () => removeDirectory(directory);
});

function config(drill: Readonly<Record<string, unknown>>): WardenConfig {
  return {
    clusters: {
      main: {
        endpoints: cluster.endpoints,
        coordinate: false,
        backup: { schedule: DISTANT_SCHEDULE, stores: ['disk'] },
        drill: { schedule: '* * * * * *', sharedDisk: true, etcd, ...drill },
      },
    },
    stores: { disk: { type: 'local', path: join(directory, 'backups') } },
    stateDir: join(directory, 'state'),
  };
}

test('the daemon runs drills on schedule and is not ready after a failed drill, even after a restart', async () => {
  {
    await using daemon = await startDaemon(config({}));
    const count = (outcome: string): Promise<number | undefined> => daemon.metric('etcd_warden_drills_total', { outcome, store: 'disk' });
    await until(
      async () => ((await count('ok')) ?? 0) >= 2,
      () => `no drills:\n${daemon.output()}`,
      { timeoutMs: 120_000 },
    );
    expect(await daemon.metric('etcd_warden_drill_last_success_timestamp_seconds', { level: 'started' })).toBeGreaterThan(
      Date.now() / 1000 - 300,
    );
    expect(await daemon.metric('etcd_warden_drill_recovery_seconds')).toBeGreaterThan(0);
    expect(await daemon.metric('etcd_warden_drill_overdue')).toBe(0);
    expect((await daemon.get('/readyz')).status).toBe(200);
    expect(readFileSync(join(directory, 'state/drills/main.json'), 'utf8')).toContain('"outcome":"ok"');
    const data = join(
      directory,
      'backups/main',
      readdirSync(join(directory, 'backups/main')).find((name) => name.endsWith('.db.zst'))!,
    );
    const bytes = readFileSync(data);
    bytes[bytes.length - 100]! ^= 1;
    writeFileSync(data, bytes);
    await until(
      async () => (await daemon.metric('etcd_warden_drill_failed')) === 1,
      () => `the damage was not detected:\n${daemon.output()}`,
      { timeoutMs: 120_000 },
    );
    const ready = await daemon.get('/readyz');
    expect(ready.status).toBe(503);
    expect(ready.body).toContain('drill-failed');
  }
  await using restarted = await startDaemon(config({ schedule: DISTANT_SCHEDULE }));
  await until(
    async () => (await restarted.get('/readyz')).body.includes('drill-failed'),
    () => `the failed drill was lost in the restart:\n${restarted.output()}`,
  );
});

test('a daemon killed with SIGKILL during a drill leaves no etcd process or directory behind', async () => {
  const slow = join(directory, 'slow');
  writeFileSync(slow, `#!/bin/sh\n[ "$1" = --version ] || sleep 5\nexec ${etcd} "$@"\n`, { mode: 0o755 });
  const parent = join(directory, 'state/drill');
  await using daemon = await startDaemon(config({ etcd: slow }));
  await until(
    () => existsSync(parent) && readdirSync(parent).some((name) => existsSync(join(parent, name, 'etcd.pid'))),
    () => `no drill:\n${daemon.output()}`,
    { timeoutMs: 120_000 },
  );
  daemon.kill('SIGKILL');
  await daemon.done;
  await until(
    () => processesWith(parent).length === 0 && readdirSync(parent).length === 0,
    () => `left: ${readdirSync(parent).join(', ')}; ${processesWith(parent).join(', ')}`,
  );
});
