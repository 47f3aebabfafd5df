// @programs etcd-3.6
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { FINDINGS } from '../../../src/telemetry/findings/findings.ts';
import { STABLE_LEADER, startCluster, type Cluster } from '../../support/etcd/cluster.ts';
import { freePorts, until } from '../../support/processes.ts';
import { runWarden, startDaemon, type Daemon } from '../../support/run-warden.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

const TOKEN = 'correct-horse-battery-staple';
let cluster: Cluster;
let directory: string;
let api: string;

beforeAll(async () => {
  directory = temporaryDirectory('doctor');
  writeFileSync(join(directory, 'token'), TOKEN);
  const [port] = await freePorts(1);
  api = `127.0.0.1:${port}`;
  cluster = await startCluster({ minor: '3.6', members: 3, quotaBackendBytes: 10 * 1024 ** 3, flags: STABLE_LEADER });
});
afterAll(async () => {
  await cluster?.[Symbol.asyncDispose]();
  removeDirectory(directory);
});

const config = (): Record<string, unknown> => ({
  stateDir: join(directory, 'state'),
  api: { listen: api, tokenFile: join(directory, 'token') },
  // All other work is disabled, because each job starts a process.
  clusters: {
    main: {
      endpoints: cluster.endpoints,
      doctor: { schedule: '*/15 * * * *' },
      backup: { schedule: 'off' },
      verify: { schedule: 'off' },
      drill: { schedule: 'off' },
      maintenance: { enabled: false },
      retention: { keepLast: 2 },
    },
  },
  stores: { local: { type: 'local', path: join(directory, 'store') } },
});

async function fetchStatus(name: string): Promise<Record<string, unknown>> {
  const response = await fetch(`http://${api}/api/v1/status`, { headers: { authorization: `Bearer ${TOKEN}` } });
  return ((await response.json()) as { clusters: Record<string, Record<string, unknown>> }).clusters[name]!;
}

async function waitForFinding(daemon: Daemon, code: string): Promise<void> {
  await until(
    async () => (await daemon.metric('etcd_warden_finding', { cluster: 'main', code })) === 1,
    () => `no finding ${code}:\n${daemon.output()}`,
    { everyMs: 250, timeoutMs: 120_000 },
  );
}

test('the daemon finds a large quota, a former cluster, and a new leader', async () => {
  const former = ['backup', '--cluster', 'former', '--endpoints', cluster.endpoints.join(','), '--to', join(directory, 'store')];
  expect(await runWarden(former)).toMatchObject({ code: 0 });
  {
    await using daemon = await startDaemon(config());
    await waitForFinding(daemon, 'quota-large');
    expect(await fetchStatus('main')).toMatchObject({
      examination: { findings: expect.arrayContaining([expect.objectContaining({ code: 'quota-large' })]) as unknown },
      leaderChanges: { lastDay: 0 },
    });
    await until(
      async () => (await daemon.get('/')).body.includes('former'),
      () => `the page does not show the other cluster:\n${daemon.output()}`,
      { everyMs: 250, timeoutMs: 120_000 },
    );
    expect((await daemon.get('/')).body).toContain(FINDINGS['quota-large'].title.slice(1));
    expect(await daemon.stop()).toMatchObject({ code: 0 });
  }
  const [leader, [transferee]] = [await cluster.leader(), await cluster.followers()];
  const { memberId } = await transferee!.status();
  await cluster.etcdctl(['move-leader', memberId.toString(16)], { endpoints: [leader.direct] });
  await using daemon = await startDaemon(config());
  await until(
    async () => (await daemon.metric('etcd_warden_etcd_leader_changes_total', { cluster: 'main' })) === 1,
    () => `no leader change:\n${daemon.output()}`,
    { timeoutMs: 120_000 },
  );
  expect(daemon.log()).toContainEqual(
    expect.objectContaining({ message: 'etcd has a new leader', before: leader.name, now: transferee!.name, lastDay: 1 }),
  );
  const { stdout } = await runWarden(['status', '--config', daemon.configFile]);
  expect(stdout).toContain(`leader ${transferee!.name}, 1 leader change in the last day`);
});

test('the page shows within seconds that a member died, and what to do', async () => {
  await using daemon = await startDaemon(config());
  await daemon.get('/');
  const [follower] = await cluster.followers();
  await follower!.kill();
  await until(
    async () => (await daemon.get('/')).body.includes(`Start member ${follower!.name}`),
    () => `the page does not show what to do:\n${daemon.output()}`,
    { everyMs: 1_000, timeoutMs: 30_000 },
  );
  await follower!.restart();
});
