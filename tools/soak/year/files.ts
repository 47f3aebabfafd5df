import { readdirSync } from 'node:fs';
import { join } from 'node:path';

/** Returns the paths of all files below a directory. A running job may remove directories meanwhile. */
export function listFiles(directory: string): string[] {
  try {
    return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
      const path = join(directory, entry.name);
      return entry.isDirectory() ? listFiles(path) : [path];
    });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}

/** Returns the IDs of the backups that have a manifest and data, by the names in docs/reference/formats.md. */
export function listBackupIds(directory: string): string[] {
  const files = listFiles(directory);
  const idsBy = (name: RegExp): string[] => files.flatMap((path) => name.exec(path)?.[1] ?? []);
  const withData = new Set(idsBy(/([^/]+)\.db\.zst$/));
  return idsBy(/([^/]+)\.r\d+\.json$/).filter((id) => withData.has(id));
}

/** Returns how many checks each backup has. The checks of removed backups are left out. */
export function countChecks(directory: string): Map<string, number> {
  const files = listFiles(directory);
  return new Map(listBackupIds(directory).map((id) => [id, files.filter((path) => path.includes(`/checks/${id}/`)).length]));
}
