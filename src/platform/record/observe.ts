/**
 * Lists the running etcd instances for the everyday job: what this user can read, completed from the record. Commands
 * that change a member's data never use the record.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { join } from 'node:path';
import type { DataPaths } from '../../data-dir/data-dir.ts';
import { findDiskPath, findDiskPathIn, isHiddenBySandbox } from '../../data-dir/disk.ts';
import { isShare, type Mount, readMounts } from '../../util/mounts.ts';
import { abortAfter } from '../../util/timeouts.ts';
import { orAbort, succeeds } from '../../util/waiting.ts';
import { exists, readText } from '../instances/files.ts';
import { listInstances, listRunningInstances } from '../instances/list.ts';
import type { EtcdInstance, Launch } from '../instances/types.ts';
import { linkRecords, withRecord } from './merge.ts';
import { readRecord, readStamp, type RecordedEtcd } from './record.ts';

/** Paths through which this process can measure a member's disks. Undefined for a disk that it cannot see. */
export interface DiskPaths {
  readonly database: string | undefined;
  readonly wal: string | undefined;
}

const EARLY_DETECTION_TIMEOUT_MS = 10_000;

const observedEarlier = new AsyncLocalStorage<readonly EtcdInstance[]>();

/**
 * Lists the instances once, before work that may write to a share. The detection runs `systemctl`, which cannot start
 * during such a write.
 */
export async function withInstancesObserved<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  if (!(await readMounts()).some(isShare)) return work();
  const instances = observeInstances(abortAfter(EARLY_DETECTION_TIMEOUT_MS, signal));
  return (await succeeds(instances)) ? observedEarlier.run(await instances, work) : work();
}

/**
 * @param root replaces `/` in tests
 * @throws only when the signal aborts
 */
export async function observeInstances(signal: AbortSignal, root = '/'): Promise<EtcdInstance[]> {
  const earlier = observedEarlier.getStore();
  if (earlier !== undefined) return [...earlier];
  const running = await listRunningInstances(signal, root);
  const instances = running.length > 0 ? running : await listPossiblyRunning(signal, root);
  const linked = linkRecords(instances, await orAbort(readRecord(root), signal));
  const completed = instances.map(async (instance) => {
    const recorded = linked.get(instance);
    return recorded === undefined ? instance : { ...instance, effective: await completeLaunch(instance, recorded, root) };
  });
  return orAbort(Promise.all(completed), signal);
}

/** `hidepid` hides the processes of other users, and only root can tell whether a k3s server runs etcd. */
async function listPossiblyRunning(signal: AbortSignal, root: string): Promise<EtcdInstance[]> {
  const areProcessesHidden = (await exists(join(root, 'proc/self/cmdline'))) && !(await exists(join(root, 'proc/1/cmdline')));
  if (areProcessesHidden) return listInstances(signal, root);
  if (process.geteuid?.() === 0 || !(await exists(join(root, 'etc/rancher/k3s')))) return [];
  return (await listInstances(signal, root)).filter(({ platform, effective }) => platform === 'k3s' && !effective.complete);
}

async function completeLaunch(instance: EtcdInstance, recorded: RecordedEtcd, root: string): Promise<Launch> {
  const isComplete = instance.running?.complete === true || (instance.effective.complete && !(await hasHiddenFile(recorded, root)));
  const launch = isComplete
    ? instance.effective
    : { ...withRecord(instance, recorded, root), changedFile: await findChangedFile(recorded, root) };
  const { directories } = recorded;
  const hasSameDirectories = directories?.dataDir === launch.dataDir && directories?.walDir === launch.walDir;
  if (directories === undefined || !hasSameDirectories) return launch;
  return { ...launch, realDirectories: { database: directories.realDatabaseDir, wal: directories.realWalDir } };
}

/** An optional environment file that the sandbox hides looks like one that does not exist. */
async function hasHiddenFile({ files }: RecordedEtcd, root: string): Promise<boolean> {
  const hostMounts = await readHostMounts(root);
  return (await Promise.all(files.map(({ path }) => isHiddenBySandbox(join(root, path), hostMounts)))).includes(true);
}

/** Only private files count, because each upgrade of a package replaces its unit. */
async function findChangedFile({ files }: RecordedEtcd, root: string): Promise<string | undefined> {
  for (const { path, modifiedMs } of files) {
    const stamp = await readStamp(path, root);
    const hasChanged = stamp !== undefined && stamp.modifiedMs !== modifiedMs;
    if (hasChanged && (await readText(join(root, path))) === undefined) return path;
  }
  return undefined;
}

/** Never rejects, but blocks while a disk hangs. */
export async function findDiskPaths({ dataDir, walDir }: DataPaths, launch?: Launch): Promise<DiskPaths> {
  const find = async (directory: string, part: string, recorded: string | undefined): Promise<string | undefined> => {
    const needsRecord = recorded !== undefined && !(await exists(join(directory, part)));
    return needsRecord ? findDiskPath(recorded, await readHostMounts('/')) : findDiskPathIn(directory, part);
  };
  const real = launch?.realDirectories;
  return {
    database: await find(dataDir, 'member/snap', real?.database),
    wal: await (walDir === undefined ? find(dataDir, 'member/wal', real?.wal) : find(walDir, '.', real?.wal)),
  };
}

/** The service shares the PID namespace of the host, so process 1 is outside its sandbox. */
export function readHostMounts(root: string): Promise<readonly Mount[]> {
  return readMounts(join(root, 'proc/1/mountinfo'));
}
