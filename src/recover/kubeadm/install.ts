/**
 * Writes planned files to the host, and takes them back. Both work from a saved copy, so they can be repeated after a
 * crash. The directory of that copy has the planned files in `new`, those that they replace in `old`, and after an undo
 * their last state in `undone`.
 */
import { copyFile, lstat, mkdir, readFile, readlink, rm, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { exists } from '../../platform/instances/files.ts';
import { makeDirectory, writeAtomically, writeWithMode } from '../../disk/small-file.ts';
import { syncDirectory } from '../../disk/directories.ts';

export type PlannedFile =
  | { readonly path: string; readonly content: Buffer; readonly mode: number }
  | { readonly path: string; readonly link: string };

const LIST = 'paths.json';

/** Changes nothing outside `directory`. Once it has completed, further calls keep the first copy. */
export async function saveFiles(files: readonly PlannedFile[], directory: string, root = '/'): Promise<void> {
  if (await exists(join(directory, LIST))) return;
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const file of files) {
    await replace(join(directory, 'new', file.path), (temporary) =>
      'link' in file ? symlink(file.link, temporary) : writeWithMode(temporary, file.content, file.mode),
    );
    await copyIfPresent(join(root, file.path), join(directory, 'old', file.path));
  }
  await replace(join(directory, LIST), (temporary) => writeWithMode(temporary, JSON.stringify(files.map(({ path }) => path)), 0o600));
  await syncDirectory(dirname(directory));
}

/** @returns the paths that it wrote */
export async function installFiles(directory: string, root = '/'): Promise<string[]> {
  const paths = await readPaths(directory);
  for (const path of paths) await copy(join(directory, 'new', path), join(root, path));
  return paths;
}

/** Puts back what `saveFiles` found, and removes the files that did not exist. */
export async function uninstallFiles(directory: string, root = '/'): Promise<void> {
  if (!(await exists(join(directory, LIST)))) return;
  for (const path of (await readPaths(directory)).toReversed()) {
    const [target, undone] = [join(root, path), join(directory, 'undone', path)];
    if (!(await isPresent(undone))) await copyIfPresent(target, undone);
    if (await copyIfPresent(join(directory, 'old', path), target)) continue;
    if (!(await isPresent(target))) continue;
    await rm(target);
    await syncDirectory(dirname(target));
  }
}

async function readPaths(directory: string): Promise<string[]> {
  return JSON.parse(await readFile(join(directory, LIST), 'utf8')) as string[];
}

/** Unlike `exists`, this counts a dangling symlink. */
function isPresent(path: string): Promise<boolean> {
  return lstat(path).then(
    () => true,
    ({ code }: NodeJS.ErrnoException) => code !== 'ENOENT',
  );
}

async function copyIfPresent(from: string, to: string): Promise<boolean> {
  if (!(await isPresent(from))) return false;
  await copy(from, to);
  return true;
}

function copy(from: string, to: string): Promise<void> {
  return replace(to, async (temporary) => {
    await ((await lstat(from)).isSymbolicLink() ? symlink(await readlink(from), temporary) : copyFile(from, temporary));
  });
}

async function replace(path: string, write: (temporary: string) => Promise<void>): Promise<void> {
  try {
    await makeDirectory(dirname(path));
    await writeAtomically(path, write);
  } catch (error) {
    throw await diskError(error, 'write', path, 0);
  }
}
