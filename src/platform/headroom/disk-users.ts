/** Finds out whether etcd or a kubelet uses a disk, from the host or from inside a pod. */
import { lstat, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { changesRoot } from '../../config/scratch-directory.ts';
import type { Config } from '../../config/types.ts';
import { findDiskPath } from '../../data-dir/disk.ts';
import { maximum } from '../../util/values.ts';
import { isWithin, type Mount, mountOf, readMounts } from '../../util/mounts.ts';
import { tracePath } from '../../util/path-trace.ts';
import type { MeasuredDisk } from '../../disk/free-space.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { EtcdInstance } from '../instances/types.ts';
import { findDiskPaths, observeInstances } from '../record/observe.ts';
import { VOLUME_PATH } from '../sidecar.ts';
import { succeeds } from '../../util/waiting.ts';
import type { DiskUsers, Kubelet } from './size.ts';

const DETECTION_TIMEOUT_MS = 10_000;
/** These count without a visible process: the chart's mounts, and the usual directory of a member that may be stopped. */
const KNOWN_DATA_DIRS = [join(VOLUME_PATH, 'node'), VOLUME_PATH, '/var/lib/etcd'];
const KUBELET_DIRECTORY = '/var/lib/kubelet';
const IMAGE_DIRECTORIES = ['/var/lib/containerd', '/var/lib/containers', '/var/lib/docker', '/var/lib/rancher'];
/** A pod gets these mounts from the kubelet's directory. */
const KUBELET_SOURCE = /\/pods\/[^/]+\/(?:etc-hosts$|volumes\/kubernetes\.io~empty-dir\/)/;
const K3S_DIRECTORIES = ['/var/lib/rancher/k3s', '/var/lib/rancher/rke2'];
/** A pod gets `/etc/hostname` from the directory of the container runtime. */
const K3S_SOURCE = /\/(?:k3s|rke2)\/agent\/containerd\//;

/** Never rejects. The size of a database that this user may not read is 0. */
export async function findDiskUsers({ device, freeBytes }: MeasuredDisk, config: Config): Promise<DiskUsers> {
  const mounts = await readMounts();
  const directories = await filterByDevice(await listEtcdDirectories(config), device);
  const databaseSizes = await Promise.all(directories.map((directory) => readSize(join(directory, 'db'))));
  const [kubeletPath] = await filterByDevice(await listKubeletPaths(mounts), device);
  const etcd = directories.length === 0 ? undefined : { databaseBytes: maximum(databaseSizes) };
  if (kubeletPath === undefined) return { etcd };
  const ownBytes = await readTotalSize(await findOwnDirectoriesBeside(kubeletPath, config, mounts), mounts);
  return { etcd, kubelet: { freeWithoutUs: freeBytes + ownBytes, threshold: await findThreshold(device, mounts) } };
}

/** Never rejects. */
export async function hasRunningEtcd({ device }: MeasuredDisk): Promise<boolean> {
  const running = (await findInstances()).filter((instance) => instance.running !== undefined);
  return (await filterByDevice(await listDiskPaths(running, []), device)).length > 0;
}

/** Unless the images are known to be on another disk, they count as on this one. */
async function findThreshold(device: number, mounts: readonly Mount[]): Promise<Kubelet['threshold']> {
  const isK3sHost = (await Promise.all(K3S_DIRECTORIES.map((path) => succeeds(stat(path))))).includes(true);
  const isK3sPod = mounts.some(({ source }) => K3S_SOURCE.test(source));
  if (isK3sHost || isK3sPod) return 'k3s';
  const imageDevices = (await Promise.all(IMAGE_DIRECTORIES.map(readDevice))).filter((each) => each !== undefined);
  return imageDevices.length > 0 && !imageDevices.includes(device) ? 'nodefs' : 'imagefs';
}

/** Returns a path on the disk of each database and each WAL. Includes members of other clusters, which a full disk stops too. */
async function listEtcdDirectories({ clusters }: Config): Promise<string[]> {
  const instances = await findInstances();
  const configured = Object.values(clusters).flatMap(({ dataDir }) => dataDir ?? []);
  // Where the data is known to be below a usual directory, that directory says nothing more: it may be on another disk.
  const isExplained = (usual: string): boolean =>
    instances.some(({ effective: { dataDir } }) => dataDir !== undefined && isWithin(dataDir, usual));
  const assumed = KNOWN_DATA_DIRS.filter((usual) => !isExplained(usual));
  return listDiskPaths(instances, [...configured, ...assumed]);
}

function findInstances(): Promise<EtcdInstance[]> {
  return observeInstances(abortAfter(DETECTION_TIMEOUT_MS)).catch(() => []);
}

async function listDiskPaths(instances: readonly EtcdInstance[], dataDirs: readonly string[]): Promise<string[]> {
  const disks = await Promise.all([
    ...instances.flatMap(({ effective }) => (effective.readAt === undefined ? [] : [findDiskPaths(effective.readAt, effective)])),
    ...dataDirs.map((dataDir) => findDiskPaths({ dataDir, walDir: undefined })),
  ]);
  return disks.flatMap(({ database, wal }) => [database, wal]).filter((path) => path !== undefined);
}

async function listKubeletPaths(mounts: readonly Mount[]): Promise<string[]> {
  const isNode = (await readDevice(KUBELET_DIRECTORY)) !== undefined;
  const inPod = mounts.filter(({ source }) => KUBELET_SOURCE.test(source)).map(({ path }) => path);
  return isNode ? [KUBELET_DIRECTORY, ...IMAGE_DIRECTORIES, ...inPod] : inPod;
}

/** Uses the mount table, because a store on another disk may hang. */
async function findOwnDirectoriesBeside(path: string, { stores, clusters, stateDir }: Config, mounts: readonly Mount[]): Promise<string[]> {
  const storePaths = Object.values(stores).flatMap((store) => (store.type === 'local' ? store.path : []));
  const changesPaths = Object.values(clusters).map((cluster) => changesRoot({ stateDir }, cluster));
  const device = mountOf(path, mounts)?.device;
  const traces = await Promise.all([stateDir, ...storePaths, ...changesPaths].map((own) => tracePath(own, mounts)));
  const beside = [...new Set(traces.map(({ resolved }) => resolved))].filter((own) => mountOf(own, mounts)?.device === device);
  return beside.filter((own) => !beside.some((outer) => outer !== own && isWithin(own, outer)));
}

async function filterByDevice(paths: readonly string[], device: number): Promise<string[]> {
  const devices = await Promise.all(paths.map(readDevice));
  return paths.filter((_, index) => devices[index] === device);
}

async function readDevice(directory: string): Promise<number | undefined> {
  const path = await findDiskPath(directory);
  return path === undefined ? undefined : (await stat(path).catch(() => undefined))?.dev;
}

async function readTotalSize(paths: readonly string[], mounts: readonly Mount[]): Promise<number> {
  let bytes = 0;
  for (const path of paths) {
    const entries = await readdir(path, { withFileTypes: true }).catch(() => []);
    for (const entry of entries) {
      const inner = join(path, entry.name);
      const isOtherDisk = entry.isDirectory() && mountOf(inner, mounts)?.device !== mountOf(path, mounts)?.device;
      if (isOtherDisk) continue;
      bytes += entry.isDirectory() ? await readTotalSize([inner], mounts) : await readSize(inner);
    }
  }
  return bytes;
}

async function readSize(path: string): Promise<number> {
  return (await lstat(path).catch(() => undefined))?.size ?? 0;
}
