/**
 * Keeps open files on a hung share from blocking this process. On NFS and SMB, every close of a written file waits until
 * the server has its data, also when execve(2) closes the copy that a child has inherited. Node's main thread waits for
 * that execve, and so does `ps`. The last close of any file waits for the server too.
 */
import type { ChildProcess, IOType } from 'node:child_process';
import { constants, readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { maximum, orUndefined } from '../values.ts';
import { isShare, mountOf, parseMounts } from '../mounts.ts';

const FIRST_FILE_DESCRIPTOR = 3;
/** A close without unsent data needs no server, and a queued close only needs a processor. */
const CLOSE_TIMEOUT_MS = 2_000;
const CLOSE_POLL_MS = 10;

interface OpenFile {
  /** It is -1 after the close. */
  readonly fd: number;
}

const writtenFiles = new Set<OpenFile>();

/** Registers a file that is open for writing. Inherited files, such as the lock of a cron job, never count. */
export function trackWrittenFile(file: OpenFile): void {
  for (const known of writtenFiles) if (known.fd === -1) writtenFiles.delete(known);
  writtenFiles.add(file);
}

/** If so, no child process may start. Start it in the same tick as this check. */
export function isWritingToShare(): boolean {
  const descriptors = Array.from(writtenFiles, ({ fd }) => fd).filter((fd) => fd !== -1);
  return descriptors.length > 0 && filterOnShare(descriptors).length > 0;
}

/**
 * Starts a shell that holds our open files on shares, so that its close is the last one. It is for an `exit` listener.
 * @param shell undefined if this host has none
 * @returns false if closing the files may still block
 */
export function handOverShareFiles(shell: string | undefined): boolean {
  if (listOpenOnShare().length === 0) return true;
  // Another thread may be about to close a file. The shell would then fail to start, or inherit its own pipe instead.
  waitUntil(areOtherThreadsAsleep);
  const descriptors = listOpenOnShare();
  if (descriptors.length === 0) return true;
  const mayHaveUnsentData = descriptors.some(isWritable);
  if (shell === undefined) return !mayHaveUnsentData;
  if (mayHaveUnsentData && !canClose(shell, descriptors)) return false;
  // `read` returns once our end of the pipe is closed.
  startWith(descriptors, shell, 'read _');
  return true;
}

function listOpenOnShare(): number[] {
  const open = orUndefined(() => readdirSync('/proc/self/fd').map(Number)) ?? [];
  return filterOnShare(open.filter((descriptor) => descriptor >= FIRST_FILE_DESCRIPTOR));
}

/** Lets a shell exit with copies of the files. It becomes a zombie only after it has closed them. */
function canClose(shell: string, descriptors: readonly number[]): boolean {
  const pid = startWith(descriptors, shell, 'exit')?.pid;
  return pid !== undefined && waitUntil(() => stateOf(`/proc/${pid}`) === 'Z');
}

/** An `exit` listener queues no further work. Only a thread that waits for a working share can still close a file later. */
function areOtherThreadsAsleep(): boolean {
  const threads = orUndefined(() => readdirSync('/proc/self/task')) ?? [];
  const others = threads.filter((thread) => Number(thread) !== process.pid);
  return others.every((thread) => stateOf(`/proc/self/task/${thread}`) !== 'R');
}

/** Returns the letter that `ps` shows for a process or a thread. */
function stateOf(directory: string): string | undefined {
  const status = orUndefined(() => readFileSync(`${directory}/status`, 'utf8')) ?? '';
  return /^State:\s+(\w)/m.exec(status)?.[1];
}

/** Blocks the main thread. Returns false after the timeout. */
function waitUntil(condition: () => boolean): boolean {
  const sleeper = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  for (let waitedMs = 0; waitedMs < CLOSE_TIMEOUT_MS; waitedMs += CLOSE_POLL_MS) {
    if (condition()) return true;
    Atomics.wait(sleeper, 0, 0, CLOSE_POLL_MS);
  }
  return false;
}

/** Each file keeps its descriptor number in the child, so the execve closes none of them, and cannot block. */
function startWith(descriptors: readonly number[], shell: string, script: string): ChildProcess | undefined {
  // Loading this module would slow down the start of every command.
  const { spawn } = process.getBuiltinModule('node:child_process');
  const stdio = Array.from({ length: maximum(descriptors) + 1 }, (): IOType | number => 'ignore');
  stdio[0] = 'pipe';
  for (const descriptor of descriptors) stdio[descriptor] = descriptor;
  return orUndefined(() => spawn(shell, ['-c', script], { cwd: '/', env: {}, detached: true, stdio }));
}

function isWritable(descriptor: number): boolean {
  const info = orUndefined(() => readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8')) ?? '';
  const flags = Number.parseInt(/^flags:\s+(\d+)/m.exec(info)?.[1] ?? '0', 8);
  return (flags & (constants.O_WRONLY | constants.O_RDWR)) !== 0;
}

/** Reads only /proc, and so touches no share. */
function filterOnShare(descriptors: readonly number[]): number[] {
  const mounts = parseMounts(orUndefined(() => readFileSync('/proc/self/mountinfo', 'utf8')) ?? '');
  return descriptors.filter((descriptor) => {
    const path = orUndefined(() => readlinkSync(`/proc/self/fd/${descriptor}`));
    return path?.startsWith('/') === true && isShare(mountOf(path, mounts));
  });
}
