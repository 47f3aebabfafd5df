/** One cluster with its daemons, its store and its webhook. Schedules, limits and delays are the defaults. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { loadConfig } from '../../../src/config/load/load.ts';
import type { ReadyReport } from '../../../src/http/types.ts';
import { type Bucket, createBucket } from '../../../tools/soak/year/bucket.ts';
import { signWithRealTime } from '../../../tools/soak/year/clock.ts';
import { InProcessDaemon } from '../../../tools/soak/year/in-process-daemon.ts';
import { type Cluster, STABLE_LEADER, startCluster } from '../etcd/cluster.ts';
import { freePorts } from '../network/ports.ts';
import { type ReceivedRequest, startReceiver } from '../network/receiver.ts';
import { until } from '../processes.ts';
import { startGateway } from '../stores/s3-gateway.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

export interface Layout {
  readonly members?: 3;
  readonly daemons?: 2;
  /** A directory by default. `volume` mounts a small file system, so it needs a private mount namespace. */
  readonly store?: 'bucket' | 'volume';
  readonly schedule?: string;
  readonly quotaBytes?: number;
}

export interface Installation extends AsyncDisposable {
  readonly name: string;
  readonly cluster: Cluster;
  readonly daemons: readonly InProcessDaemon[];
  /** The configuration of the first daemon. */
  readonly configFile: string;
  /** The directory that has the directory store. */
  readonly disk: string;
  readonly bucket: Bucket | undefined;
  readonly secretKeyFile: string;
  readonly webhookCalls: ReceivedRequest[];
}

/** The daemons are not started yet. */
export async function createInstallation(name: string, layout: Layout): Promise<Installation> {
  const { members = 1, daemons: daemonCount = 1, schedule, quotaBytes } = layout;
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(temporaryDirectory(name), removeDirectory);
  const flags = members === 1 ? [] : STABLE_LEADER;
  const cluster = stack.use(await startCluster({ minor: '3.6', members, flags, ...(quotaBytes && { quotaBackendBytes: quotaBytes }) }));
  await cluster.fill({ keys: 200, valueBytes: 200 });
  const webhook = stack.adopt(await startReceiver(), (receiver) => receiver.close());

  const disk = join(directory, 'disk');
  mkdirSync(disk);
  if (layout.store === 'volume') stack.use(mountVolume(disk));
  const secretKeyFile = join(directory, 'secret-key');
  const remote = layout.store === 'bucket' ? await startBucket(name, secretKeyFile, stack) : undefined;

  const ports = await freePorts(daemonCount);
  const configFiles = ports.map((port, index) => {
    const config = {
      clusters: { [name]: { endpoints: cluster.endpoints, backup: { schedule } } },
      stores: { backups: remote?.options ?? { type: 'local', path: join(disk, 'backups') } },
      stateDir: join(directory, `state-${index}`),
      http: { listen: `127.0.0.1:${port}` },
      notify: { webhookUrl: webhook.url },
    };
    const file = join(directory, `daemon-${index}.yaml`);
    writeFileSync(file, JSON.stringify(config), { mode: 0o600 });
    return file;
  });
  const daemons = configFiles.map((file) => stack.adopt(createDaemon(file), (daemon) => daemon.stop()));

  const parts = stack.move();
  return {
    name,
    cluster,
    daemons,
    configFile: configFiles[0]!,
    disk,
    bucket: remote?.bucket,
    secretKeyFile,
    webhookCalls: webhook.heard,
    [Symbol.asyncDispose]: () => parts.disposeAsync(),
  };
}

/** The election runs in real time, so the shifted clock must wait for it. */
export async function waitForRole(daemon: InProcessDaemon, role: 'leader' | 'standby'): Promise<void> {
  const hasRole = async (): Promise<boolean> => {
    const { clusters } = JSON.parse(await daemon.get('/readyz')) as ReadyReport;
    return Object.values(clusters).some((cluster) => cluster.role === role);
  };
  await until(hasRole, () => `the daemon does not become ${role}:\n${daemon.log.join('')}`);
}

function createDaemon(file: string): InProcessDaemon {
  const { config } = loadConfig({ flags: { config: file }, env: {}, followsSchedule: true });
  // A probe of the disk starts a process, which would look hung after the next jump of the clock.
  return new InProcessDaemon(config, { ports: { probe: () => () => Promise.resolve() } });
}

function mountVolume(path: string): Disposable {
  execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=64m', 'tmpfs', path]);
  return { [Symbol.dispose]: () => void execFileSync('umount', ['--lazy', path]) };
}

async function startBucket(name: string, secretAccessKeyFile: string, stack: AsyncDisposableStack) {
  const gateway = stack.use(await startGateway({ keepAlive: true }));
  await signWithRealTime(gateway.client);
  const bucket = stack.use(await createBucket(gateway, name, undefined));
  writeFileSync(secretAccessKeyFile, gateway.secretKey, { mode: 0o600 });
  const location = { type: 's3', bucket: bucket.name, endpoint: bucket.proxy.url, region: gateway.region, pathStyle: true };
  // The pauses between the retries of a request pass in real time.
  return { bucket, options: { ...location, accessKeyId: gateway.accessKey, secretAccessKeyFile, retries: 0 } };
}
