/** Lists the files that an installation needs in order to run on another host with Node. */
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { exists } from '../../data-dir/files.ts';
import { refused } from '../../errors.ts';
import { pushAll } from '../../util/arrays.ts';

/** Types, tests, source maps, documents, and the builds for bundlers and browsers. */
const NEVER_LOADED = /\.(?:d\.[cm]?ts|test\.ts|map|md)$|^(?:dist-types|react-native)$/;

type Manifest = Partial<Record<'dependencies' | 'optionalDependencies' | 'peerDependencies', Record<string, string>>>;

/**
 * The npm package is a bundle. A checkout and an installation from git run the source, which needs its dependencies.
 * @returns absolute paths
 * @throws WardenError `refused` if a dependency is missing
 */
export async function listInstalledFiles(root: string): Promise<string[]> {
  const bin = await listFiles(join(root, 'bin'));
  if (!(await exists(join(root, 'src')))) return [...bin, ...(await listFiles(join(root, 'dist')))];
  const files = [...bin, join(root, 'package.json'), ...(await listFiles(join(root, 'src')))];
  // The loop also visits the packages that it adds.
  const packages = new Set(await findDependencies(root));
  for (const directory of packages) {
    pushAll(files, await listFiles(directory));
    for (const dependency of await findDependencies(directory)) packages.add(dependency);
  }
  return files;
}

async function listFiles(directory: string): Promise<string[]> {
  const files: string[] = [];
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    if (entry.name === 'node_modules' || NEVER_LOADED.test(entry.name)) continue;
    const path = join(directory, entry.name);
    if (entry.isDirectory()) pushAll(files, await listFiles(path));
    else if (entry.isFile()) files.push(path);
  }
  return files;
}

async function findDependencies(directory: string): Promise<string[]> {
  const manifest = JSON.parse(await readFile(join(directory, 'package.json'), 'utf8')) as Manifest;
  const optional = { ...manifest.optionalDependencies, ...manifest.peerDependencies };
  const found: string[] = [];
  for (const name of Object.keys({ ...manifest.dependencies, ...optional })) {
    const path = await findPackage(name, directory);
    if (path !== undefined) found.push(path);
    else if (!(name in optional))
      throw refused(
        `this installation cannot be sent into the helper pods: the package ${name}, which ${directory} needs, is not installed`,
        'use the single executable or the npm package, or name an image with --image',
      );
  }
  return found;
}

/** Searches as Node does. `require.resolve` fails for a package that does not export its package.json. */
async function findPackage(name: string, from: string): Promise<string | undefined> {
  const path = join(from, 'node_modules', name);
  if (await exists(join(path, 'package.json'))) return path;
  const parent = dirname(from);
  return parent === from ? undefined : findPackage(name, parent);
}
