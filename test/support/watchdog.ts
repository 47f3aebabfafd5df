import { spawn, type ChildProcess, type ChildProcessByStdio } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, realpathSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Writable } from 'node:stream';

/**
 * Ensures that nothing outlives the tests, even if the test process is killed with SIGKILL. A shell in its own session
 * holds the read end of a pipe. When the write end closes, the test process has exited, and the shell kills every
 * registered process and removes every registered directory.
 */
const WATCHDOG = `
pids=
while read -r verb what; do
  case $verb in
    kill) pids="$pids $what" ;;
    forget) kept=; for pid in $pids; do [ "$pid" = "$what" ] || kept="$kept $pid"; done; pids=$kept ;;
    remove) set -- "$@" "$what" ;;
  esac
done
[ -z "$pids" ] || kill -9 $pids 2>/dev/null
# A process that is being killed may still create files.
for folder; do rm -rf "$folder" 2>/dev/null || { sleep 0.2; rm -rf "$folder"; }; done
`;

/** The space that concurrently running test files may need in total. */
const MEMORY_BYTES = 4 * 2 ** 30;

let watchdog: ChildProcessByStdio<Writable, null, null> | undefined;
let state: string | undefined;

/** Ensures that the child is killed when this process exits, however it exits. */
export function guardProcess(child: ChildProcess): void {
  const { pid } = child;
  if (pid === undefined) return;
  send(`kill ${pid}`);
  // The PID may be reused once the process has been reaped.
  child.once('exit', () => send(`forget ${pid}`));
}

/** Creates an empty directory, in memory if the host has enough space. It is removed when this process exits, at the latest. */
export function temporaryDirectory(purpose: string, root: string = memoryDirectory()): string {
  const directory = mkdtempSync(join(root, `etcd-warden-${purpose}-`));
  guardDirectory(directory);
  return directory;
}

/** The state directory for all commands of a test file. Without one, root would use the host's state directory. */
export function stateDirectory(): string {
  return (state ??= temporaryDirectory('state'));
}

/** Kills the guarded processes and removes the guarded directories now, as on process exit. */
export async function cleanUp(): Promise<void> {
  const ending = watchdog;
  watchdog = state = undefined;
  if (ending === undefined || ending.exitCode !== null || ending.signalCode !== null) return;
  ending.ref();
  ending.stdin.end();
  await once(ending, 'exit');
}

export function guardDirectory(directory: string): void {
  send(`remove ${directory}`);
}

export function removeDirectory(directory: string): void {
  rmSync(directory, { recursive: true, force: true, maxRetries: 5, retryDelay: 50 });
}

/**
 * Returns a memory-backed directory if it is large enough. A container has only 64 MiB there by default, and each etcd
 * preallocates twice that for its WAL. Tests also run scripts from their directories, and Docker mounts it `noexec`.
 */
export function memoryDirectory(): string {
  if (!existsSync('/dev/shm') || isNoexec(realpathSync('/dev/shm'))) return tmpdir();
  const { blocks, bsize } = statfsSync('/dev/shm');
  return blocks * bsize >= MEMORY_BYTES ? '/dev/shm' : tmpdir();
}

/** The last line for a mount point is the mount that is visible. */
function isNoexec(directory: string): boolean {
  const mounts = readFileSync('/proc/self/mounts', 'utf8')
    .split('\n')
    .map((line) => line.split(' '));
  const mountOn = (path: string): string[] | undefined =>
    mounts.findLast(([, point]) => point === path) ?? (path === '/' ? undefined : mountOn(dirname(path)));
  return mountOn(directory)?.[3]?.split(',').includes('noexec') === true;
}

function send(command: string): void {
  watchdog ??= startWatchdog();
  watchdog.stdin.write(`${command}\n`);
}

function startWatchdog(): ChildProcessByStdio<Writable, null, null> {
  // Detached, because Ctrl-C goes to the whole foreground group and the watchdog must outlive the other processes.
  const shell = spawn('/bin/sh', ['-c', WATCHDOG, 'etcd-warden-watchdog'], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
  shell.unref();
  // The pipe must not keep the test process alive.
  (shell.stdin as unknown as { unref(): void }).unref();
  shell.stdin.on('error', () => {
    // This only happens if the shell was killed. The tests still clean up after themselves.
  });
  return shell;
}
