/** Locates the etcd binary of a unit, and decides whether this process may run it. */
import { stat } from 'node:fs/promises';
import { isAbsolute, join, resolve } from 'node:path';
import { readFileHead } from '../../data-dir/files.ts';
import { exists } from './files.ts';
import type { Definition, EtcdCommand } from './types.ts';

/** The PATH that systemd gives to a service. */
const SERVICE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

export async function findInServicePath(name: string, root = '/', searchPath = SERVICE_PATH): Promise<string | undefined> {
  for (const directory of searchPath.split(':').filter((each) => isAbsolute(each)))
    if (await exists(join(root, directory, name))) return join(directory, name);
  return undefined;
}

export async function isScript(path: string): Promise<boolean> {
  const head = await readFileHead(path, 2).catch(() => '');
  return head.toString() === '#!';
}

/** Returns the absolute path of a binary that a shell or a wrapper starts. A script has none, because it may ignore its arguments. */
export async function locateBinary({ binary, environment, view }: EtcdCommand, root: string): Promise<string | undefined> {
  if (binary === undefined) return undefined;
  let path: string | undefined;
  if (isAbsolute(binary)) path = view.toHost(binary);
  else if (!binary.includes('/')) path = await findInServicePath(binary, root, environment.get('PATH'));
  else if (view.cwd !== undefined) path = view.toHost(resolve(view.cwd, binary));
  if (path === undefined || (await isScript(join(root, path)))) return undefined;
  return path;
}

export interface UnitBinary {
  readonly path: string;
  /** False if another user may change it. The unit may run it with fewer permissions than this process has. */
  readonly isTrusted: boolean;
}

/** @returns undefined unless a unit runs a known binary of this host */
export async function readUnitBinary({ platform, next }: Definition, root = '/'): Promise<UnitBinary | undefined> {
  const path = next?.binary;
  if (platform !== 'systemd' || next?.image !== undefined || path === undefined || !isAbsolute(path)) return undefined;
  const stats = await stat(join(root, path)).catch(() => undefined);
  if (stats === undefined) return undefined;
  const isWorldWritable = (stats.mode & 0o002) !== 0;
  return { path, isTrusted: [0, process.getuid?.()].includes(stats.uid) && !isWorldWritable };
}
