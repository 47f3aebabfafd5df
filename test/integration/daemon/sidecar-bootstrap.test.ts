// @programs etcd
/** Real etcd behind the start guard of the chart, on volumes that the sidecar prepares. Each pod has its own loopback address. */
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { type BootstrapState, tryBootstrap } from '../../../src/daemon/sidecar.ts';
import { symptomsOfLog } from '../../../src/member/replace/diagnose.ts';
import { initialClusterOfPods, readVolume, type SidecarPod, volumeFile } from '../../../src/platform/sidecar.ts';
import { type EtcdMinor, minorsUnderTest, program } from '../../../tools/programs.ts';
import { clusterConfig, daemonConfig, recordingLogger } from '../../support/daemon-fakes.ts';
import { START_GUARD } from '../../support/kubernetes/sidecar-pods.ts';
import { freePorts, run, type Running, startProcess, until } from '../../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../../support/watchdog.ts';

async function startPods(count: number) {
  const directory = temporaryDirectory('sidecar');
  const [http, peer, client] = await freePorts(3);
  const hosts = Array.from({ length: count }, (_, ordinal) => `127.0.0.${ordinal + 11}`);
  const peerUrls = new Map(hosts.map((host, ordinal) => [`etcd-${ordinal}`, `http://${host}:${peer}`]));
  const pods = [...peerUrls.keys()].map((name): SidecarPod => ({
    name,
    dataDir: join(directory, name, 'data'),
    peerUrls,
  }));
  for (const [ordinal, pod] of pods.entries()) {
    mkdirSync(dirname(pod.dataDir));
    const server = createServer((_, response) => void readVolume(pod).then((report) => response.end(JSON.stringify(report))));
    await once(server.listen(http, hosts[ordinal]), 'listening');
    onTestFinished(() => void server.close());
  }
  const store = join(directory, 'store');
  const cluster = clusterConfig();
  const clusters = [{ ...cluster, changes: { ...cluster.changes, stores: [] } }];
  const config = daemonConfig(directory, clusters, {
    http: { listen: `0.0.0.0:${http}`, details: 'loopback', runbookUrl: undefined },
    stores: { local: { type: 'local', name: 'local', path: store } },
  });
  const context = { config, clusters, logger: recordingLogger().logger, signal: new AbortController().signal };
  const clientUrl = (ordinal: number): string => `http://${hosts[ordinal]}:${client}`;
  return {
    pods,
    store,
    attempt: (ordinal: number): Promise<BootstrapState> => tryBootstrap(pods[ordinal]!, context),
    loseVolume(ordinal: number): void {
      removeDirectory(dirname(pods[ordinal]!.dataDir));
      mkdirSync(dirname(pods[ordinal]!.dataDir));
    },
    startEtcd(ordinal: number, minor: EtcdMinor): Running {
      const pod = pods[ordinal]!;
      const args = Object.entries({
        name: pod.name,
        'data-dir': pod.dataDir,
        'listen-peer-urls': peerUrls.get(pod.name),
        'initial-advertise-peer-urls': peerUrls.get(pod.name),
        'listen-client-urls': clientUrl(ordinal),
        'advertise-client-urls': clientUrl(ordinal),
        'initial-cluster': initialClusterOfPods(pod),
      }).map(([flag, value]) => `--${flag}=${value}`);
      const outputs = START_GUARD.ETCD_LOG_OUTPUTS.replace('/var/lib/etcd/data', pod.dataDir).replace(
        '/dev/null',
        `${'/..'.repeat(20)}/dev/null`,
      );
      const etcd = startProcess(program('etcd', minor), args, { env: { ...START_GUARD, ETCD_LOG_OUTPUTS: outputs } });
      onTestFinished(() => etcd.stop(0));
      return etcd;
    },
    async etcdctl(ordinal: number, minor: EtcdMinor, ...args: string[]): Promise<string> {
      let output = '';
      const succeeds = async (): Promise<boolean> => {
        output = await run(program('etcdctl', minor), [`--endpoints=${clientUrl(ordinal)}`, ...args]).catch(() => '');
        return output !== '';
      };
      await until(succeeds, `etcdctl ${args.join(' ')} fails`);
      return output;
    },
  };
}

test.each(minorsUnderTest())('etcd %s starts only on prepared volumes, and a pod that is late still joins', async (minor) => {
  const { pods, attempt, startEtcd, etcdctl, loseVolume } = await startPods(3);
  const early = startEtcd(0, minor);
  expect((await early.exited).code).not.toBe(0);
  expect(readdirSync(dirname(pods[0]!.dataDir))).toEqual([]);
  if (minor !== '3.4') await until(() => symptomsOfLog(early.output().split('\n'))[0]?.code === 'disk-gone', early.output);
  for (const ordinal of [0, 1, 2]) expect((await attempt(ordinal)).kind).toBe('waiting');
  for (const ordinal of [0, 1]) {
    expect((await attempt(ordinal)).kind).toBe('created');
    startEtcd(ordinal, minor);
  }
  await etcdctl(0, minor, 'put', 'key', 'value');
  expect((await attempt(2)).kind).toBe('created');
  const late = startEtcd(2, minor);
  expect(await etcdctl(2, minor, 'get', 'key')).toBe('key\nvalue\n');
  await late.stop();
  expect((await attempt(2)).kind).toBe('has-data');
  const restarted = startEtcd(2, minor);
  expect((await etcdctl(2, minor, 'member', 'list')).match(/, started, etcd-\d/g)).toHaveLength(3);
  await restarted.stop();
  loseVolume(2);
  expect(await attempt(2)).toMatchObject({ kind: 'blocked', reason: 'the volume of etcd-0 shows that the cluster already exists' });
  expect((await startEtcd(2, minor).exited).code).not.toBe(0);
});

test('a volume whose data is deleted does not count as a founder again', async () => {
  const { pods, attempt } = await startPods(1);
  expect((await attempt(0)).kind).toBe('created');
  removeDirectory(pods[0]!.dataDir);
  expect((await attempt(0)).kind).toBe('blocked');
});

test('a store that fails or has backups prevents a new cluster, until an operator consents once', async () => {
  const { pods, store, attempt, startEtcd, etcdctl } = await startPods(1);
  writeFileSync(store, '');
  expect(await attempt(0)).toMatchObject({ kind: 'blocked', reason: expect.stringContaining('store local cannot be checked') });
  removeDirectory(store);
  mkdirSync(join(store, 'prod/changes'), { recursive: true });
  writeFileSync(join(store, 'prod/changes/segment'), '');
  expect(await attempt(0)).toMatchObject({ kind: 'blocked', reason: 'all volumes are empty, but store local has backups of cluster prod' });
  const consent = volumeFile(pods[0]!.dataDir, 'consent');
  writeFileSync(consent, '');
  expect((await attempt(0)).kind).toBe('created');
  expect(existsSync(consent)).toBe(false);
  const minor = minorsUnderTest().at(-1)!;
  startEtcd(0, minor);
  expect(await etcdctl(0, minor, 'put', 'key', 'value')).toBe('OK\n');
});
