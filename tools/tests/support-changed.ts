/** The tests of the test support code need to run only when that code has changed. */
import { spawnSync } from 'node:child_process';

const PATHS = ['test/support', 'test/integration/support'];
const WEEK_SECONDS = 7 * 24 * 3600;

/**
 * Returns true for an uncommitted change, and for a week of commits after a committed one, so that at least one run
 * covers it. This also works in a fresh clone. In a clone without history, the last commit appears to have changed
 * everything. If git fails, the code counts as changed.
 */
export function supportChanged(cwd: string): boolean {
  const git = (...args: string[]): string | undefined => {
    const { status, stdout } = spawnSync('git', args, { cwd, encoding: 'utf8' });
    return status === 0 ? stdout.trim() : undefined;
  };
  const uncommitted = git('status', '--porcelain', '--', ...PATHS);
  const now = Number(git('log', '-1', '--format=%ct') ?? Number.NaN);
  const changed = Number(git('log', '-1', '--format=%ct', '--', ...PATHS) || Number.NaN);
  return uncommitted !== '' || !(now - changed > WEEK_SECONDS);
}
