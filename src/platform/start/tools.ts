/** Runs the host's own tools, because only they know its users, ACLs and units. */
import { WardenError } from '../../errors.ts';
import { isRoot } from '../../util/links.ts';
import { runBinary, type RunResult } from '../../util/run-binary.ts';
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

// etcd exits on an architecture that its release does not support, even for `--version`. For etcd 3.4, that includes arm64.

/** Node's names that differ from Go's. */
const GO_NAMES: Readonly<Record<string, string>> = { ia32: '386', ppc64: 'ppc64le' };

/** Returns the environment variable that lets etcd run on this host. A release that does not need it ignores it. */
export function architectureEnvironment(): NodeJS.ProcessEnv {
  const own = process.arch === 'x64' ? undefined : (GO_NAMES[process.arch] ?? process.arch);
  const value = process.env['ETCD_UNSUPPORTED_ARCH'] || own;
  return value === undefined ? {} : { ETCD_UNSUPPORTED_ARCH: value };
}

const COMMAND_TIMEOUT_MS = 120_000;

/** @param codes additional exit codes that count as success */
export async function runHostCommand(
  executable: string,
  args: readonly string[],
  signal: AbortSignal,
  codes: readonly number[] = [],
): Promise<string> {
  const options = { signal, timeoutMs: COMMAND_TIMEOUT_MS, maxBuffer: 16 * 1024 * 1024 };
  const { code, stdout, stderr, error } = await runBinary(executable, args, options);
  if (error === undefined || (typeof code === 'number' && codes.includes(code))) return stdout;
  const detail = stderr.trim().split('\n').slice(-3).join('; ') || error.message.split('\n')[0];
  throw new WardenError('failed', `${[executable, ...args].join(' ')}: ${detail}`, { cause: error });
}
