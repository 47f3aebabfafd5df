/**
 * The configuration after validation. Its types are derived from the option tables, which describe each value, and from
 * the functions that complete them. Names that end in `Ms` are milliseconds, sizes are bytes, and paths are absolute.
 */
import type { buildCluster } from './load/build-cluster.ts';
import type { buildDaemon } from './load/build-daemon.ts';
import type { StoreConfig } from './load/build-store.ts';

export type { Receiver } from './load/build-daemon.ts';
export type {
  AzureStoreConfig,
  BucketConfig,
  GsStoreConfig,
  LocalStoreConfig,
  ObjectStoreConfig,
  S3StoreConfig,
  StoreConfig,
} from './load/build-store.ts';
export type { Schedule, Secret } from './values.ts';

/** Where the discovered members are remembered. See src/etcd/cluster/known-members.ts. */
export interface KnownMembersUse {
  readonly stateDir: string;
  /** Members that may be a clone are refused. */
  readonly onlyConfirmed?: true;
}

export interface ClusterConfig extends ReturnType<typeof buildCluster> {
  /** Set by the daemon and by `run --once`. It is not an option. */
  readonly knownMembers?: KnownMembersUse;
}
export type MaintenanceConfig = ClusterConfig['maintenance'];
export type ProofConfig = ClusterConfig['proof'];
export type RetentionConfig = ClusterConfig['retention'];

export interface Config extends ReturnType<typeof buildDaemon> {
  readonly file: string | undefined;
  /** The prefix of the selected watched cluster. The addresses in `stores` include it. */
  readonly storePrefix?: string;
  /** Set with `storePrefix`: the stores as they are configured. */
  readonly rootStores?: Config['stores'];
  readonly clusters: Readonly<Record<string, ClusterConfig>>;
  /** Set if a call with flags reads a store without `--cluster`: what it inherits depends on the name in that store. */
  readonly settingsFor?: (cluster: string) => ClusterConfig;
  /** With `watch`, the settings for all clusters that are known only from the stores. They have no endpoints. */
  readonly watched?: ClusterConfig | undefined;
  readonly stores: Readonly<Record<string, StoreConfig>>;
  /** Set by --include-deleted. */
  readonly includeDeleted?: true;
}
