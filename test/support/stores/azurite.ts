import { readFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { createRequire } from 'node:module';
import { BlobServiceClient, StorageSharedKeyCredential, type ContainerClient } from '@azure/storage-blob';
import type { AzureStoreConfig } from '../../../src/config/types.ts';
import { pipelineFor, versionFor } from '../../../src/store/azure/client.ts';
import type { ClusterTls } from '../etcd/cluster.ts';
import { freePorts, startProcess, until } from '../processes.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';

const require = createRequire(import.meta.url);
const AZURITE_SCRIPT = require.resolve('azurite/dist/src/blob/main.js');
const ACCOUNT = 'wardentest';
const KEY = Buffer.alloc(64, 'etcd-warden').toString('base64');

export interface Azurite extends AsyncDisposable {
  /** The path includes the account name. */
  readonly endpoint: string;
  readonly account: string;
  readonly key: string;
  /** A plain SDK client for inspecting the containers. */
  readonly client: BlobServiceClient;
  createContainer(name: string): Promise<ContainerClient>;
  /** Returns the store configuration that the product uses to reach it. */
  storeConfig(container: string, prefix?: string, changes?: Partial<AzureStoreConfig>): AzureStoreConfig;
  stop(): Promise<void>;
}

export interface AzuriteOptions {
  /** Required for token authentication. */
  readonly tls?: Pick<ClusterTls, 'caFile' | 'serverCertFile' | 'serverKeyFile'>;
}

/** Starts the Azure Blob Storage emulator on loopback, with its data in a temporary directory. */
export async function startAzurite({ tls }: AzuriteOptions = {}): Promise<Azurite> {
  const directory = temporaryDirectory('azurite');
  const [port] = (await freePorts(1)) as [number];
  const flags = ['--silent', '--disableTelemetry', '--blobHost', '127.0.0.1', '--blobPort', String(port)];
  if (tls !== undefined) flags.push('--cert', tls.serverCertFile, '--key', tls.serverKeyFile, '--oauth', 'basic');
  const running = startProcess(process.execPath, [AZURITE_SCRIPT, ...flags, '--location', directory], {
    cwd: directory,
    env: { PATH: process.env['PATH'], AZURITE_ACCOUNTS: `${ACCOUNT}:${KEY}` },
  });
  const endpoint = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}/${ACCOUNT}`;
  const options = { retryOptions: { maxTries: 1 }, ...(tls === undefined ? {} : { agent: new Agent({ ca: readFileSync(tls.caFile) }) }) };
  // Like Azure, Azurite rejects service versions newer than its own.
  const client = new BlobServiceClient(endpoint, pipelineFor(new StorageSharedKeyCredential(ACCOUNT, KEY), versionFor('Cold'), options));

  async function stop(): Promise<void> {
    running.kill('SIGKILL');
    await running.exited.catch(() => undefined);
    removeDirectory(directory);
  }
  try {
    await until(
      () => {
        if (running.result() !== undefined) throw new Error(`azurite exited:\n${running.output()}`);
        return running.output().includes('successfully listens');
      },
      () => `azurite does not respond:\n${running.output()}`,
    );
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    endpoint,
    account: ACCOUNT,
    key: KEY,
    client,
    async createContainer(name) {
      const { containerClient } = await client.createContainer(name);
      return containerClient;
    },
    storeConfig: (container, prefix = 'backups', changes = {}) =>
      azureConfig(endpoint, { container, prefix, caFile: tls?.caFile, ...changes }),
    stop,
    [Symbol.asyncDispose]: stop,
  };
}

/** Returns the defaults from the product's option table, except for the address. */
export function azureConfig(
  endpoint: string,
  changes: Partial<AzureStoreConfig> & Pick<AzureStoreConfig, 'container' | 'prefix'>,
): AzureStoreConfig {
  return {
    type: 'azure',
    name: 'azure',
    account: undefined,
    endpoint,
    proxy: undefined,
    caFile: undefined,
    accessTier: undefined,
    accountKey: { origin: 'test', read: () => KEY },
    sasToken: undefined,
    connectionString: undefined,
    clientId: undefined,
    requestTimeoutMs: 10_000,
    retries: 5,
    maxRate: 0,
    ...changes,
  };
}
