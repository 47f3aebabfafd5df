/** Runs the host's own tools, because only they know its users, ACLs and units. */
import { isRoot } from '../../util/links.ts';
import { runBinary, type RunResult } from '../../util/run-binary.ts';
import { architectureEnvironment } from './architecture.ts';
import type { Account } from './types.ts';

const TOOL_TIMEOUT_MS = 5_000;

/** @param account needs root, and has no effect otherwise */
export async function runTool(argv: readonly string[], signal: AbortSignal, account?: Account): Promise<RunResult> {
  const asUser = account && ['setpriv', `--reuid=${account.uid}`, `--regid=${account.gid}`, `--groups=${account.groups.join(',')}`];
  const [binary, ...args] = [...(asUser !== undefined && isRoot() ? asUser : []), ...argv];
  const env = { PATH: process.env['PATH'], LC_ALL: 'C', ...architectureEnvironment() };
  return runBinary(binary!, args, { signal, timeoutMs: TOOL_TIMEOUT_MS, cwd: '/', env });
}

/** Tries the access as that user. Returns false if that cannot be tried. */
export async function isDeniedToUser(
  account: Account | undefined,
  mode: '-r' | '-w' | '-x',
  path: string,
  signal: AbortSignal,
): Promise<boolean> {
  if (account === undefined || !isRoot()) return false;
  const { code, stderr } = await runTool(['test', mode, path], signal, account);
  return code === 1 && stderr === '';
}

/** Returns the values of a property. A unit has several for a repeated directive. */
export type Properties = (name: string) => string[];

/** @returns one element for each unit; none if systemd does not run */
export async function showUnits(units: readonly string[], signal: AbortSignal): Promise<Properties[]> {
  const { stdout } = units.length === 0 ? { stdout: '' } : await runTool(['systemctl', 'show', '--no-pager', '--', ...units], signal);
  return stdout
    .split('\n\n')
    .filter((block) => /^LoadState=/m.test(block))
    .map((block) => (name) => block.split('\n').flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) || [] : [])));
}

/** Whether the unit is enabled, or another unit pulls it in. */
export function startsAtBoot(unit: Properties): boolean {
  const [state] = unit('UnitFileState');
  return (
    state === 'enabled' || (state !== 'enabled-runtime' && ['WantedBy', 'RequiredBy', 'BoundBy', 'TriggeredBy'].flatMap(unit).length > 0)
  );
}
