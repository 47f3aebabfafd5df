/**
 * Writes planned files to the host, and takes them back. Both work from a saved copy, so they can be repeated after a
 * crash. The directory of that copy has the planned files in `new`, those that they replace in `old`, and after an undo
 * their last state in `undone`.
 */
import { chmod, copyFile, lstat, mkdir, open, readFile, readlink, rename, rm, symlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { diskError } from '../../archive/disk-errors.ts';
import { exists } from '../../platform/instances/files.ts';
import { writeNew } from '../../restore/directory/durable.ts';
import { syncDirectory } from '../../store/local/directories.ts';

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
      'link' in file ? symlink(file.link, temporary) : writeNew(temporary, file.content).then(() => chmod(temporary, file.mode)),
    );
    await copyIfPresent(join(root, file.path), join(directory, 'old', file.path));
  }
  await replace(join(directory, LIST), (temporary) => writeNew(temporary, Buffer.from(JSON.stringify(files.map(({ path }) => path)))));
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
    if ((await lstat(from)).isSymbolicLink()) return symlink(await readlink(from), temporary);
    await copyFile(from, temporary);
    const handle = await open(temporary);
    try {
      await handle.sync();
    } finally {
      await handle.close();
    }
  });
}

/** The temporary file is hidden, because the kubelet would run any other file among its manifests. */
async function replace(path: string, write: (temporary: string) => Promise<void>): Promise<void> {
  const temporary = join(dirname(path), `.${basename(path)}.etcd-warden`);
  try {
    const created = await mkdir(dirname(path), { recursive: true, mode: 0o755 });
    await rm(temporary, { force: true });
    await write(temporary);
    await rename(temporary, path);
    for (let each = dirname(path); ; each = dirname(each)) {
      await syncDirectory(each);
      if (created === undefined || each === dirname(created)) break;
    }
  } catch (error) {
    throw await diskError(error, 'write', path, 0);
  }
}
