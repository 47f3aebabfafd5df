// @programs etcd-3.6
/** Other hosts run a different cluster, which has a quorum. Only m3 has the real data. */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { program } from '../../../tools/programs.ts';
import type { PrintedStep } from '../../support/advice/operator.ts';
import { type Cluster, startCluster } from '../../support/etcd/cluster.ts';
import type { Member } from '../../support/etcd/member.ts';
import { startAsNewCluster } from '../../support/etcd/member-replacement.ts';
import { until } from '../../support/processes.ts';
import { runInProcess } from '../../support/run-in-process.ts';
import { startDaemon } from '../../support/run-warden.ts';
import { temporaryDirectory } from '../../support/watchdog.ts';
import { DISTANT_SCHEDULE } from '../../support/distant-schedule.ts';

const WRITES = 30;
const UNDECIDED = [{ title: expect.stringContaining('change no member'), commands: [] }];

function run({ endpoints }: Cluster, ...args: string[]): ReturnType<typeof runInProcess> {
  return runInProcess([...args, '--endpoints', endpoints.join(',')]);
}

async function fetchSteps(cluster: Cluster, ...args: string[]): Promise<PrintedStep[]> {
  return (await run(cluster, ...args, '--json')).json<{ steps: PrintedStep[] }>().steps;
}

async function write(cluster: Cluster, { endpoint }: Member, count: number): Promise<void> {
  for (let index = 0; index < count; index++) await cluster.etcdctl(['put', 'key', 'value'], { endpoints: [endpoint] });
}

async function restoreAlone(member: Member, cluster: Cluster): Promise<void> {
  const { name, peer, dataDir, endpoint } = member;
  const file = join(temporaryDirectory('disputes'), 'snapshot.db');
  await cluster.etcdctl(['snapshot', 'save', file], { endpoints: [endpoint] });
  await member.kill();
  rmSync(dataDir, { recursive: true });
  const identity = [`--name=${name}`, `--initial-cluster=${name}=${peer}`, `--initial-advertise-peer-urls=${peer}`];
  execFileSync(program('etcdutl', '3.6'), ['snapshot', 'restore', file, `--data-dir=${dataDir}`, ...identity], { stdio: 'pipe' });
  await member.restart();
}

test.concurrent('two emptied hosts do not outvote the survivor until an operator accepts their cluster', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  const store = temporaryDirectory('disputes');
  expect(await run(cluster, 'backup', '--to', store)).toMatchObject({ code: 0 });
  await startAsNewCluster([m1, m2], cluster);
  await write(cluster, m1, WRITES);

  const [withoutStores, ofStatus, ofDoctor, replaced] = await Promise.all([
    fetchSteps(cluster, 'status', '--cluster-only'),
    fetchSteps(cluster, 'status', '--from', store),
    fetchSteps(cluster, 'doctor', '--from', store),
    run(cluster, 'member', 'replace', 'm3', '--peer-urls', m3.peer, '--dry-run'),
  ]);
  expect(withoutStores).toMatchObject(UNDECIDED);
  expect(ofStatus[0]?.why).toContain('has the accepted backups');
  expect(ofStatus.flatMap(({ title }) => /^stop member (m\d)/.exec(title)?.[1] ?? []).toSorted()).toEqual(['m1', 'm2']);
  expect(ofDoctor.map(({ title }) => title)).toEqual(ofStatus.map(({ title }) => title));
  expect(replaced).toMatchObject({ code: 14, stderr: expect.stringContaining('may be the real cluster') });

  await using daemon = await startDaemon({
    clusters: { default: { endpoints: cluster.endpoints, backup: { schedule: DISTANT_SCHEDULE } } },
    stores: { disk: { type: 'local', path: store } },
  });
  await until(
    async () => (await daemon.metric('etcd_warden_finding', { code: 'cluster-disputed' })) === 1,
    () => daemon.output(),
  );
  await daemon.stop();

  expect(await run(cluster, 'backup', '--accept-cluster', '--to', store)).toMatchObject({ code: 0 });
  expect((await run(cluster, 'status', '--from', store, '--json')).stdout).not.toContain('cluster-disputed');
});

test.concurrent('a lower revision counts against a member that started empty, but not against one that was restored', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  await write(cluster, m3, WRITES);
  await restoreAlone(m1, cluster);
  await m3.waitHealthy();
  await write(cluster, m3, 1);
  await m2.kill();
  expect(await fetchSteps(cluster, 'status', '--cluster-only')).toMatchObject(UNDECIDED);

  await startAsNewCluster([m1], cluster);
  const [first] = await fetchSteps(cluster, 'status', '--cluster-only');
  expect(first).toMatchObject({ title: 'start member m2', why: expect.stringContaining('has the higher revision') });
});

test.concurrent('a hung member of the real cluster is restarted, because starting it would do nothing', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  const [m1, m2, m3] = cluster.members as [Member, Member, Member];
  await write(cluster, m3, 1);
  await startAsNewCluster([m1], cluster);
  m2.pause();
  const [first] = await fetchSteps(cluster, 'status', '--cluster-only');
  expect(first).toMatchObject({
    title: expect.stringMatching(/^restart member m2 /),
    why: expect.stringContaining('has the higher revision'),
  });
});

test.concurrent('without a store, a survivor is not called the only source', async () => {
  await using cluster = await startCluster({ minor: '3.6', members: 3 });
  for (const member of cluster.members.slice(1)) await member.kill();
  for (const steps of await Promise.all([fetchSteps(cluster, 'status'), fetchSteps(cluster, 'doctor')])) {
    expect(JSON.stringify(steps)).not.toContain('only source');
    expect(JSON.stringify(steps)).toContain('no store was specified');
  }
});
