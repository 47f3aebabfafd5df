/** All options. Flags, environment variables, validation, `config print` and docs/reference/configuration.md use this table. */
import { withSecretFiles, type Option } from './option.ts';
import { CLUSTER_OPTIONS } from './cluster.ts';
import { DAEMON_OPTIONS } from './daemon.ts';
import { WATCHED_OPTIONS } from './watched.ts';
import { STORE_RETENTION_OPTIONS } from './store-retention.ts';
import { AZURE_STORE_OPTIONS, GS_STORE_OPTIONS, LOCAL_STORE_OPTIONS, S3_STORE_OPTIONS, type StoreType } from './store.ts';
import { lifecycleOptionsOf } from './store-lifecycle.ts';

export type Scope = 'daemon' | 'cluster' | StoreType;

export const OPTIONS: Readonly<Record<Scope, readonly Option[]>> = {
  daemon: withSecretFiles([...DAEMON_OPTIONS, ...WATCHED_OPTIONS]),
  cluster: withSecretFiles(CLUSTER_OPTIONS),
  local: withSecretFiles([...LOCAL_STORE_OPTIONS, ...lifecycleOptionsOf('local'), ...STORE_RETENTION_OPTIONS]),
  s3: withSecretFiles([...S3_STORE_OPTIONS, ...lifecycleOptionsOf('s3'), ...STORE_RETENTION_OPTIONS]),
  gs: withSecretFiles([...GS_STORE_OPTIONS, ...lifecycleOptionsOf('gs'), ...STORE_RETENTION_OPTIONS]),
  azure: withSecretFiles([...AZURE_STORE_OPTIONS, ...lifecycleOptionsOf('azure'), ...STORE_RETENTION_OPTIONS]),
};
