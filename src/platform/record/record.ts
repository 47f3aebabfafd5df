/**
 * The record of the local etcd: what root could read of its settings, for the service, which often cannot. Every user
 * may read the file, so it holds only the settings that are named here.
 */
import { createHmac } from 'node:crypto';
import { realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { walDirectoryOf } from '../../data-dir/data-dir.ts';
import { integer, list, oneOf, optional, record, text } from '../../format/json-readers.ts';
import { orUndefined } from '../../util/values.ts';
import { readText } from '../instances/files.ts';
import type { EtcdInstance, Launch } from '../instances/types.ts';
import { configFileOf, type Setting, settingOf } from '../settings.ts';

export const RECORD_FILE = '/etc/etcd-warden/local-etcd.json';
export const RECORD_COMMAND = 'etcd-warden init --record';
export const RECORDED_SETTINGS: readonly string[] = [
  'config-file',
  'auto-compaction-mode',
  'auto-compaction-retention',
  'snapshot-count',
  'max-wals',
  'heartbeat-interval',
  'election-timeout',
];

export interface RecordedEtcd {
  /** Undefined for a process that has no unit, manifest or container definition. */
  readonly label?: string | undefined;
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly listenClientUrls: readonly string[];
  /** Undefined if the host has no path for the data. */
  readonly directories?: RecordedDirectories | undefined;
  readonly settings: readonly Setting[];
  /** The files with its settings. A user who may not read them can still see that they have changed. */
  readonly files: readonly RecordedFile[];
}

interface RecordedDirectories {
  readonly dataDir: string;
  readonly walDir?: string | undefined;
  /** The directories of the database and the WAL, with symbolic links resolved. */
  readonly realDatabaseDir: string;
  readonly realWalDir: string;
}

interface RecordedFile {
  readonly path: string;
  readonly modifiedMs: number;
}

const SCHEMA = 1;
const MAX_ITEMS = 256;
const urls = list(text, MAX_ITEMS);
const etcd = record<RecordedEtcd>({
  label: optional(text),
  name: text,
  peerUrls: urls,
  clientUrls: urls,
  listenClientUrls: urls,
  directories: optional(record<RecordedDirectories>({ dataDir: text, walDir: optional(text), realDatabaseDir: text, realWalDir: text })),
  settings: list(record<Setting>({ name: text, value: text, source: oneOf('flag', 'variable', 'file') }), MAX_ITEMS),
  files: list(record<RecordedFile>({ path: text, modifiedMs: integer }), MAX_ITEMS),
});
const parseRecord = record<{ schema: number; host: string; instances: readonly RecordedEtcd[] }>({
  schema: integer,
  host: text,
  instances: list(etcd, MAX_ITEMS),
});

/** A record that is damaged, or was copied from another host, counts as missing. Never rejects. */
export async function readRecord(root = '/'): Promise<readonly RecordedEtcd[]> {
  const content = await readText(join(root, RECORD_FILE));
  const found = content === undefined ? undefined : orUndefined(() => parseRecord(JSON.parse(content), ''));
  return found?.schema === SCHEMA && found.host === (await readHostId(root)) ? found.instances : [];
}

export async function renderRecord(instances: readonly RecordedEtcd[], root = '/'): Promise<string> {
  return `${JSON.stringify({ schema: SCHEMA, host: await readHostId(root), instances }, undefined, 2)}\n`;
}

/** A hash, because the machine ID should not leave the host with the output of `init --json`. */
async function readHostId(root: string): Promise<string> {
  const machineId = (await readText(join(root, 'etc/machine-id'))) ?? '';
  return createHmac('sha256', 'etcd-warden').update(machineId.trim()).digest('hex');
}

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
