/** Reads what the record should say about the etcd instances that run now. */
import { realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { walDirectoryOf } from '../../data-dir/data-dir.ts';
import type { EtcdInstance, Launch } from '../instances/types.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';
import { RECORDED_SETTINGS, type RecordedDirectories, type RecordedEtcd, type RecordedFile } from './record.ts';

/** Leaves out instances whose settings this user cannot read completely. */
export async function captureInstances(instances: readonly EtcdInstance[], root = '/'): Promise<RecordedEtcd[]> {
  const captured: RecordedEtcd[] = [];
  for (const { label, running, next, effective, files = [] } of instances) {
    const { name, peerUrls, clientUrls, listenClientUrls, complete } = effective;
    if (running === undefined || !complete || name === undefined) continue;
    const stamps = await Promise.all(files.map(({ path }) => readStamp(join('/', path), root)));
    captured.push({
      label: next === undefined ? undefined : label,
      name,
      peerUrls,
      clientUrls,
      listenClientUrls,
      directories: await readDirectories(effective),
      settings: recordedSettingsOf(effective),
      files: stamps.filter((stamp) => stamp !== undefined),
    });
  }
  return captured;
}

export async function readStamp(path: string, root: string): Promise<RecordedFile | undefined> {
  const stats = await stat(join(root, path)).catch(() => undefined);
  return stats && { path, modifiedMs: Math.floor(stats.mtimeMs) };
}

/** Keeps only the value that etcd uses of each setting. */
function recordedSettingsOf({ settings }: Launch): Setting[] {
  return RECORDED_SETTINGS.flatMap((name) => {
    const value = name === 'config-file' ? configFileOf(settings) : settingOf({ settings }, name);
    return settings.find((setting) => setting.name === name && setting.value === value) ?? [];
  });
}

async function readDirectories({ dataDir, walDir }: Launch): Promise<RecordedDirectories | undefined> {
  if (dataDir === undefined) return undefined;
  const resolveLinks = (path: string): Promise<string> => realpath(path).catch(() => path);
  const realDatabaseDir = await resolveLinks(join(dataDir, 'member/snap'));
  return { dataDir, walDir, realDatabaseDir, realWalDir: await resolveLinks(walDirectoryOf({ dataDir, walDir })) };
}
