/** All options. Flags, environment variables, validation, `config print` and the configuration reference use this table. */
import type { Given, GivenValue } from '../load/schema.ts';
import { CLUSTER_OPTIONS } from './cluster.ts';
import { DAEMON_OPTIONS } from './daemon.ts';
import { type Option, type RawValue, withSecretFiles } from './option.ts';
import { STORE_RETENTION_OPTIONS } from './store-retention.ts';
import {
  AZURE_STORE_OPTIONS,
  GS_STORE_OPTIONS,
  lifecycleOptionsOf,
  LOCAL_STORE_OPTIONS,
  S3_STORE_OPTIONS,
  type StoreType,
} from './store.ts';

// Options for the clusters that only `watch` knows about: the cluster options that need no access to etcd.

/** The paths in `clusters.NAME` that apply. They keep their defaults unless overridden here. */
const PATHS: Readonly<Record<string, Pick<Option, 'default' | 'computed'>>> = {
  'backup.maxAge': { computed: 'derived from the recent backups of each cluster' },
  'backup.timeZone': {},
  // Reading hundreds of databases costs time and traffic, and the clusters' own daemons may do it already.
  'verify.schedule': { default: 'off' },
  'verify.level': {},
  'verify.every': {},
  'drill.schedule': { default: 'off' },
  'drill.maxAge': {},
  'drill.timeout': {},
  'drill.etcd': {},
  'drill.folder': {},
  'drill.sharedDisk': {},
  'drill.sample': {},
  'encryption.identity': {},
  'signing.key': {},
  'signing.trusted': {},
};

export const WATCHED = 'watched.';

/** These are top-level options. They have no flags, because flags apply to the cluster of a command. */
export const WATCHED_OPTIONS: readonly Option[] = (CLUSTER_OPTIONS as readonly Option[])
  .filter(({ path }) => Object.hasOwn(PATHS, path))
  .map((option) => {
    const { flag, env: _, etcdctl: __, filled: ___, help: ____, ...rest } = option;
    return {
      ...rest,
      ...PATHS[option.path],
      path: WATCHED + option.path,
      doc: `Same as \`clusters.NAME.${option.path}\`, for watched clusters.`,
      ...(option.format === 'secret' ? { credential: option.credential ?? flag! } : {}),
    };
  });

/** Fixed values for a watched cluster, which has no connection to etcd. */
const WITHOUT_ETCD: Readonly<Record<string, RawValue>> = {
  // The option is required, but `loadConfig` removes the address.
  endpoints: 'http://127.0.0.1:2379',
  coordinate: false,
  discover: false,
  'backup.schedule': 'off',
  'doctor.schedule': 'off',
  'maintenance.enabled': false,
  'index.enabled': false,
  'proof.enabled': false,
};

/** Converts the top-level `watched` options into those of a cluster without an etcd connection. */
export function watchedGiven(top: Given): Map<string, GivenValue> {
  const given = new Map<string, GivenValue>();
  for (const [path, value] of Object.entries(WITHOUT_ETCD)) given.set(path, { value, origin: { kind: 'default' } });
  for (const { path, default: value } of WATCHED_OPTIONS)
    if (value !== undefined) given.set(path.slice(WATCHED.length), { value, origin: { kind: 'default' } });
  for (const [path, value] of top) if (path.startsWith(WATCHED)) given.set(path.slice(WATCHED.length), value);
  return given;
}

export type Scope = 'daemon' | 'cluster' | StoreType;

export const OPTIONS: Readonly<Record<Scope, readonly Option[]>> = {
  daemon: withSecretFiles([...DAEMON_OPTIONS, ...WATCHED_OPTIONS]),
  cluster: withSecretFiles(CLUSTER_OPTIONS),
  local: withSecretFiles([...LOCAL_STORE_OPTIONS, ...lifecycleOptionsOf('local'), ...STORE_RETENTION_OPTIONS]),
  s3: withSecretFiles([...S3_STORE_OPTIONS, ...lifecycleOptionsOf('s3'), ...STORE_RETENTION_OPTIONS]),
  gs: withSecretFiles([...GS_STORE_OPTIONS, ...lifecycleOptionsOf('gs'), ...STORE_RETENTION_OPTIONS]),
  azure: withSecretFiles([...AZURE_STORE_OPTIONS, ...lifecycleOptionsOf('azure'), ...STORE_RETENTION_OPTIONS]),
};
