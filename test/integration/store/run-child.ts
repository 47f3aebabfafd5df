/** Runs `child.ts` to completion, up to a crash point, or on a small private disk. */
import { spawnSync, type SpawnSyncReturns } from 'node:child_process';
import { join } from 'node:path';
import type { CrashPoint } from '../../../src/util/runtime/crash-points.ts';
import { COMPILE_CACHE } from '../../support/run-warden.ts';
import type { StoreOperation, Report } from './child.ts';

const CHILD = join(import.meta.dirname, 'child.ts');

/** Runs the operation to completion. */
export function runChild(operation: StoreOperation): Report {
  return reportOf(start([process.execPath, CHILD, JSON.stringify(operation)], { NODE_COMPILE_CACHE: COMPILE_CACHE }));
}

/** Runs the operation up to the crash point. Returns false if the process exited without reaching it. */
export function crashAt(point: CrashPoint, operation: StoreOperation): boolean {
  const { signal, stderr, status } = start([process.execPath, CHILD, JSON.stringify(operation)], {
    NODE_COMPILE_CACHE: COMPILE_CACHE,
    ETCD_WARDEN_TEST: '1',
    ETCD_WARDEN_CRASH_AT: point,
  });
  if (signal !== 'SIGKILL' && status !== 0) throw new Error(`the child exited with ${status ?? signal}: ${stderr}`);
  return signal === 'SIGKILL';
}

/** Whether this user may mount file systems in a private namespace. */
export const canMount = spawnSync('unshare', ['-rm', 'true']).status === 0;

/** Runs the operation with a private file system at `mountPoint`. Its files are gone afterwards, so the result includes their names. */
export function runChildMounted(
  operation: StoreOperation,
  mountPoint: string,
  options: string,
  prepare = '',
): { report: Report; names: string[] } {
  const script = `mount -t tmpfs -o "$1" tmpfs "$2" && ${prepare === '' ? '' : `${prepare} && `}"$3" "$4" "$5"; echo; find "$2" -type f`;
  const result = start(
    ['unshare', '-rm', 'sh', '-c', script, 'sh', options, mountPoint, process.execPath, CHILD, JSON.stringify(operation)],
    {},
  );
  const [report = '', ...names] = result.stdout.split('\n').filter((line) => line !== '');
  return { report: reportOf({ ...result, stdout: report }), names };
}

/** Runs the operation with a file size limit, which simulates a quota (EFBIG instead of EDQUOT). */
export function runChildWithFileLimit(operation: StoreOperation, kibibytes: number): Report {
  // ulimit -f counts in units of 512 bytes in POSIX shells.
  const script = `ulimit -f ${kibibytes * 2} && exec "$@"`;
  return reportOf(start(['sh', '-c', script, 'sh', process.execPath, CHILD, JSON.stringify(operation)], {}));
}

/** Runs the operation as a different user. Returns undefined if that user cannot read the script. */
export function runChildAs(uid: number, operation: StoreOperation): Report | undefined {
  const result = spawnSync(process.execPath, [CHILD, JSON.stringify(operation)], { encoding: 'utf8', uid, env: {}, timeout: 60_000 });
  return result.stdout === '' || result.stdout === null ? undefined : reportOf(result);
}

function start(command: readonly [string, ...string[]], environment: Record<string, string>): SpawnSyncReturns<string> {
  const [executable, ...args] = command;
  return spawnSync(executable, args, { encoding: 'utf8', env: { PATH: process.env['PATH'] ?? '', ...environment }, timeout: 60_000 });
}

function reportOf(result: SpawnSyncReturns<string>): Report {
  if (result.stdout === '') throw new Error(`the child exited with ${result.status ?? result.signal}: ${result.stderr}`);
  return JSON.parse(result.stdout) as Report;
}
