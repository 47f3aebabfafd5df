/** Recognizes a directory that holds nothing but a store of etcd-warden. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { parseKey, RUNS_DIRECTORY } from '../format/object-keys.ts';
import { parseRecordKey } from '../runs/format.ts';
import { TEMPORARY_DIRECTORY } from '../store/keys.ts';
import { CLUSTER_TEMPORARY_DIRECTORY } from '../store/local/temporary-directory.ts';

const IGNORED: ReadonlySet<string> = new Set([TEMPORARY_DIRECTORY, CLUSTER_TEMPORARY_DIRECTORY, 'lost+found']);

/** @returns the first entry that etcd-warden has not written, relative to `root` */
export async function findForeignEntry(root: string, directory = ''): Promise<string | undefined> {
  const entries = await readdir(join(root, directory), { withFileTypes: true });
  // Pruning can leave empty directories of checks, changes and runs. Any other may be another application's.
  const mayBeEmpty = directory === '' || isInRecord(directory) || /^[^/]+\/(?:checks|changes)(?:\/|$)/.test(directory);
  if (entries.length === 0 && !mayBeEmpty) return directory;
  for (const entry of entries) {
    const key = join(directory, entry.name);
    if (entry.isFile() && isOwnKey(key)) continue;
    if (!entry.isDirectory()) return key;
    if (IGNORED.has(entry.name)) continue;
    const foreign = await findForeignEntry(root, key);
    if (foreign !== undefined) return foreign;
  }
  return undefined;
}

function isOwnKey(key: string): boolean {
  const parsed = isInRecord(key) ? parseRecordKey(key) : parseKey(key);
  return parsed !== undefined;
}

function isInRecord(path: string): boolean {
  return path.split('/', 1)[0] === RUNS_DIRECTORY;
}
