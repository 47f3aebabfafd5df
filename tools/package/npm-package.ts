/** Builds the npm package, which contains the bundle and has no dependencies. An installation from git runs src instead. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from './bundle.ts';
import { writeRelease } from './bundle-files.ts';
import { npm } from './npm.ts';

/** These package.json fields are published. The others are only needed in a checkout. */
const PUBLISHED_FIELDS = ['name', 'version', 'description', 'keywords', 'license', 'bin', 'type', 'engines'];
const FILES = ['bin', 'config', 'docs', 'systemd', 'deploy', 'ARCHITECTURE.md', 'CHANGELOG.md', 'LICENSE', 'README.md', 'SECURITY.md'];

/** @returns the directories of the bundled packages */
export async function packForNpm(directory: string, output: string): Promise<readonly string[]> {
  const packages = await writeRelease(directory);
  for (const path of FILES) cpSync(join(ROOT, path), join(directory, path), { recursive: true });
  const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as Readonly<Record<string, unknown>>;
  const kept = Object.fromEntries(PUBLISHED_FIELDS.map((name) => [name, manifest[name]]));
  const files = ['dist', 'LICENCES.txt', ...FILES];
  writeFileSync(join(directory, 'package.json'), `${JSON.stringify({ ...kept, files }, undefined, 2)}\n`);
  npm(['pack', '--ignore-scripts', '--pack-destination', output], directory);
  return packages;
}
