/** Finds and reads the restore records of a data directory. */
import { realpath, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { readFileHead } from '../../data-dir/files.ts';
import { resolveLinks } from '../../data-dir/paths.ts';
import { listNames } from '../../data-dir/set-aside.ts';
import { decodeRestoreRecord, RESTORE_RECORD_MAX_BYTES } from '../../format/restore-record.ts';
import type { RestoreRecord } from '../../format/types.ts';

export const RECORD_SUFFIX = '.restore.json';

/** Includes the records that later restores have moved aside, and skips unreadable ones. Returns the oldest first. */
export async function readRecords(dataDir: string): Promise<RestoreRecord[]> {
  const real = await resolveLinks(dataDir);
  const isRecord = (name: string): boolean => name.startsWith(`${basename(real)}.`) && name.includes(RECORD_SUFFIX);
  const records: RestoreRecord[] = [];
  for (const directory of [dirname(real), real]) {
    for (const name of (await listNames(directory)).filter(isRecord)) {
      const record = await readRecord(join(directory, name)).catch(() => undefined);
      if (record !== undefined) records.push(record);
    }
  }
  return records.toSorted((a, b) => Date.parse(a.time) - Date.parse(b.time));
}

async function readRecord(path: string): Promise<RestoreRecord> {
  return decodeRestoreRecord(await readFileHead(path, RESTORE_RECORD_MAX_BYTES));
}

/**
 * A restore resolves symlinks, and writes the record inside the data directory if the parent directory is read-only.
 * Operators and plans know only the name of the data directory.
 * @param path `NAME.restore.json` next to the data directory
 * @returns the path of the record, or `path` if there is no record
 */
export async function findRecordFile(path: string): Promise<string> {
  if (!path.endsWith(RECORD_SUFFIX)) return path;
  const named = path.slice(0, -RECORD_SUFFIX.length);
  const real = await realpath(named).catch(() => named);
  for (const each of [path, `${real}${RECORD_SUFFIX}`, join(real, `${basename(real)}${RECORD_SUFFIX}`)])
    if ((await stat(each).catch(() => undefined)) !== undefined) return each;
  return path;
}
