/** The testbed of the soak test: three etcd members, a local store, an S3 server behind a fault-injecting proxy, and the daemon. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createCa } from '../../test/support/network/certificates.ts';
import { startCluster, type Cluster } from '../../test/support/etcd/cluster.ts';
import { startGateway } from '../../test/support/stores/s3-gateway.ts';
import { freePorts } from '../../test/support/processes.ts';
import { startDaemon, type Daemon, type WardenConfig } from '../../test/support/run-warden.ts';
import { startS3FaultProxy, type S3FaultProxy } from '../../test/support/stores/s3-fault-proxy.ts';
import { removeDirectory, temporaryDirectory } from '../../test/support/watchdog.ts';
import { Disk } from './disk.ts';
import type { Outage } from './ledger.ts';

export const DISK = 'disk';
export const BUCKET = 'bucket';
export const TOKEN = 'soak-token-soak-token';

/** The host names that callers may use for the API. One is valid at a time. */
export const HOSTS: readonly string[] = ['a.example', 'b.example', 'c.example', 'd.example'];

/** The settings that reloads change. */
export interface ApiSettings {
  readonly apiPort: number;
  readonly host: string;
}

export interface Testbed extends AsyncDisposable {
  readonly cluster: Cluster;
  readonly s3: S3FaultProxy;
  readonly daemon: Daemon;
  readonly disk: Disk;
  readonly tokenFile: string;
  /** The CA that issued the API's certificate. */
  readonly ca: string;
  readonly apiPorts: readonly number[];
  readonly outages: Outage[];
  /** Descriptions of the failures other than missing backups. */
  readonly findings: string[];
  /** The API's current address. */
  current: ApiSettings;
  config(settings: ApiSettings): WardenConfig;
}

export async function createTestbed(everySeconds: number, timeoutMs: number): Promise<Testbed> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(temporaryDirectory('soak'), removeDirectory);
  const cluster = stack.use(await startCluster({ minor: '3.6', members: 3 }));
  await cluster.fill({ keys: 5_000, valueBytes: 500 });
  const gateway = stack.use(await startGateway());
  await gateway.createBucket('backups');
  const s3 = stack.use(await startS3FaultProxy(gateway.endpoint));
  const path = (name: string): string => join(directory, name);
  const secret = (name: string, text: string): string => {
    writeFileSync(path(name), text, { mode: 0o600 });
    return path(name);
  };
  const authority = createCa();
  const { certificate, key } = authority.issue({ commonName: 'soak', names: ['127.0.0.1', ...HOSTS] });
  const api = { tokenFile: secret('token', TOKEN), certFile: secret('cert', certificate), keyFile: secret('key', key) };
  const keys = { accessKeyIdFile: secret('access', gateway.accessKey), secretAccessKeyFile: secret('secret', gateway.secretKey) };
  const bucket = { type: 's3', bucket: 'backups', endpoint: s3.url, region: gateway.region, pathStyle: true, ...keys };
  const disk = new Disk(path('disk'));
  const [port = 0, ...apiPorts] = await freePorts(3);
  const config = ({ apiPort, host }: ApiSettings): WardenConfig => ({
    http: { listen: `127.0.0.1:${port}` },
    api: { ...api, listen: `127.0.0.1:${apiPort}`, hosts: [host] },
    stateDir: path('state'),
    clusters: {
      soak: {
        endpoints: cluster.endpoints,
        backup: { schedule: `*/${everySeconds} * * * * *`, jitter: '0s', retryDelay: '1s' },
        changes: { keep: '1d', every: '5s' },
        retention: { keepLast: 100_000 },
      },
    },
    stores: { [DISK]: { type: 'local', path: disk.path }, [BUCKET]: bucket },
  });
  const current = { apiPort: apiPorts[0]!, host: HOSTS[0]! };
  const daemon = stack.use(await startDaemon(config(current), { timeoutMs }));
  const all = stack.move();
  return {
    cluster,
    s3,
    daemon,
    disk,
    tokenFile: api.tokenFile,
    ca: authority.certificate,
    apiPorts,
    outages: [],
    findings: [],
    current,
    config,
    [Symbol.asyncDispose]: () => all.disposeAsync(),
  };
}
