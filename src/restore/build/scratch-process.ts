/** Runs a temporary etcd process, and explains an unexpected exit. */
import { type ChildProcess, type ChildProcessByStdio, spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants, setPriority } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import { WardenError } from '../../errors.ts';
import { runBinary } from '../../util/run-binary.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { minimalEnvironment } from './versions.ts';

// Starts a child process that exits with this process, even if this process is killed. Node cannot set a parent-death
// signal, so a shell reads from a pipe held by this process and kills the child when the pipe closes.

/**
 * The shell waits for a line until its priority has been lowered, because the child inherits the priority. Niceness
 * applies only within the autogroup of a session, so the autogroup is niced too (sched(7)), but only slightly, or the
 * drill would never finish on a busy host. If memory runs out, the kernel kills the child first (oom_score_adj,
 * proc(5)).
 */
const SCRIPT = `pidfile=$1; niceness=$2; shift 2
{ echo "$niceness" >/proc/self/autogroup; echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null
IFS= read -r go || exit 0
exec 3<&0 </dev/null
"$@" 3<&- &
child=$!
echo "$child" >"$pidfile"
{ IFS= read -r over <&3; kill -9 "$child"; } 2>/dev/null >&2 &
guard=$!
exec 3<&-
wait "$child"
code=$?
kill "$guard" 2>/dev/null
wait "$guard" 2>/dev/null
exit "$code"`;

const SHELL = '/bin/sh';
const MAX_OUTPUT_BYTES = 64 * 1024;
/** A killed process may first have to flush large files to a busy disk. */
const KILL_TIMEOUT_MS = 10_000;

export interface GuardedProcess {
  output(): string;
  /** Returns undefined while the process runs, and 128 + the signal number if it was killed. */
  code(): number | undefined;
  readonly exited: Promise<number>;
  stop(): Promise<void>;
}

interface GuardOptions {
  /** The working directory of the child, by default that of this process. */
  readonly directory?: string;
  /** An operator waits for the child, so it keeps the priority of this process. */
  readonly isUrgent?: boolean;
  /** The child runs as this user, which needs root. */
  readonly account?: { readonly uid: number; readonly gid: number };
  /** The child gets these open files, numbered from {@link FIRST_INHERITED}. */
  readonly descriptors?: readonly number[];
}

/** The shell uses descriptor 3 itself. */
export const FIRST_INHERITED = 4;

export async function startGuarded(
  command: string,
  args: readonly string[],
  pidFile: string,
  { directory, isUrgent = false, account, descriptors = [] }: GuardOptions = {},
): Promise<GuardedProcess> {
  const niceness = isUrgent ? '0' : '10';
  const child = spawn(SHELL, ['-c', SCRIPT, 'sh', pidFile, niceness, command, ...args], {
    cwd: directory,
    // In its own session the child does not receive Ctrl-C. This process stops it in an orderly way.
    detached: true,
    env: minimalEnvironment(),
    ...account,
    stdio: ['pipe', 'ignore', 'pipe', 'ignore', ...descriptors],
  }) as ChildProcessByStdio<Writable, null, Readable>;
  child.stdin.on('error', () => {}); // the shell has already exited
  let output = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (output = (output + text).slice(-MAX_OUTPUT_BYTES)));
  let code: number | undefined;
  const exited = new Promise<number>((resolve) => {
    child.once('exit', (exit, signal) => resolve((code = exit ?? 128 + (constants.signals[signal ?? 'SIGKILL'] ?? 0))));
  });
  try {
    await once(child, 'spawn');
  } catch (error) {
    throw spawnError(error);
  }
  if (!isUrgent) await lowerPriority(child);
  child.stdin.write('begin\n');
  return { output: () => output, code: () => code, exited, stop: () => stop(child, exited, () => code) };
}

async function stop(child: ChildProcess, exited: Promise<number>, code: () => number | undefined): Promise<void> {
  child.stdin?.destroy();
  if (code() !== undefined) return;
  await raceTimeout(KILL_TIMEOUT_MS, undefined, () => exited).catch(() => undefined);
  if (code() !== undefined || child.pid === undefined) return;
  try {
    process.kill(-child.pid, 'SIGKILL');
  } catch {}
}

/** Lowers the CPU and I/O priority. */
async function lowerPriority({ pid }: ChildProcess): Promise<void> {
  if (pid === undefined) return;
  try {
    setPriority(pid, constants.priority.PRIORITY_LOW);
  } catch {
    // Some containers forbid it.
  }
  // Without ionice, the kernel derives the lowest best-effort priority from the niceness.
  await runBinary('ionice', ['-c', '3', '-p', String(pid)], { env: minimalEnvironment(), timeoutMs: 2_000 });
}

function spawnError(error: unknown): WardenError {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === 'ENOENT')
    return new WardenError('refused', `${SHELL} is missing, but it is needed to stop the scratch etcd if this process is killed`);
  return new WardenError('failed', `cannot start a process: ${message}`, { cause: error });
}

/** Uses the etcd output to decide whether the backup is at fault. It is not if etcd reports a problem with the host. */
export function etcdExitError(etcd: GuardedProcess, code: number): WardenError {
  const output = etcd.output();
  const last = lastError(output);
  const why = last === undefined ? '' : `: ${last}`;
  if (/no space left on device|disk quota exceeded/i.test(output))
    return new WardenError('disk-full', `the scratch etcd ran out of disk space${why}`);
  if (code === 126 || code === 127) return new WardenError('failed', `the scratch etcd cannot be run${why}`);
  if (code > 128)
    return new WardenError('failed', `the scratch etcd was killed by signal ${code - 128}`, {
      hint: 'the host may have run out of memory: etcd maps the entire database into memory',
    });
  if (/address already in use|too many open files|cannot allocate memory|permission denied|flag provided but not defined/i.test(output))
    return new WardenError('failed', `the scratch etcd did not start${why}`);
  return new WardenError('verification-failed', `etcd failed to run on the restored data (exit code ${code})${why}`);
}

/** Returns the message and error of the last error line, but no other fields, which may contain keys. A panic is plain text. */
function lastError(output: string): string | undefined {
  const lines = output.trim().split('\n');
  for (const line of lines.toReversed()) {
    const found = /"level":"(?:error|fatal|panic|dpanic)".*?"msg":("(?:[^"\\]|\\.)*")(?:.*?"error":("(?:[^"\\]|\\.)*"))?/.exec(line);
    if (found !== null) return [found[1], found[2]].flatMap((text) => (text === undefined ? [] : [String(JSON.parse(text))])).join(': ');
    if (/^(panic|fatal error): /.test(line)) return line.slice(0, 200);
  }
  return undefined;
}
