/**
 * Reads the settings of the etcd processes on this host, because etcd does not report them to clients. Processes on
 * other hosts cannot be read, and a container that does not share the host's PID namespace sees none.
 */
import { readdir, readFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { configFileOf, givenSettings, type UsedSettings, withConfigFile } from './settings.ts';

export interface EtcdProcess extends UsedSettings {
  /** The process's directory in /proc. */
  readonly directory: string;
}

/** @param root replaces /proc in tests */
export async function* listEtcdProcesses(root = '/proc'): AsyncGenerator<EtcdProcess> {
  // This directory exists only on Linux.
  for (const pid of await readdir(root).catch((): string[] => [])) {
    if (!/^\d+$/.test(pid)) continue;
    const directory = join(root, pid);
    const used = await readProcessSettings(directory);
    if (used !== undefined) yield { directory, ...used };
  }
}

async function readProcessSettings(process: string): Promise<UsedSettings | undefined> {
  // A process can exit at any time.
  const argv = ((await tryReadText(join(process, 'cmdline'))) ?? '').split('\0').slice(0, -1);
  if (!/(^|\/)etcd$/.test(argv[0] ?? '')) return undefined;
  // Restores and other tools run etcd to query its version. Such a process serves nothing and has no data.
  if (argv.slice(1).some((arg) => /^--?(?:version|help|h)$/.test(arg))) return undefined;
  const environment = await tryReadText(join(process, 'environ'));
  const given = givenSettings(argv.slice(1), environment?.split('\0') ?? []);
  if (configFileOf(given) === undefined) return { settings: given, complete: environment !== undefined };
  // The process may run in a container with its own file system.
  return withConfigFile(given, (file) => tryReadText(isAbsolute(file) ? join(process, 'root', file) : join(process, 'cwd', file)));
}

function tryReadText(path: string): Promise<string | undefined> {
  return readFile(path, 'utf8').catch(() => undefined);
}
