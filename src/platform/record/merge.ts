/** Decides which recorded etcd an instance is, and which of its recorded settings count. Pure. */
import { join } from 'node:path';
import type { Directories, EtcdInstance, Launch } from '../instances/types.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';
import type { RecordedEtcd } from './record.ts';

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
export function linkRecords(instances: readonly EtcdInstance[], entries: readonly RecordedEtcd[]): Map<EtcdInstance, RecordedEtcd> {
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
export function withRecord({ platform, running, effective }: EtcdInstance, recorded: RecordedEtcd, root: string): Launch {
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
