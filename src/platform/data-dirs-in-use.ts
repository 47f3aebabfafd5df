/** Finds the data directories that the running members of a cluster use on this host. */
import { realpath, stat } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { hex } from '../etcd/ids.ts';
import { readWalIdentity } from '../local-data/data-dir.ts';
import { findProcessesBehindEndpoints, hasPortOf } from './endpoint-processes.ts';
import { listEtcdProcesses, type EtcdProcess } from './etcd-processes.ts';
import { valueOf } from './settings.ts';

export interface DataDirInUse {
  readonly member: string;
  readonly dataDir: string;
  /** Undefined if the WAL is inside the data directory. */
  readonly walDir: string | undefined;
  /** The directory under which this process finds these paths, because etcd may run in a container. */
  readonly root: string;
}

/** The data directory that distribution packages start etcd with. */
export const USUAL_DATA_DIR = '/var/lib/etcd';

/** The cluster whose members to find. An etcd of a different cluster is ignored. */
export interface WantedEtcd {
  readonly endpoints: readonly string[];
  /**
   * All IDs that the cluster has had, as etcd prints them. The WAL contains the cluster ID, but only root and the etcd
   * user can read it.
   */
  readonly clusterIds?: readonly string[];
}

/**
 * Covers only the etcd processes that this user may inspect.
 * @param root replaces /proc in tests
 */
export async function findDataDirsInUse({ endpoints, clusterIds = [] }: WantedEtcd, root = '/proc'): Promise<DataDirInUse[]> {
  const processes: EtcdProcess[] = [];
  for await (const process of listEtcdProcesses(root)) if (hasPortOf(process, endpoints)) processes.push(process);
  const found = new Map<string, DataDirInUse>();
  let behind: ReadonlySet<EtcdProcess> | undefined;
  for (const process of processes) {
    const paths = await readDataPaths(process);
    const cluster = clusterIds.length === 0 ? undefined : await readClusterId(paths);
    const isOurs =
      cluster === undefined
        ? (behind ??= await findProcessesBehindEndpoints(processes, endpoints, root)).has(process)
        : clusterIds.includes(cluster);
    if (isOurs) found.set(paths.dataDir, paths);
  }
  return [...found.values()];
}

async function readDataPaths(process: EtcdProcess): Promise<DataDirInUse> {
  const member = valueOf(process, 'name') ?? 'default';
  const walDir = valueOf(process, 'wal-dir') || undefined;
  const directory = join(process.directory, 'root');
  const isReadable = await stat(directory).then(
    () => true,
    () => false,
  );
  return {
    member,
    dataDir: await resolveDataDir(process, member),
    walDir: walDir && (await resolveAbsolute(walDir, process)),
    root: isReadable ? directory : '/',
  };
}

async function readClusterId({ dataDir, walDir, root }: DataDirInUse): Promise<string | undefined> {
  const found = await readWalIdentity({ dataDir: join(root, dataDir), walDir: walDir && join(root, walDir) }).catch(() => undefined);
  return found?.kind === 'known' ? hex(found.clusterId) : undefined;
}

async function resolveDataDir(process: EtcdProcess, member: string): Promise<string> {
  const given = valueOf(process, 'data-dir');
  // The environment, which only root and the etcd user can read, may specify a different directory.
  return given === undefined && !process.complete ? USUAL_DATA_DIR : resolveAbsolute(given || `${member}.etcd`, process);
}

async function resolveAbsolute(path: string, { directory }: EtcdProcess): Promise<string> {
  return isAbsolute(path) ? path : join(await realpath(join(directory, 'cwd')).catch(() => '/'), path);
}
