/** Sets up the product as a user would: a configuration file that is loaded and validated normally, and a job context around it. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { loadConfig } from '../../src/config/load/load.ts';
import type { Config } from '../../src/config/types.ts';
import { backUp, type BackupResult } from '../../src/backup/backup.ts';
import type { JobContext, ProgressEvent } from '../../src/context.ts';
import { silentLogger } from '../../src/telemetry/logger.ts';
import type { BackupRequest } from '../../src/backup/take/backup-run.ts';
import type { Cluster } from './etcd/cluster.ts';
import type { Gateway } from './stores/s3-gateway.ts';

export interface ProductOptions {
  readonly directory: string;
  readonly cluster: Pick<Cluster, 'endpoints'>;
  /** Adds a store `s3` in this bucket. */
  readonly s3?:
    | {
        readonly gateway: Pick<Gateway, 'endpoint' | 'region' | 'accessKey' | 'secretKey'>;
        readonly bucket: string;
        readonly prefix?: string;
      }
    | undefined;
  /** Omits the local store `disk`. */
  readonly noDisk?: boolean;
  /** Additional options for the cluster, the S3 store and the top level, as in a configuration file. */
  readonly clusterOptions?: Readonly<Record<string, unknown>>;
  readonly s3Options?: Readonly<Record<string, unknown>>;
  readonly options?: Readonly<Record<string, unknown>>;
}

export interface Product {
  readonly configPath: string;
  readonly config: Config;
  /** The directory of the local store. */
  readonly disk: string;
  readonly progress: readonly ProgressEvent[];
  context(changes?: Partial<JobContext>): JobContext;
  backup(request?: Partial<BackupRequest>, changes?: Partial<JobContext>): Promise<BackupResult>;
}

/** Configures a cluster `main` and the stores `disk` and `s3`. The files are written to `folder` with mode 0600. */
export function product(options: ProductOptions): Product {
  const { directory, s3 } = options;
  mkdirSync(directory, { recursive: true });
  const disk = join(directory, 'backups');
  const secret = (name: string, text: string): string => {
    writeFileSync(join(directory, name), text, { mode: 0o600 });
    return join(directory, name);
  };
  const configPath = join(directory, 'config.yaml');
  const file = {
    clusters: { main: { endpoints: options.cluster.endpoints, ...options.clusterOptions } },
    stores: {
      ...(options.noDisk === true ? {} : { disk: { type: 'local', path: disk } }),
      ...(s3 === undefined
        ? {}
        : {
            s3: {
              type: 's3',
              bucket: s3.bucket,
              ...(s3.prefix === undefined ? {} : { prefix: s3.prefix }),
              endpoint: s3.gateway.endpoint,
              region: s3.gateway.region,
              pathStyle: true,
              accessKeyIdFile: secret('s3-access-key', s3.gateway.accessKey),
              secretAccessKeyFile: secret('s3-secret-key', s3.gateway.secretKey),
              ...options.s3Options,
            },
          }),
    },
    stateDir: join(directory, 'state'),
    http: { listen: 'off' },
    ...options.options,
  };
  writeFileSync(configPath, stringify(file), { mode: 0o600 });
  const { config } = loadConfig({ flags: { config: configPath }, env: {} });
  const progress: ProgressEvent[] = [];
  const context = (changes: Partial<JobContext> = {}): JobContext => ({
    config,
    logger: silentLogger,
    signal: new AbortController().signal,
    progress: (event) => progress.push(event),
    now: () => new Date(),
    ...changes,
  });
  return {
    configPath,
    config,
    disk,
    progress,
    context,
    async backup(request, changes) {
      const defaults = { caller: 'daemon', cluster: 'main', acceptCluster: false, onNewGeneration: 'refuse' } as const;
      return (await backUp({ ...defaults, ...request }, context(changes))).result;
    },
  };
}
