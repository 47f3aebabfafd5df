import { mkdirSync, readFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { CreateBucketCommand, ListBucketsCommand, S3Client } from '@aws-sdk/client-s3';
import type { S3StoreConfig } from '../../../src/config/types.ts';
import { program } from '../../../tools/programs.ts';
import type { ClusterTls } from '../etcd/cluster.ts';
import { freePorts, startProcess, until, type Running } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

export interface GatewayOptions {
  /** Keeps old object versions in buckets that enable versioning. Object lock requires it. */
  readonly versioning?: boolean;
  readonly tls?: Pick<ClusterTls, 'caFile' | 'serverCertFile' | 'serverKeyFile'>;
  /** Buckets are also addressable as `BUCKET.DOMAIN`. */
  readonly virtualDomain?: string;
  /** Keeps connections open after a response, as Amazon S3 does. */
  readonly keepAlive?: boolean;
  /** Where objects are stored; in memory by default. */
  readonly dataRoot?: string;
  /** Serves the buckets of another gateway read-only. */
  readonly readOnly?: Pick<Gateway, 'root'>;
}

export interface Gateway extends AsyncDisposable {
  readonly endpoint: string;
  readonly accessKey: string;
  readonly secretKey: string;
  readonly region: string;
  /** The directory whose subdirectories are the buckets. */
  readonly root: string;
  readonly pid: number;
  /** A plain SDK client for inspecting the buckets. */
  readonly client: S3Client;
  /** Object lock needs a gateway with versioning. */
  createBucket(name: string, options?: { objectLock?: boolean }): Promise<void>;
  /** Returns the store configuration that the product uses to reach it. */
  storeConfig(bucket: string, prefix?: string, changes?: Partial<S3StoreConfig>): S3StoreConfig;
  /** Restarts the server with another secret key. `client`, `secretKey` and `storeConfig` keep the one that no longer works. */
  rotateSecretKey(secretKey: string): Promise<void>;
  output(): string;
  stop(): Promise<void>;
}

const ACCESS_KEY = 'warden-test';
const SECRET_KEY = 'warden-test-secret';
const REGION = 'us-east-1';

/** Starts a real S3 server: VersityGW backed by a directory. */
export async function startGateway(options: GatewayOptions = {}): Promise<Gateway> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await start(options);
    } catch (error) {
      // Another process took the port after it was chosen.
      if (attempt === 5 || !(error as Error).message.includes('address already in use')) throw error;
    }
  }
}

async function start({ versioning = false, tls, virtualDomain, keepAlive = false, dataRoot, readOnly }: GatewayOptions): Promise<Gateway> {
  const directory = temporaryDirectory('gateway', dataRoot);
  const root = readOnly?.root ?? join(directory, 'buckets');
  const versions = join(directory, 'versions');
  mkdirSync(root, { recursive: true });
  mkdirSync(versions);
  const [port] = (await freePorts(1)) as [number];
  const flags = [`--port=127.0.0.1:${port}`, `--region=${REGION}`, '--quiet'];
  if (virtualDomain !== undefined) flags.push(`--virtual-domain=${virtualDomain}`);
  if (keepAlive) flags.push('--keep-alive');
  if (readOnly !== undefined) flags.push('--readonly');
  if (tls !== undefined) flags.push(`--cert=${tls.serverCertFile}`, `--key=${tls.serverKeyFile}`);
  const launch = (secretKey: string): Running =>
    startProcess(program('versitygw'), [...flags, 'posix', ...(versioning ? [`--versioning-dir=${versions}`] : []), root], {
      env: { PATH: process.env['PATH'], ROOT_ACCESS_KEY: ACCESS_KEY, ROOT_SECRET_KEY: secretKey },
    });
  const endpoint = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
  const connect = (secretKey: string): S3Client =>
    new S3Client({
      endpoint,
      region: REGION,
      forcePathStyle: true,
      credentials: { accessKeyId: ACCESS_KEY, secretAccessKey: secretKey },
      maxAttempts: 1,
      ...(tls === undefined ? {} : { requestHandler: { httpsAgent: new Agent({ ca: readFileSync(tls.caFile) }) } }),
    });
  let running = launch(SECRET_KEY);
  const client = connect(SECRET_KEY);

  async function rotateSecretKey(secretKey: string): Promise<void> {
    running.kill('SIGKILL');
    await running.exited.catch(() => undefined);
    running = launch(secretKey);
    const probe = connect(secretKey);
    await waitUntilListening(running, probe).finally(() => probe.destroy());
  }

  async function stop(): Promise<void> {
    client.destroy();
    running.kill('SIGKILL');
    await running.exited.catch(() => undefined);
    removeDirectory(directory);
  }

  try {
    await waitUntilListening(running, client);
  } catch (error) {
    await stop();
    throw error;
  }

  return {
    endpoint,
    accessKey: ACCESS_KEY,
    secretKey: SECRET_KEY,
    region: REGION,
    root,
    pid: running.pid,
    client,
    async createBucket(bucket, { objectLock = false } = {}) {
      await client.send(new CreateBucketCommand({ Bucket: bucket, ObjectLockEnabledForBucket: objectLock }));
    },
    storeConfig: (bucket, prefix = 'backups', changes = {}) => storeConfig(endpoint, { bucket, prefix, caFile: tls?.caFile, ...changes }),
    rotateSecretKey,
    output: () => running.output(),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

async function waitUntilListening(running: Running, client: S3Client): Promise<void> {
  await until(
    async () => {
      if (running.result() !== undefined)
        throw new Error(`versitygw exited with ${JSON.stringify(running.result())}:\n${running.output()}`);
      return client.send(new ListBucketsCommand({})).then(
        () => true,
        () => false,
      );
    },
    () => `versitygw does not respond:\n${running.output()}`,
  );
}

/** Returns the defaults from the product's option table, except for the address. */
export function storeConfig(endpoint: string, changes: Partial<S3StoreConfig> & Pick<S3StoreConfig, 'bucket' | 'prefix'>): S3StoreConfig {
  return {
    type: 's3',
    name: 's3',
    region: REGION,
    endpoint,
    pathStyle: true,
    caFile: undefined,
    proxy: undefined,
    storageClass: undefined,
    encryption: 'none',
    kmsKeyId: undefined,
    customerKey: undefined,
    checksum: 'crc32',
    accessKeyId: { origin: 'test', read: () => ACCESS_KEY },
    secretAccessKey: { origin: 'test', read: () => SECRET_KEY },
    sessionToken: undefined,
    profile: undefined,
    connectTimeoutMs: 2_000,
    requestTimeoutMs: 10_000,
    retries: 5,
    maxRate: 0,
    ...changes,
  };
}
