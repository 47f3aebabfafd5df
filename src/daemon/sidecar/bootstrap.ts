/** Gives an empty volume its first data, but only on evidence that the cluster has never existed. */
import { randomUUID } from 'node:crypto';
import { mkdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ClusterConfig, Config } from '../../config/types.ts';
import { asError } from '../../errors.ts';
import { parseKey } from '../../format/object-keys.ts';
import { exists } from '../../data-dir/files.ts';
import { fetchVolumes, initialClusterOfPods, readVolume, type SidecarPod, volumeFile } from '../../platform/sidecar.ts';
import { syncTree, writeNew } from '../../restore/build/directory/durable.ts';
import { encodeWal, WAL_FILE_BYTES, WAL_FILE_NAME } from '../../restore/build/directory/raft-files.ts';
import { newCluster, parseInitialCluster } from '../../restore/build/identity.ts';
import { writeAtomically } from '../../disk/atomic-write.ts';
import { syncDirectory } from '../../disk/directories.ts';
import { withStores } from '../../store/stores.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { command } from '../../util/quote.ts';
import { withTimeout } from '../../util/timeouts.ts';
import { weighEvidence } from './evidence.ts';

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
  const hasConsent = await exists(volumeFile(dataDir, 'consent'));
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
      const consent = command(
        'kubectl',
        'exec',
        pod.name,
        '-c',
        'etcd-warden',
        '--',
        '/bin/busybox',
        'touch',
        volumeFile(dataDir, 'consent'),
      );
      return { kind: 'blocked', reason: objection.reason, hint: `${objection.remedy}. To create an empty cluster anyway: ${consent}` };
    }
  }
}

/** After the loss of all volumes, only the stores know that the cluster has existed. */
async function findObjection({
  config,
  clusters,
  logger,
  signal,
}: BootstrapContext): Promise<{ reason: string; remedy: string } | undefined> {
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
