/** Builds the tarball for distributions without dpkg or rpm. Users unpack it into /usr/local. It needs GNU tar. */
import { execFile } from 'node:child_process';
import { statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { EPOCH, listTree, writeFileTree, type Contents } from './file-tree.ts';

/** @returns the path of the tarball, which is next to the executable */
export async function makeTarball(contents: Contents, work: string): Promise<string> {
  const directory = join(work, 'tarball');
  const name = basename(contents.executable);
  await writeFileTree(join(directory, name), contents, 'site-functions');
  // An entry for a directory would change the mode of an existing one, or replace a link such as /usr/local/share/man.
  const files = listTree(join(directory, name))
    .map((path) => join(name, path))
    .filter((path) => statSync(join(directory, path)).isFile());
  const file = `${contents.executable}.tar.gz`;
  const reproducible = ['--format=ustar', '--owner=0', '--group=0', '--numeric-owner', `--mtime=@${EPOCH}`];
  await promisify(execFile)('tar', ['--create', '--gzip', `--file=${file}`, ...reproducible, ...files], { cwd: directory });
  return file;
}
