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
import type { Directories, EtcdInstance, Launch } from '../instances/types.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';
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

// Decides which recorded etcd an instance is, and which of its recorded settings count. Pure.

type Rule = (instance: EtcdInstance, recorded: RecordedEtcd) => boolean;

/** The strongest evidence comes first. This user may see only the process of an etcd whose unit or container root saw. */
const LINK_RULES: readonly Rule[] = [
  ({ label }, recorded) => label === recorded.label,
  ({ effective: { dataDir } }, { directories }) => dataDir !== undefined && dataDir === directories?.dataDir,
  ({ effective }, { settings }) => configFileOf(settings) !== undefined && configFileOf(settings) === configFileOf(effective.settings),
  ({ effective }, { name }) => effective.name === name,
  ({ effective, next }) => effective.name === undefined && next === undefined,
];

/** Links a pair only if no other instance and no other entry fits as well. */
function linkRecords(instances: readonly EtcdInstance[], entries: readonly RecordedEtcd[]): Map<EtcdInstance, RecordedEtcd> {
  const linked = new Map<EtcdInstance, RecordedEtcd>();
  const unused = new Set(entries);
  for (const fits of LINK_RULES)
    for (const instance of instances.filter((each) => !linked.has(each))) {
      const [entry, another] = [...unused].filter((each) => fits(instance, each));
      if (entry === undefined || another !== undefined) continue;
      if (instances.some((other) => other !== instance && !linked.has(other) && fits(other, entry))) continue;
      linked.set(instance, entry);
      unused.delete(entry);
    }
  return linked;
}

/**
 * Fills the gaps of an instance whose settings cannot be read completely. Only a flag of the running process overrides
 * the record: a private file can override whatever else is visible, and a setting that is not seen may still be set.
 *
 * The result stays incomplete. A retention that the record lacks may have been added since, so it does not count as off.
 */
function withRecord({ platform, running, effective }: EtcdInstance, recorded: RecordedEtcd, root: string): Launch {
  // k3s has no etcd process. Its flags are our guess.
  const process = platform === 'k3s' ? undefined : running;
  const settings = mergedSettings(process?.settings, recorded.settings);
  // With a configuration file, etcd ignores its flags.
  const ofFlags = configFileOf(settings) === undefined ? process : undefined;
  const urlsOf = (field: 'peerUrls' | 'clientUrls' | 'listenClientUrls'): readonly string[] =>
    ofFlags !== undefined && ofFlags[field].length > 0 ? ofFlags[field] : recorded[field];
  const directories = mergedDirectories(ofFlags, recorded);
  return {
    ...effective,
    settings,
    complete: false,
    isRecorded: true,
    name: ofFlags?.name ?? recorded.name,
    peerUrls: urlsOf('peerUrls'),
    clientUrls: urlsOf('clientUrls'),
    listenClientUrls: urlsOf('listenClientUrls'),
    dataDir: directories?.dataDir,
    walDir: directories?.walDir,
    readAt: directories && { dataDir: join(root, directories.dataDir), walDir: directories.walDir && join(root, directories.walDir) },
  };
}

/** @param visible undefined if the process cannot be seen */
function mergedSettings(visible: readonly Setting[] | undefined, recorded: readonly Setting[]): readonly Setting[] {
  if (visible === undefined) return recorded;
  // The command line shows whether --config-file is still there.
  const given = [...recorded.filter(({ name, source }) => name === 'config-file' && source !== 'flag'), ...visible];
  // A recorded setting also counts if it has since moved to another place that this user cannot read.
  const source = configFileOf(given) === undefined ? 'variable' : 'file';
  const unseen = recorded.filter(({ name }) => name !== 'config-file' && settingOf({ settings: given }, name) === undefined);
  return [...given, ...unseen.map((setting): Setting => ({ ...setting, source }))];
}

function mergedDirectories(ofFlags: Launch | undefined, { directories }: RecordedEtcd): Directories | undefined {
  const dataDir = ofFlags?.dataDir ?? directories?.dataDir;
  return dataDir === undefined ? undefined : { dataDir, walDir: ofFlags?.walDir ?? directories?.walDir };
}
