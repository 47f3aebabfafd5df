/**
 * Exits although a thread is blocked, as on a hung NFS mount. `process.exit` joins every thread, and so would wait for
 * the mount. execve(2) kills the threads instead, and keeps the PID, so the new binary only has to supply the exit code.
 */
import { accessSync, constants } from 'node:fs';
import { isSea } from 'node:sea';
import { handOverShareFiles } from './share-files.ts';

const SHELL = '/bin/sh';
/** Under this name, the single executable exits with the code in its first argument. */
export const EXIT_ARGV0 = 'etcd-warden-exit';
/** Node's names for requests that occupy a pool thread: file I/O, and DNS lookups. */
const POOL_REQUESTS: ReadonlySet<string> = new Set(['FSReqPromise', 'FSReqCallback', 'CloseReq', 'GetAddrInfoReqWrap']);

/** The calls to worker threads that have not returned. Node does not list those. */
let workerCalls = 0;

/** Like `process.exit`: the `exit` listeners run first. */
export function exitProcess(code: number): never {
  // Listeners run in the order of their registration, so this one is the last.
  process.once('exit', () => {
    if (mayHaveBlockedThread()) replaceProcess(code);
  });
  return process.exit(code);
}

/** Tells {@link exitProcess} that a worker thread may be blocked until the call returns. */
export async function trackWorkerCall<T>(call: Promise<T>): Promise<T> {
  workerCalls += 1;
  try {
    return await call;
  } finally {
    workerCalls -= 1;
  }
}

function mayHaveBlockedThread(): boolean {
  return workerCalls > 0 || process.getActiveResourcesInfo().some((resource) => POOL_REQUESTS.has(resource));
}

/** Returns only if that cannot help. Node aborts if execve fails, so that is checked first. */
function replaceProcess(code: number): void {
  const ownArgs = isSea() ? [EXIT_ARGV0, String(code)] : ['node', '-e', `process.exit(${code})`];
  const candidates = [
    { binary: SHELL, args: ['sh', '-c', `exit ${code}`] },
    { binary: process.execPath, args: ownArgs },
  ];
  const chosen = candidates.find(({ binary }) => isExecutable(binary));
  if (chosen === undefined) return;
  const canCloseFiles = handOverShareFiles(chosen.binary === SHELL ? SHELL : undefined);
  // Any exit then waits for the share. Inside execve, that would also block `ps` on this host.
  if (!canCloseFiles) return;
  restoreBlockingOutput();
  // A shell examines its working directory, which may be on the hung mount.
  process.chdir('/');
  process.execve?.(chosen.binary, chosen.args, {});
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Node makes pipes non-blocking, and undoes that in a normal exit. The next command of a script would get EAGAIN. */
function restoreBlockingOutput(): void {
  for (const stream of [process.stdout, process.stderr]) {
    const handle = Reflect.get(stream, '_handle') as { setBlocking?: (isBlocking: boolean) => void } | null | undefined;
    handle?.setBlocking?.(true);
  }
}
