/**
 * Selects the environment and configuration that a job's process receives. Other processes can read its environment in
 * /proc, and crash reports copy it, so credentials are sent over IPC. NOTIFY_SOCKET and WATCHDOG_* stay with the
 * daemon, because systemd would mistake the job's messages for the daemon's.
 */
import { resolve } from 'node:path';
import type { Config, StoreConfig } from '../../config/types.ts';
import { type StuckProcess, stuckProcessText, hungText } from '../../disk/stuck-processes.ts';
import type { HungDisk } from './disk-monitor.ts';
import { NO_CLUSTER, type JobKind } from './registry.ts';

/** Node reads some of these only at process start. Others tell a job that it runs in the service or a container. The last ones are for tests. */
const INHERITED =
  /^(PATH|HOME|USER|LOGNAME|LANG|LC_\w+|TZ|TMPDIR|SSL_CERT_FILE|SSL_CERT_DIR|REQUESTS_CA_BUNDLE|NODE_EXTRA_CA_CERTS|UV_THREADPOOL_SIZE|NODE_COMPILE_CACHE|XDG_(CACHE|CONFIG|STATE|DATA|RUNTIME)_(HOME|DIR)|(STATE|CREDENTIALS)_DIRECTORY|INVOCATION_ID|KUBERNETES_SERVICE_HOST|ETCD_WARDEN_(IN_IMAGE|CRASH_AT|TEST))$/;

/** Credentials and proxies for object stores. IDENTITY_*, IMDS_* and MSI_* locate the managed identity of an Azure host. */
const OVER_IPC =
  /^((AWS|AZURE|IDENTITY|IMDS|MSI|GOOGLE|GCE)_\w+|google_application_credentials|CLOUDSDK_CONFIG|METADATA_SERVER_DETECTION|(HTTPS?|NO|ALL)_PROXY|(https?|no|all)_proxy)$/;

export function inheritedEnvironment(environment: NodeJS.ProcessEnv): Record<string, string> {
  return pick(environment, INHERITED);
}

export function environmentOverIpc(environment: NodeJS.ProcessEnv): Record<string, string> {
  return pick(environment, OVER_IPC);
}

function pick(environment: NodeJS.ProcessEnv, names: RegExp): Record<string, string> {
  return Object.fromEntries(
    Object.entries(environment).flatMap(([name, value]) => (value !== undefined && names.test(name) ? [[name, value]] : [])),
  );
}

/** Returns the configuration without the secrets of other clusters and of the daemon. A job without a cluster gets all stores. */
export function configurationFor(name: string, config: Config): Config {
  const cluster = config.clusters[name];
  const needed = cluster && new Set([...cluster.backup.stores, ...cluster.backup.filesStores, ...cluster.changes.stores]);
  const stores = Object.entries(config.stores).filter(([store]) => needed?.has(store) !== false);
  return {
    ...config,
    clusters: cluster === undefined ? {} : { [name]: { ...cluster, backup: { ...cluster.backup, heartbeatUrl: undefined } } },
    watched: cluster === undefined ? watchedFor(name, config) : undefined,
    stores: Object.fromEntries(stores),
    api: { ...config.api, token: undefined },
    notify: { ...config.notify, receivers: [] },
  };
}

/** A job that only discovers clusters reads no backups, so it gets no keys. */
function watchedFor(name: string, { watched }: Config): Config['watched'] {
  if (watched === undefined || name !== NO_CLUSTER) return watched;
  return { ...watched, encryption: { ...watched.encryption, identity: undefined }, signing: { ...watched.signing, key: undefined } };
}

/** These jobs remove or replace backups. An abandoned process may still be doing the same. */
const MUTATING_JOBS: ReadonlySet<JobKind> = new Set<JobKind>(['prune', 'sweep', 'copy', 'join']);

/** Closes the stores that the job must not touch. */
export function closeBlockedStores(
  stores: Config['stores'],
  kind: JobKind,
  { hung, abandoned }: { readonly hung: readonly HungDisk[]; readonly abandoned: readonly StuckProcess[] },
): Config['stores'] {
  const closed = (store: StoreConfig): StoreConfig => {
    if (store.type !== 'local') return store;
    const at = resolve(store.path);
    const disk = hung.find(({ path }) => path === at);
    if (disk !== undefined) return { ...store, closed: hungText(at, disk.sinceMs) };
    const stuck = MUTATING_JOBS.has(kind) ? abandoned.find(({ stores: paths }) => paths.includes(at)) : undefined;
    return stuck === undefined ? store : { ...store, closed: stuckProcessText(at, stuck) };
  };
  return Object.fromEntries(Object.entries(stores).map(([name, store]) => [name, closed(store)]));
}
