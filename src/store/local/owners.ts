/** Finds directories that one user created in another user's store. The service cannot write to them, although root can. */
import { lstat, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { command } from '../../util/quote.ts';

/** This depth covers the cluster directories and their check directories. */
const DEPTH = 2;

/** @returns a message with the directory and the command that fixes it, or undefined if all directories have the same owner */
export async function findMixedOwners(root: string): Promise<string | undefined> {
  const owner = await stat(root).catch(() => undefined);
  if (owner === undefined) return undefined;
  const found = await findForeignDirectory(root, owner.uid, DEPTH);
  if (found === undefined) return undefined;
  const fixCommand = command('chown', '-R', `--reference=${root}`, root);
  return `${found.path} belongs to uid ${found.uid}, but the store belongs to uid ${owner.uid}, which cannot write there: \`${fixCommand}\``;
}

async function findForeignDirectory(directory: string, uid: number, depth: number): Promise<{ path: string; uid: number } | undefined> {
  const entries = await readdir(directory, { withFileTypes: true }).catch(() => []);
  for (const entry of entries) {
    if (!entry.isDirectory() || entry.name === 'lost+found') continue;
    const path = join(directory, entry.name);
    const found = await lstat(path).catch(() => undefined);
    if (found !== undefined && found.uid !== uid) return { path, uid: found.uid };
    const below = depth > 1 ? await findForeignDirectory(path, uid, depth - 1) : undefined;
    if (below !== undefined) return below;
  }
  return undefined;
}
