/**
 * Writes the bundle as files, for the npm package. Tests start the same bundle thousands of times, and it must not
 * change while they run.
 */
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { version } from '../../src/version.ts';
import { bundleAsFiles, ROOT, type Bundle } from './bundle.ts';
import { licences } from './licences.ts';

const FOLDER = join(ROOT, '.tmp/program');
const MADE_FROM = ['src', 'bin', 'package.json', 'package-lock.json', 'tools/package/bundle.ts', 'tools/package/files.ts'];
/** This is longer than any test run, so that one run cannot delete the bundle of another. */
const KEPT_MS = 24 * 3_600_000;

/**
 * Builds the bundle, unless one exists for exactly this source.
 * @returns the path of its `bin/etcd-warden`
 */
export async function programAsFiles(): Promise<string> {
  const folder = join(FOLDER, sourceHash());
  if (!existsSync(folder)) await publish(folder);
  const now = new Date();
  utimesSync(folder, now, now);
  removeOld();
  return join(folder, 'bin/etcd-warden');
}

/** Several runs may do this concurrently. Each writes its own directory, and the first rename wins. */
async function publish(folder: string): Promise<void> {
  const partial = `${folder}.${process.pid}`;
  writeProgram(await bundleAsFiles(), partial);
  cpSync(join(ROOT, 'package.json'), join(partial, 'package.json'));
  cpSync(join(ROOT, 'bin'), join(partial, 'bin'), { recursive: true });
  try {
    renameSync(partial, folder);
  } catch (error) {
    rmSync(partial, { recursive: true });
    if (!existsSync(folder)) throw error;
  }
}

/**
 * Writes the release bundle and the licenses of the bundled packages.
 * @returns the directories of those packages
 */
export async function writeRelease(folder: string): Promise<readonly string[]> {
  const bundle = await bundleAsFiles();
  writeProgram(bundle, folder);
  writeFileSync(join(folder, 'LICENCES.txt'), licences(bundle.packages));
  return bundle.packages;
}

/** Writes `dist` into a directory, where bin/etcd-warden finds it. */
function writeProgram({ modules, maps }: Bundle, folder: string): void {
  const files = join(folder, 'dist/cli');
  mkdirSync(files, { recursive: true });
  for (const [name, text] of [...modules, ...maps]) writeFileSync(join(files, name), text);
  writeFileSync(join(files, 'package.json'), '{ "type": "commonjs" }\n');
  // src/version.ts reads the package.json in its parent directory.
  writeFileSync(join(folder, 'dist/package.json'), `${JSON.stringify({ name: 'etcd-warden', version })}\n`);
}

function sourceHash(): string {
  const hash = createHash('sha256');
  for (const place of MADE_FROM) {
    const path = join(ROOT, place);
    const files = statSync(path).isDirectory() ? readdirSync(path, { recursive: true, encoding: 'utf8' }).toSorted() : [''];
    for (const file of files)
      if (!file.endsWith('.test.ts') && statSync(join(path, file)).isFile())
        hash.update(`${place}/${file}\n`).update(readFileSync(join(path, file)));
  }
  return hash.digest('hex').slice(0, 16);
}

function removeOld(): void {
  for (const name of readdirSync(FOLDER)) {
    const path = join(FOLDER, name);
    const age = Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
    if (age > KEPT_MS) rmSync(path, { recursive: true, force: true });
  }
}
