/** Builds the output of `npm run package` from a copy of the checkout, which leaves the checkout untouched. */
import { cpSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './processes.ts';
import { checkOut } from './releases.ts';

const ROOT = join(import.meta.dirname, '../..');
const COPIED = [
  'package.json',
  'package-lock.json',
  '.npmrc',
  'tools',
  // The code cache is recorded with this database.
  'test/fixtures/release-0.1.0/etcd',
  'src',
  'bin',
  'config',
  'systemd',
  'deploy',
  'docs',
  'ARCHITECTURE.md',
  'CHANGELOG.md',
  'LICENSE',
  'README.md',
  'SECURITY.md',
];
/** Beside four other test files, the packages of two architectures take over five minutes. */
export const BUILD_TIMEOUT_MS = 840_000;

export interface Packages {
  /** The copy of the checkout. */
  readonly source: string;
  readonly directory: string;
  /** Returns the path of the package whose name has this suffix. */
  file(ending: string): string;
}

export async function buildPackages(source: string, ...args: string[]): Promise<Packages> {
  for (const path of COPIED) cpSync(join(ROOT, path), join(source, path), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(source, 'node_modules'));
  return runPackaging(source, args);
}

/** Builds the packages of an earlier release for this host. The test must declare `rpmbuild`. */
export async function buildPackagesOf(commit: string, source: string): Promise<Packages> {
  await checkOut(commit, source);
  // Its setup would install its own lock file over today's packages.
  writeFileSync(join(source, 'tools/setup.cjs'), '');
  return runPackaging(source, [process.arch]);
}

async function runPackaging(source: string, args: readonly string[]): Promise<Packages> {
  // As with `npm run package`, the pinned Node builds, whichever Node runs the test.
  await run(join(ROOT, 'node_modules/.bin/node'), [join(source, 'tools/package/main.ts'), '--untried', ...args], {
    cwd: source,
    env: process.env,
    timeoutMs: BUILD_TIMEOUT_MS,
  });
  const directory = join(source, 'packages');
  return {
    source,
    directory,
    file(ending) {
      const name = readdirSync(directory).find((each) => each.endsWith(ending));
      if (name === undefined) throw new Error(`no package ends with ${ending}`);
      return join(directory, name);
    },
  };
}
