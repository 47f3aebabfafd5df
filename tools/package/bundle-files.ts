/**
 * Writes the bundle as files, for the npm package. Tests start the same bundle thousands of times, and it must not
 * change while they run.
 */
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { bundleAsFiles, manifestOf, ROOT, type Bundle } from './bundle.ts';
import { licences } from './licences.ts';

const BUNDLES_DIRECTORY = join(ROOT, '.tmp/program');
const BUILD_INPUTS = ['src', 'bin', 'package.json', 'package-lock.json', 'tools/package/bundle.ts', 'tools/package/bundle-files.ts'];
/** This is longer than any test run, so that one run cannot delete the bundle of another. */
const BUNDLE_RETENTION_MS = 24 * 3_600_000;
const MARK_INTERVAL_MS = 6 * 3_600_000;

/**
 * Builds the bundle, unless one exists for exactly this source.
 * @returns the path of its `bin/etcd-warden`
 */
export async function ensureBundleFiles(): Promise<string> {
  const directory = join(BUNDLES_DIRECTORY, sourceHash());
  if (!existsSync(directory)) await publish(directory);
  markAsUsed(directory);
  removeOld();
  return join(directory, 'bin/etcd-warden');
}

/** Rarely changes the time, because `tar` fails if a directory changes while another test copies it. */
function markAsUsed(directory: string): void {
  const now = new Date();
  const ageMs = now.getTime() - statSync(directory).mtimeMs;
  if (ageMs > MARK_INTERVAL_MS) utimesSync(directory, now, now);
}

/** Several runs may do this concurrently. Each writes its own directory, and the first rename wins. */
async function publish(directory: string): Promise<void> {
  const partial = `${directory}.${process.pid}`;
  writeBundle(await bundleAsFiles({ sourceMaps: false }), partial);
  cpSync(join(ROOT, 'package.json'), join(partial, 'package.json'));
  cpSync(join(ROOT, 'bin'), join(partial, 'bin'), { recursive: true });
  try {
    renameSync(partial, directory);
  } catch (error) {
    rmSync(partial, { recursive: true });
    if (!existsSync(directory)) throw error;
  }
}

/**
 * Writes the release bundle and the licenses of the bundled packages.
 * @returns the directories of those packages
 */
export async function writeRelease(directory: string): Promise<readonly string[]> {
  const bundle = await bundleAsFiles();
  writeBundle(bundle, directory);
  writeFileSync(join(directory, 'LICENCES.txt'), licences(bundle.packages));
  return bundle.packages;
}

/** Writes `dist` into a directory, where bin/etcd-warden finds it. */
function writeBundle({ modules, maps }: Bundle, directory: string): void {
  const files = join(directory, 'dist/cli');
  mkdirSync(files, { recursive: true });
  for (const [name, text] of [...modules, ...maps]) writeFileSync(join(files, name), text);
  writeFileSync(join(files, 'package.json'), '{ "type": "commonjs" }\n');
  // src/version.ts reads the package.json in its parent directory.
  writeFileSync(join(directory, 'dist/package.json'), manifestOf(modules));
}

function sourceHash(): string {
  const hash = createHash('sha256');
  for (const input of BUILD_INPUTS) {
    const path = join(ROOT, input);
    const files = statSync(path).isDirectory() ? readdirSync(path, { recursive: true, encoding: 'utf8' }).toSorted() : [''];
    for (const file of files)
      if (!file.endsWith('.test.ts') && statSync(join(path, file)).isFile())
        hash.update(`${input}/${file}\n`).update(readFileSync(join(path, file)));
  }
  return hash.digest('hex').slice(0, 16);
}

function removeOld(): void {
  for (const name of readdirSync(BUNDLES_DIRECTORY)) {
    const path = join(BUNDLES_DIRECTORY, name);
    const age = Date.now() - (statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Date.now());
    if (age > BUNDLE_RETENTION_MS) rmSync(path, { recursive: true, force: true });
  }
}
