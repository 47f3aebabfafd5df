/** Identifies this build, so that a daemon never runs the jobs of another build, even of one with the same version. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundleHash, version } from '../../version.ts';

/** Editors leave hidden lock files next to the source. */
const SOURCE_FILE = /(?:^|\/)[^./][^/]*(?<!\.test)\.(?:ts|js|json)$/;

/** Hashes the source of a checkout or of an installation from git, and the package.json next to it, which pins the dependencies. */
export function readSourceHash(directory: string): string {
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((path) => SOURCE_FILE.test(path));
  const hash = createHash('sha256');
  for (const path of ['../package.json', ...paths.toSorted()]) hash.update(`${path}\0`).update(readFileSync(join(directory, path)));
  return hash.digest('hex');
}

/** Such as `1.0.0+3f9a61c07be2`. It is computed at the start, because an upgrade replaces the files under a running daemon. */
export const BUILD_ID = `${version}+${(bundleHash ?? readSourceHash(fileURLToPath(new URL('../..', import.meta.url)))).slice(0, 12)}`;
