// @programs busybox etcd-3.6 helm
/** Runs the image with the user, files and command that the chart gives it. */
import { chmodSync, copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { once } from 'node:events';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { program } from '../../tools/programs.ts';
import { writeCertificates } from '../support/network/certificates.ts';
import { startCluster, type Cluster } from '../support/etcd/cluster.ts';
import { podTemplateOf, render, type Container, type PodTemplate } from '../support/kubernetes/kube-chart.ts';
import { buildImage, startContainer, type Image, type Mount } from '../support/kubernetes/kube-image.ts';
import { freePorts, until, type Running } from '../support/processes.ts';
import { removeDirectory, temporaryDirectory } from '../support/watchdog.ts';

const MESSAGE = '/dev/termination-log';
const stores = { disk: { type: 'local', path: '/backups' } };
const STORE_VOLUME = {
  volumes: [{ name: 'backups', persistentVolumeClaim: { claimName: 'backups' } }],
  volumeMounts: [{ name: 'backups', mountPath: '/backups' }],
};

let cluster: Cluster;
let image: Image;

beforeAll(async () => {
  [cluster, image] = await Promise.all([startCluster({ minor: '3.6' }), buildImage()]);
  for (const path of ['/backups', '/var/lib/etcd-warden']) {
    mkdirSync(join(image.root, path), { recursive: true });
    chmodSync(join(image.root, path), 0o777);
  }
}, 600_000);

afterAll(async () => {
  await cluster?.stop();
  image?.[Symbol.dispose]();
});

/** Provides a file as the kubelet does. */
function provide(path: string, text: string): void {
  mkdirSync(dirname(join(image.root, path)), { recursive: true });
  writeFileSync(join(image.root, path), text);
  chmodSync(join(image.root, path), 0o666);
}

/** Provides the configuration that the chart renders from these values. */
async function install(values: object): Promise<{ container: Container; config: string; pod: PodTemplate['spec'] }> {
  const { manifests } = await render({ ...STORE_VOLUME, clusterDefaults: { retention: { keepMonthly: 12 } }, ...values });
  const config = manifests.find(({ kind }) => kind === 'ConfigMap')!.data!['config.yaml']!;
  provide('/etc/etcd-warden/config.yaml', config);
  provide(MESSAGE, '');
  const pod = manifests.flatMap((manifest) => podTemplateOf(manifest) ?? [])[0]!.spec;
  return { container: pod.containers.at(-1)!, config, pod };
}

async function startJob(endpoint: string): Promise<Running> {
  const { container } = await install({ config: { clusters: { main: { endpoints: [endpoint] } }, stores } });
  return image.run(container.args!);
}

const message = (): string => readFileSync(join(image.root, MESSAGE), 'utf8');

test('a Job takes a backup', async () => {
  const job = await startJob(cluster.endpoints[0]!);
  expect((await job.exited).code, job.output()).toBe(0);
  expect(message()).toBe('');
  expect(readdirSync(join(image.root, 'backups'), { recursive: true }).some((file) => String(file).endsWith('.json'))).toBe(true);
});

test('etcd-warden is on the PATH, in any working directory', async () => {
  const running = image.start(['/bin/sh', '-c', 'cd / && etcd-warden "no such command"']);
  expect((await running.exited).code, running.output()).toBe(2);
  expect(running.output()).toContain('no such command');
});

test('flock tells a locked database from a free one, as a printed rollback needs', async () => {
  const running = image.start(['/bin/sh', '-c', 'flock -ns /tmp/db true; echo $?; flock /tmp/db flock -ns /tmp/db true; echo $?']);
  await running.exited;
  expect(running.output().trim()).toBe('0\n1');
});

test('a Job reports in its pod status why it failed', async () => {
  const [port] = await freePorts(1);
  const job = await startJob(`http://127.0.0.1:${port}`);
  expect((await job.exited).code, job.output()).toBe(1);
  expect(message()).toContain(`127.0.0.1:${port}`);
});

test('a Job reports that it was stopped', async () => {
  const unresponsive = createServer().listen(0, '127.0.0.1');
  await once(unresponsive, 'listening');
  const connected = once(unresponsive, 'connection');
  const job = await startJob(`http://127.0.0.1:${(unresponsive.address() as { port: number }).port}`);
  await connected;
  job.kill('SIGTERM');
  expect((await job.exited).code, job.output()).toBe(130);
  expect(message()).toMatch(/^stopped by SIGTERM/);
  unresponsive.close();
});

test('a drill starts the etcd that was copied out of an image without a shell', async () => {
  const { pod } = await install({
    mode: 'deployment',
    config: { clusters: { main: { endpoints: cluster.endpoints } }, stores },
    drill: { image: 'etcd' },
  });
  const [tools, etcd] = pod.initContainers!;
  for (const { mountPath } of pod.containers[0]!.volumeMounts.filter(({ name }) => name.startsWith('drill-'))) {
    mkdirSync(join(image.root, mountPath));
    chmodSync(join(image.root, mountPath), 0o777);
  }
  const copying = image.start(tools!.command!);
  expect((await copying.exited).code, copying.output()).toBe(0);
  const directory = temporaryDirectory('etcd-image', tmpdir());
  const other = join(directory, 'root');
  mkdirSync(other);
  const mounts = [{ source: join(image.root, 'drill'), target: '/drill' }];
  const copy = async (): Promise<string> => {
    const copied = startContainer(other, [...etcd!.command!, ...etcd!.args!], { user: '65532:65532', mounts });
    expect((await copied.exited).code, copied.output()).toBe(0);
    return copied.output();
  };
  // A wrong image must not stop the pod.
  expect(await copy()).toContain('etcd cannot be copied out of this image');
  mkdirSync(join(other, 'usr/local/bin'), { recursive: true });
  copyFileSync(program('etcd', '3.6'), join(other, 'usr/local/bin/etcd'));
  expect(await copy()).toBe('');
  removeDirectory(directory);
  for (const args of [['backup'], ['drill', '--json']]) {
    const running = image.run([...args, '--config=/etc/etcd-warden/config.yaml']);
    expect((await running.exited).code, running.output()).toBe(0);
    if (args[0] === 'drill') expect(running.output()).toMatch(/"outcome": ?"ok"[^]*"level": ?"started"/);
  }
});

test('on a control-plane node, root backs up the local member with the kubeadm certificates', async () => {
  const pki = join(image.root, '/etc/kubernetes/pki/etcd');
  mkdirSync(pki, { recursive: true });
  const { authority: ca, tls, write } = writeCertificates(pki, { clientCertRequired: true });
  write('healthcheck-client', ca.issue({ commonName: 'kube-etcd-healthcheck-client' }));
  await using members = await startCluster({ minor: '3.6', members: 3, tls });
  const [own] = await members.followers();
  const { config } = await install({ mode: 'control-plane', config: { stores } });
  // In this test, the members share one address and differ by port.
  provide('/etc/etcd-warden/config.yaml', config.replaceAll('https://127.0.0.1:2379', own!.endpoint));
  const backup = image.run(['backup', '--config=/etc/etcd-warden/config.yaml', '--accept-cluster'], '0:0');
  expect((await backup.exited).code, backup.output()).toBe(0);
  // An election may have made this member the leader.
  expect(backup.output()).toContain(`from ${own!.name} (`);
});

describe('on a k3s server', () => {
  let node: string;

  beforeAll(() => {
    node = temporaryDirectory('node');
  });

  afterAll(() => removeDirectory(node));

  /** Installs the chart, and returns the mounts of node files that the kubelet would create. */
  async function installOnNode(endpoint: string): Promise<{ container: Container; mounts: readonly Mount[] }> {
    const controlPlane = { platform: 'k3s', certificates: node };
    const { container, config, pod } = await install({
      mode: 'control-plane',
      controlPlane,
      config: { stores, http: { listen: '127.0.0.1:0' } },
    });
    provide('/etc/etcd-warden/config.yaml', config.replaceAll('https://127.0.0.1:2379', endpoint));
    const mounts = pod.volumes.flatMap(({ name, hostPath }) => {
      const target = container.volumeMounts.find((mount) => mount.name === name)!.mountPath;
      return hostPath?.type === 'File' ? [{ source: hostPath.path, target }] : [];
    });
    return { container, mounts: [...mounts, { source: '/proc', target: '/proc' }] };
  }

  test('the container exits after a certificate rotation, and the next container sees the new files', async () => {
    const { authority: ca, tls, write } = writeCertificates(node, { clientCertRequired: true });
    copyFileSync(tls.caFile, join(node, 'server-ca.crt'));
    await using member = await startCluster({ minor: '3.6', tls });
    const { container, mounts } = await installOnNode(member.endpoints[0]!);
    expect(mounts.slice(0, 3).map(({ source }) => source)).toEqual(
      ['server-ca.crt', 'client.crt', 'client.key'].map((file) => join(node, file)),
    );
    const running = image.run(container.args!, '0:0', mounts);
    await until(() => running.output().includes('etcd-warden is running'), running.output);
    for (const file of ['client.crt', 'client.key']) rmSync(join(node, file));
    const renewed = ca.issue({ commonName: 'etcd-client' });
    write('client', renewed);
    running.kill('SIGHUP');
    await until(() => running.output().includes('the configuration was reloaded'), running.output);
    // k3s has not started yet. etcd re-reads its own certificate for each connection.
    write('server', ca.issue({ commonName: 'etcd', names: ['127.0.0.1'] }));
    running.kill('SIGHUP');
    expect((await running.exited).code, running.output()).toBe(1);
    expect(running.output()).toContain('client.crt was replaced on the node');
    const next = image.start(['/bin/busybox', 'cat', mounts[1]!.target], '0:0', mounts);
    await next.exited;
    expect(next.output()).toBe(renewed.certificate);
  });

  test('the log reports that there is no embedded etcd', async () => {
    writeCertificates(node);
    copyFileSync(join(node, 'ca.crt'), join(node, 'server-ca.crt'));
    const [port] = await freePorts(1);
    const { mounts } = await installOnNode(`https://127.0.0.1:${port}`);
    const backup = image.run(['backup', '--config=/etc/etcd-warden/config.yaml'], '0:0', mounts);
    expect((await backup.exited).code, backup.output()).toBe(1);
    expect(backup.output()).toContain('it has no etcd on this host: without `cluster-init`, it stores its data in SQLite');
  });
});

test('as a sidecar, the container keeps running while the daemon cannot start, and exits on SIGTERM', async () => {
  const [port] = await freePorts(1);
  const values = {
    mode: 'sidecar',
    sidecar: { open: true },
    config: { clusters: { main: { endpoints: cluster.endpoints } }, stores, http: { listen: `0.0.0.0:${port}` } },
  };
  const { container, config } = await install(values);
  provide('/etc/etcd-warden/config.yaml', 'clusters: {}');
  const running = image.start([...container.command!, ...container.args!]);
  await until(() => running.output().includes('starts again in 10 seconds'), running.output);
  provide('/etc/etcd-warden/config.yaml', config.replace('0.0.0.0', '127.0.0.1'));
  const isHealthy = async (): Promise<boolean> => (await image.start(image.healthcheck).exited).code === 0;
  await until(isHealthy, running.output, { everyMs: 500 });
  running.kill('SIGTERM');
  expect(await running.exited, running.output()).toEqual({ code: 0, signal: null });
});
