/** Earlier releases, from the history of this repository. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { run } from './processes.ts';

const ROOT = join(import.meta.dirname, '../..');

/** 0.1.0 */
export const FIRST_RELEASE = 'eb648394';

/** @param directory must exist */
export async function extractCommit(commit: string, directory: string): Promise<void> {
  const options = { cwd: ROOT, env: process.env };
  await run('git', ['cat-file', '-e', `${commit}^{commit}`], options).catch((cause: unknown) => {
    throw new Error(`this test runs commit ${commit}, which this checkout lacks; in a shallow clone, run: git fetch --unshallow`, {
      cause,
    });
  });
  await run('bash', ['-o', 'pipefail', '-c', 'git archive "$0" | tar -x -C "$1"', commit, directory], options);
}

/** Extracts a commit, and lets it run with today's packages. */
export async function checkOut(commit: string, directory: string): Promise<void> {
  await extractCommit(commit, directory);
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));
}
