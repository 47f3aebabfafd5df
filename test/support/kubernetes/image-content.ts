/** Assembles container image contents from the binaries on this host. */
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, existsSync, mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Adds what the distroless image contains: Node and its libraries, but no shell. */
export function addNode(root: string): void {
  addLibraries(root, process.execPath);
  mkdirSync(join(root, 'nodejs/bin'), { recursive: true });
  cpSync(process.execPath, join(root, 'nodejs/bin/node'), { dereference: true });
  mkdirSync(join(root, 'dev'));
  if (!existsSync(join(root, 'dev/null'))) writeFileSync(join(root, 'dev/null'), '');
  mkdirSync(join(root, 'tmp'));
  for (const path of ['dev/null', 'tmp']) chmodSync(join(root, path), 0o777);
}

/** Copies the shared libraries that a binary on this host loads, keeping their paths. */
export function addLibraries(root: string, binary: string): void {
  const libraries = execFileSync('ldd', [binary], { encoding: 'utf8' }).matchAll(/(\/\S+) \(0x/g);
  for (const [, library = ''] of libraries) {
    mkdirSync(join(root, dirname(library)), { recursive: true });
    cpSync(realpathSync(library), join(root, library));
  }
}
