/** Finds the binary and the license of the pinned Node for a CPU architecture. Other architectures are downloaded from the registry. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { npm } from './npm.ts';
import { ROOT } from './bundle.ts';

export type Processor = 'x64' | 'arm64';

interface Lock {
  readonly packages: Readonly<Record<string, { readonly version: string; readonly integrity?: string }>>;
}

/** @returns the directory of a package that contains `bin/node` and `LICENSE` */
export function fetchNode(processor: Processor, work: string): string {
  const name = `node-linux-${processor}`;
  const installed = join(ROOT, 'node_modules', name);
  if (existsSync(installed)) return installed;
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')) as Lock;
  const { version, integrity = '' } = packages[`node_modules/${name}`]!;
  // npm caches the download.
  npm(['pack', `${name}@${version}`, '--prefer-offline', '--pack-destination', work], work);
  const archive = join(work, `${name}-${version}.tgz`);
  const found = `sha512-${createHash('sha512').update(readFileSync(archive)).digest('base64')}`;
  if (found !== integrity) throw new Error(`the checksum of ${name} ${version} is ${found}, but package-lock.json has ${integrity}`);
  execFileSync('tar', ['-xzf', archive, '-C', work, 'package/bin/node', 'package/LICENSE', 'package/package.json']);
  return join(work, 'package');
}
