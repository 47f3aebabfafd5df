/** Finds the example that packages up to 3.0.0 installed as the default file. It hides this host's etcd from every command. */
import { DEFAULT_FILE } from '../config/load/default-file.ts';
import { listEnabledUnitsFor } from '../init/installed-service.ts';
import { isExample } from '../init/packaged-files.ts';
import { command } from '../util/quote.ts';
import { listUnitsInUse } from './units.ts';

export async function findUnusedExampleWarnings(file: string, signal: AbortSignal): Promise<string[]> {
  if (file !== DEFAULT_FILE || !(await isExample(file))) return [];
  // Only root also sees the units that run without being enabled.
  const isUsed = (await listEnabledUnitsFor(file)).length > 0 || (await listUnitsInUse(file, signal)).length > 0;
  if (isUsed) return [];
  const move = command('mv', file, `${file}.example`);
  return [
    `${file} is the unchanged example, and no systemd unit uses it. Commands take its endpoint and store instead of finding this host's etcd. Unless a cron job relies on it, run \`${move}\``,
  ];
}
