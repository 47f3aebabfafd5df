// @programs etcd-3.6
import { existsSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { expireLease, LEADER, LOCK } from '../../support/etcd/leases.ts';
import { freePorts, processesWith, until } from '../../support/processes.ts';
import { runWarden, startDaemon, type Daemon } from '../../support/run-warden.ts';
import { temporaryDirectory, removeDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

let cluster: Cluster;
let directory: string;
beforeAll(async () => {
  cluster = await startCluster({ minor: '3.6', members: 1 });
  await cluster.fill({ keys: 200, valueBytes: 1000, seed: 3 });
});
afterAll(() => cluster[Symbol.asyncDispose]());

/** Schedules a backup every second into a temporary directory. A slot is skipped while the previous run is in progress. */
function config(part: Record<string, unknown> = {}, backup: Record<string, unknown> = {}): Record<string, unknown> {
  return {
    clusters: {
      main: {
        endpoints: cluster.endpoints,
        backup: { schedule: '* * * * * *', stores: ['local'], jitter: '0s', ...backup },
        retention: { keepLast: 2 },
      },
    },
    stores: { local: { type: 'local', path: join(directory, 'store') } },
    ...part,
  };
}

async function backups(daemon: Daemon, atLeast: number): Promise<void> {
  await until(
    async () => ((await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })) ?? 0) >= atLeast,
    () => `fewer than ${atLeast} backups:\n${daemon.output()}`,
  );
}

const manifests = (): string[] => readdirSync(join(directory, 'store', 'main')).filter((name) => name.endsWith('.json'));

describe('the daemon, with a real etcd', () => {
  beforeAll(() => (directory = temporaryDirectory('daemon-test')));
  afterAll(() => removeDirectory(directory));

  test('backs up on schedule, prunes after each backup, becomes ready, and exits cleanly on SIGTERM', async () => {
    await using daemon = await startDaemon(config());
    await backups(daemon, 4);
    await until(
      async () => manifests().length <= 2 + 1,
      () => `not pruned: ${manifests().join(' ')}\n${daemon.output()}`,
    );
    const ready = await daemon.get('/readyz');
    expect({ status: ready.status, body: JSON.parse(ready.body) }).toMatchObject({
      status: 200,
      body: { ready: true, clusters: { main: { role: 'leader' } } },
    });
    await until(
      async () => (await daemon.metric('etcd_warden_etcd_members', { state: 'reachable' })) === 1,
      () => daemon.output(),
    );
    expect(await daemon.metric('etcd_warden_backup_last_revision')).toBeGreaterThan(1);
    const result = await daemon.stop();
    expect({ code: result.code, signal: result.signal }).toEqual({ code: 0, signal: null });
    const listed = await runWarden(['list', '--from', join(directory, 'store'), '--json']);
    expect(listed.code).toBe(0);
  });

  test('starts and takes backups after its state directory was corrupted or deleted', async () => {
    const stateDir = join(directory, 'state');
    {
      await using daemon = await startDaemon(config({ stateDir }));
      await backups(daemon, 1);
      await daemon.stop();
    }
    expect(readdirSync(join(stateDir, 'schedule'))).toEqual(['main.json']);
    for (const corrupt of [
      () => writeFileSync(join(stateDir, 'schedule', 'main.json'), '{"schema":99}'),
      () => rmSync(stateDir, { recursive: true }),
    ]) {
      corrupt();
      await using daemon = await startDaemon(config({ stateDir }));
      await backups(daemon, 1);
      expect((await daemon.stop()).code).toBe(0);
    }
  });

  test('only one of two daemons takes backups, while the standby logs its role and takes over in time', async () => {
    await using first = await startDaemon(config());
    await backups(first, 1);
    await using second = await startDaemon(config());
    await until(
      () => Promise.resolve(second.output().includes('standby: another daemon takes the backups')),
      () => second.output(),
    );
    await backups(first, 3);
    expect((await second.metric('etcd_warden_backups_total')) ?? 0).toBe(0);
    expect(await second.metric('etcd_warden_leader', { cluster: 'main' })).toBe(0);
    expect(JSON.parse((await second.get('/readyz')).body)).toMatchObject({ clusters: { main: { role: 'standby' } } });
    await first.stop();
    await backups(second, 1);
    expect(await second.metric('etcd_warden_leader', { cluster: 'main' })).toBe(1);
    await second.stop();
    const slots = [...first.log(), ...second.log()].filter((line) => line['message'] === 'backup complete').map((line) => line['id']);
    expect(new Set(slots).size).toBe(slots.length);
  });

  test('SIGHUP applies a valid configuration, and logs the problems of an invalid one while keeping the old one', async () => {
    await using daemon = await startDaemon(config({}, { schedule: DISTANT_SCHEDULE }));
    await backups(daemon, 0);
    daemon.reload({ ...config(), clusters: { main: { endpoints: [], backupp: {} } } });
    await until(
      () => Promise.resolve(daemon.output().includes('the old one stays in effect')),
      () => daemon.output(),
    );
    expect(daemon.output()).toMatch(/backupp/);
    // Metrics are rendered at most once per second.
    await until(async () => (await daemon.metric('etcd_warden_config_reload_failed')) === 1, 'the metrics do not show the failed reload');
    expect((await daemon.get('/healthz')).status).toBe(200);
    daemon.reload(config());
    await backups(daemon, 2);
    await until(
      async () => (await daemon.metric('etcd_warden_config_reload_failed')) === 0,
      'the metrics do not show the successful reload',
    );
    await daemon.stop();
  });

  test('the API starts a backup and reports its outcome, and the token appears in no log or process list', async () => {
    const token = 'a-long-and-random-token-of-this-test';
    const tokenFile = join(directory, 'token');
    writeFileSync(tokenFile, `${token}\n`, { mode: 0o600 });
    const [port] = await freePorts(1);
    await using daemon = await startDaemon(
      config({ api: { listen: `127.0.0.1:${port}`, tokenFile } }, { schedule: DISTANT_SCHEDULE, catchUp: '0s' }),
    );
    const call = async (method: string, path: string): Promise<{ status: number; body: Record<string, unknown> }> => {
      const response = await fetch(`http://127.0.0.1:${port}/api/v1${path}`, { method, headers: { authorization: `Bearer ${token}` } });
      return { status: response.status, body: (await response.json()) as Record<string, unknown> };
    };
    let started = await call('POST', '/clusters/main/backup');
    // The probes respond shortly before the clusters are set up.
    for (; started.status === 503; started = await call('POST', '/clusters/main/backup'))
      expect(started.body).toMatchObject({ error: { code: 'starting' } });
    expect(started.status).toBe(202);
    const job = String(started.body['job']);
    await until(
      async () => (await call('GET', `/jobs/${job}`)).body['state'] === 'done',
      () => daemon.output(),
    );
    expect((await call('GET', `/jobs/${job}`)).body).toMatchObject({ verb: 'backup', result: { outcome: 'complete' }, error: null });
    expect((await call('GET', '/status')).body).toMatchObject({ clusters: { main: { role: 'leader' } } });
    expect(processesWith(daemon.configFile)).not.toEqual([]);
    expect(processesWith(token)).toEqual([]);
    await daemon.stop();
    expect(daemon.output()).not.toContain(token);
  });

  test('backups of a cluster that is down fail with a reason and are retried, and the daemon keeps running', async () => {
    const [port] = await freePorts(1);
    const down = {
      endpoints: [`http://127.0.0.1:${port}`],
      backup: { schedule: '* * * * * *', stores: ['local'], retries: 1, retryDelay: '1s', jitter: '0s' },
    };
    const both = config();
    await using daemon = await startDaemon({ ...both, clusters: { ...(both['clusters'] as object), down } });
    await backups(daemon, 2);
    await until(
      async () => ((await daemon.metric('etcd_warden_backup_failures_total', { cluster: 'down' })) ?? 0) >= 2,
      () => daemon.output(),
    );
    const ready = await daemon.get('/readyz');
    expect(ready.status).toBe(503);
    expect(JSON.parse(ready.body)).toMatchObject({ reasons: [{ cluster: 'down', code: 'no-backup' }] });
    expect((await daemon.get('/healthz')).status).toBe(200);
    await daemon.stop();
  });

  test('a job that is killed externally fails the backup, which is retried, and the daemon survives', async () => {
    await using daemon = await startDaemon(config({}, { retries: 3, retryDelay: '1s' }));
    await until(
      () => {
        for (const child of childrenOf(daemon.pid)) process.kill(child, 'SIGKILL');
        return Promise.resolve(daemon.output().includes('SIGKILL'));
      },
      () => daemon.output(),
    );
    const before = (await daemon.metric('etcd_warden_backups_total', { outcome: 'complete' })) ?? 0;
    await expireLease(cluster, LOCK);
    await backups(daemon, before + 1);
    await daemon.stop();
  });

  test('a daemon killed with SIGKILL leaves no job running', async () => {
    await using daemon = await startDaemon(config());
    let children: number[] = [];
    await until(
      () => {
        children = childrenOf(daemon.pid);
        return Promise.resolve(children.length > 0);
      },
      () => daemon.output(),
    );
    daemon.kill('SIGKILL');
    await daemon.done;
    await until(
      () => Promise.resolve(children.every((pid) => !alive(pid))),
      () => `jobs ${children.join(', ')} are still running`,
    );
    await expireLease(cluster, LEADER, LOCK);
  });

  test('a daemon evicted during a backup leaves nothing visible, and its overlapping replacement takes the slot', async () => {
    rmSync(join(directory, 'store'), { recursive: true, force: true });
    const slow = config({}, { maxRate: '5KiB' }); // 200 kB take 40 s, which exceeds the grace period of a pod and the startup time of another daemon.
    const quick = config();
    await using evicted = await startDaemon(slow);
    await until(
      () => Promise.resolve(evicted.output().includes('member chosen')),
      () => evicted.output(),
    );
    await using replacement = await startDaemon(quick);
    evicted.kill('SIGTERM');
    await until(
      () => Promise.resolve(evicted.output().includes('"message":"stopping"')),
      () => evicted.output(),
    );
    const refused = await evicted.get('/readyz');
    expect(JSON.parse(refused.body)).toMatchObject({
      ready: false,
      reasons: expect.arrayContaining([expect.objectContaining({ code: 'stopping' })]) as unknown,
    });
    await new Promise((resolve) => setTimeout(resolve, 2_000)); // The kubelet, not the daemon, decides how much of the grace period remains.
    evicted.kill('SIGKILL');
    await evicted.done;
    const visible = existsSync(join(directory, 'store', 'main')) ? manifests() : [];
    expect(visible).toEqual([]);
    await expireLease(cluster, LEADER, LOCK);
    await backups(replacement, 1);
    const { backups: listed } = (await runWarden(['list', '--from', join(directory, 'store'), '--json'])).json<{
      backups: { state: string }[];
    }>();
    expect(listed.every(({ state }) => state === 'complete')).toBe(true);
    expect(listed.length).toBeGreaterThan(0);
    await replacement.stop();
  });

  test('fails to start with exit code 1 and an explanation if its port is in use', async () => {
    await using daemon = await startDaemon(config());
    const taken = join(directory, 'taken.yaml');
    writeFileSync(
      taken,
      JSON.stringify({ ...config({ stateDir: join(directory, 'state-2') }), http: { listen: daemon.url.replace('http://', '') } }),
    );
    const second = await runWarden(['run', '--config', taken]);
    expect(second.code).toBe(1);
    expect(second.stderr).toMatch(/http\.listen: cannot listen on .*: the address is already in use/);
    await daemon.stop();
  });
});

function childrenOf(pid: number): number[] {
  try {
    return readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim().split(' ').filter(Boolean).map(Number);
  } catch {
    return [];
  }
}

function alive(pid: number): boolean {
  try {
    return !/^State:\s+Z/m.test(readFileSync(`/proc/${pid}/status`, 'utf8'));
  } catch {
    return false;
  }
}
