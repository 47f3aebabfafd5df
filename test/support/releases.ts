/** The last release, from the history of this repository. What older ones have stored is in test/fixtures. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './processes.ts';

const ROOT = join(import.meta.dirname, '../..');

/** 3.0.0. Today's code keeps its promises, and opens what it has stored. docs/contributing/development.md says when it changes. */
export const LAST_RELEASE = 'd2aa4961';

/** @param path relative to the root of the repository */
export async function readFromCommit(commit: string, path: string): Promise<string> {
  await requireCommit(commit);
  return run('git', ['show', `${commit}:${path}`], { cwd: ROOT, env: process.env });
}

/** @param directory must exist */
export async function extractCommit(commit: string, directory: string): Promise<void> {
  await requireCommit(commit);
  await run('bash', ['-o', 'pipefail', '-c', 'git archive "$0" | tar -x -C "$1"', commit, directory], { cwd: ROOT, env: process.env });
}

async function requireCommit(commit: string): Promise<void> {
  await run('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: ROOT, env: process.env }).catch((cause: unknown) => {
    throw new Error(`this test runs commit ${commit}, which this checkout lacks; in a shallow clone, run: git fetch --unshallow`, {
      cause,
    });
  });
}

/** Extracts a commit, and lets it run with today's packages. */
export async function checkOut(commit: string, directory: string): Promise<void> {
  await extractCommit(commit, directory);
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
}

/**
 * Builds a commit with its own bundler, because a bundle starts several times faster than the source.
 * @returns its `bin/etcd-warden`, for the option `executable` of `runWarden()`
 */
export async function buildCommit(commit: string, directory: string): Promise<string> {
  await checkOut(commit, directory);
  const script = "console.log(await (await import('./tools/package/bundle-files.ts')).ensureBundleFiles())";
  return (await run(process.execPath, ['--input-type=module', '--eval', script], { cwd: directory })).trim();
}
