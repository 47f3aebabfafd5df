/** Finds the data directories of the etcd processes on this host from their open files. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { DataPaths } from './data-dir.ts';

const DATABASE = '/member/snap/db';

/** Covers only processes that this user may inspect. Paths are as the process sees them, possibly inside a container. */
export function findRunningDataPaths(proc = '/proc'): DataPaths[] {
  return listNames(proc).flatMap((pid) => {
    if (!/^\d+$/.test(pid) || readProcessName(join(proc, pid, 'comm')) !== 'etcd') return [];
    const directory = join(proc, pid, 'fd');
    const files = listNames(directory).flatMap((name) => tryReadLink(join(directory, name)) ?? []);
    const database = files.find((path) => path.endsWith(DATABASE));
    if (database === undefined) return [];
    const dataDir = database.slice(0, -DATABASE.length);
    const log = files.find((path) => path.endsWith('.wal'));
    const walDir = log === undefined || dirname(log) === join(dataDir, 'member', 'wal') ? undefined : dirname(log);
    return [{ dataDir, walDir }];
  });
}

function listNames(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return []; // the process has exited or belongs to another user
  }
}

function readProcessName(path: string): string {
  try {
    return readFileSync(path, 'utf8').trim();
  } catch {
    return '';
  }
}

function tryReadLink(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch {
    return undefined;
  }
}
