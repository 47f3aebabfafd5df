/** Finds the restore record of a data directory. */
import { realpath, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { RECORD_SUFFIX } from '../build/directory/location.ts';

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
