/** What the daemon does first when it runs in an etcd pod. */
import { randomUUID } from 'node:crypto';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterConfig, Config } from '../config/types.ts';
import { exists } from '../data-dir/files.ts';
import { writeAtomically } from '../disk/small-file.ts';
import { syncDirectory } from '../disk/directories.ts';
import { asError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { isHealthy } from '../etcd/cluster/voters.ts';
import { parseKey } from '../format/object-keys.ts';
import { fetchVolumes, initialClusterOfPods, isClusterOfPod, readVolume, type SidecarPod, volumeFile } from '../platform/sidecar.ts';
import { syncTree, writeNew } from '../restore/build/directory/durable.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../restore/build/directory/raft-files.ts';
import { newCluster, parseInitialCluster } from '../restore/build/identity.ts';
import { withStores } from '../store/stores.ts';
import type { Logger } from '../telemetry/logger.ts';
import { command } from '../util/quote.ts';
import { withTimeout } from '../util/timeouts.ts';
import { weighEvidence } from './sidecar-evidence.ts';

export interface StartupContext {
  readonly config: Config;
  /** Returns the current configuration, because the credentials of a store may arrive after the pod has started. */
  readonly reload: () => Promise<Config>;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const POLL_MS = 1_000;
const BLOCKED_POLL_MS = 5_000;
/** How long the schedules wait for etcd. After that, the daemon must start, so that it can report the outage. */
const RESTART_TIMEOUT_MS = 60_000;
/** A new cluster also waits for volumes, images and the kubelet's restart backoff. */
const FIRST_START_TIMEOUT_MS = 5 * 60_000;

/**
 * Resolves when the schedules may start, and never rejects. Without quorum there is no leader election, so daemons that
 * start together with their etcd would all take a backup. The bootstrap continues in the background.
 */
export async function startSidecar(pod: SidecarPod, context: StartupContext): Promise<void> {
  const { config, logger, signal } = context;
  const startedMs = performance.now();
  const status: { state: BootstrapState | undefined } = { state: undefined };
  const background = bootstrap(pod, context, (state) => (status.state = state));
  background.catch((error: unknown) => signal.aborted || logger.warn({ error: asError(error) }, 'cannot check the etcd volume'));
  const [cluster] = clustersOf(pod, config);
  if (cluster === undefined) return;
  while (!signal.aborted && status.state?.kind !== 'blocked') {
    const isNew = status.state?.kind === 'created' || status.state?.kind === 'waiting';
    if (performance.now() - startedMs > (isNew ? FIRST_START_TIMEOUT_MS : RESTART_TIMEOUT_MS)) return;
    const view = await withTimeout(10_000, signal, (inner) => probeCluster(accessOf(cluster), { signal: inner, reads: true })).catch(
      () => undefined,
    );
    // The first backup would warn about a member that is still starting.
    const isYoung = status.state?.kind === 'created';
    if (view?.quorum === true && (!isYoung || view.members.every(isHealthy))) return;
    await sleep(POLL_MS, undefined, { signal }).catch(() => undefined);
  }
}

/** If no endpoint names a pod, any of the clusters may be this etcd. */
function clustersOf(pod: SidecarPod, config: Config): ClusterConfig[] {
  const all = Object.values(config.clusters);
  const own = all.filter((cluster) => isClusterOfPod(cluster, pod));
  return own.length > 0 ? own : all;
}

async function bootstrap(pod: SidecarPod, context: StartupContext, onState: (state: BootstrapState) => void): Promise<void> {
  const { logger, signal } = context;
  let { config } = context;
  let logged = '';
  for (;;) {
    const state = await tryBootstrap(pod, { config, clusters: clustersOf(pod, config), logger, signal }).catch(
      (error: unknown): BootstrapState => ({ kind: 'blocked', reason: asError(error).message }),
    );
    signal.throwIfAborted();
    onState(state);
    if (!('reason' in state)) {
      if (state.kind === 'created') logger.info({}, 'this member is part of a new cluster; etcd starts when the kubelet next restarts it');
      return;
    }
    const { kind, reason, hint } = state;
    if (reason !== logged) logger[kind === 'blocked' ? 'error' : 'info']({ reason, hint }, 'etcd does not start, because it has no data');
    logged = reason;
    await sleep(kind === 'blocked' ? BLOCKED_POLL_MS : POLL_MS, undefined, { signal });
    if (kind === 'blocked') config = await context.reload().catch(() => config);
  }
}

// Gives an empty volume its first data, but only on evidence that the cluster has never existed.

/** `blocked` needs an operator. `waiting` is normal while the pods of a new cluster start. */
export type BootstrapState =
  | { readonly kind: 'has-data' | 'created' }
  | { readonly kind: 'waiting' | 'blocked'; readonly reason: string; readonly hint?: string };

export interface BootstrapContext {
  readonly config: Config;
  /** The configured clusters that are this etcd. */
  readonly clusters: readonly ClusterConfig[];
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

const STORE_TIMEOUT_MS = 20_000;

/** Makes one attempt. Each write is atomic, so the next attempt continues after an interruption. */
export async function tryBootstrap(pod: SidecarPod, context: BootstrapContext): Promise<BootstrapState> {
  const { dataDir } = pod;
  const own = await readVolume(pod);
  if (own.data === 'present') {
    await forgetId(dataDir);
    return { kind: 'has-data' };
  }
  const id = own.id ?? randomUUID();
  if (own.id === undefined) await writeLines(volumeFile(dataDir, 'id'), [id]);
  const consentFile = volumeFile(dataDir, 'consent');
  const hasConsent = await exists(consentFile);
  const reports = await fetchVolumes(pod, context.config.http.listen, context.signal);
  const evidence = weighEvidence({ ...own, id }, [...pod.peerUrls.keys()], reports, hasConsent);
  switch (evidence.kind) {
    case 'founder':
      return create(pod, evidence.founders);
    case 'lost':
      return {
        kind: 'blocked',
        reason: `the volume of ${evidence.witness} shows that the cluster already exists`,
        hint: '`etcd-warden doctor` prints the commands that bring the member back',
      };
    case 'undecided':
      return {
        kind: 'waiting',
        reason: `waiting for ${evidence.waitingFor.join(', ')}: a new cluster is created only when all pods report an empty volume`,
        hint: 'check that these pods are running, and read their etcd-warden logs',
      };
    case 'all-empty': {
      const objection = hasConsent ? undefined : await findObjection(context);
      if (objection === undefined) return create(pod, evidence.ids);
      const consent = command('kubectl', 'exec', pod.name, '-c', 'etcd-warden', '--', '/bin/busybox', 'touch', consentFile);
      return { kind: 'blocked', reason: objection.reason, hint: `${objection.remedy}. To create an empty cluster anyway: ${consent}` };
    }
  }
}

/** After the loss of all volumes, only the stores know that the cluster has existed. */
async function findObjection(context: BootstrapContext): Promise<{ readonly reason: string; readonly remedy: string } | undefined> {
  const { config, clusters, logger, signal } = context;
  for (const { name, backup, changes } of clusters)
    for (const store of new Set([...backup.stores, ...changes.stores])) {
      const found = await withTimeout(STORE_TIMEOUT_MS, signal, (inner) =>
        withStores(config, [store], logger, async ([opened]) => {
          for await (const { key } of opened!.list(`${name}/`, { signal: inner })) if (parseKey(key) !== undefined) return true;
          return false;
        }),
      ).catch(asError);
      signal.throwIfAborted();
      if (found instanceof Error)
        return {
          reason: `all volumes are empty, and store ${store} cannot be checked for backups of an earlier cluster: ${found.message}`,
          remedy: 'fix the store; `etcd-warden config check --connect` tests it',
        };
      if (found)
        return {
          reason: `all volumes are empty, but store ${store} has backups of cluster ${name}`,
          remedy: 'restore the cluster; `etcd-warden doctor` prints the command',
        };
    }
  return undefined;
}

/** Writes the WAL that etcd would write at bootstrap. The IDs derive from the volumes, so no earlier cluster has had them. */
async function create(pod: SidecarPod, founders: readonly string[]): Promise<BootstrapState> {
  const { dataDir } = pod;
  await writeLines(volumeFile(dataDir, 'founders'), founders);
  const cluster = newCluster(parseInitialCluster(initialClusterOfPods(pod)), founders.join());
  const member = cluster.members.find(({ name }) => name === pod.name)!;
  const staging = `${dataDir}.new`;
  await rm(staging, { recursive: true, force: true });
  await mkdir(staging, { mode: 0o700 });
  await writeNew(join(staging, WAL_FILE_NAME), encodeWal(member, cluster, '3.6', { hasSnapshot: false }), WAL_FILE_BYTES);
  await syncTree(staging);
  const memberDir = join(dataDir, 'member');
  await mkdir(memberDir, { recursive: true, mode: 0o700 });
  await rename(staging, join(memberDir, 'wal'));
  for (const directory of [memberDir, dataDir]) await syncDirectory(directory);
  await forgetId(dataDir);
  return { kind: 'created' };
}

/** A volume that loses its data later must not count as a founder again. */
async function forgetId(dataDir: string): Promise<void> {
  for (const file of ['id', 'consent'] as const) await rm(volumeFile(dataDir, file), { force: true });
  await syncDirectory(dirname(dataDir));
}

async function writeLines(path: string, lines: readonly string[]): Promise<void> {
  await writeAtomically(path, (temporary) => writeNew(temporary, Buffer.from(`${lines.join('\n')}\n`)));
}
