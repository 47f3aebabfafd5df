import { spawn, type SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { guardProcess } from './watchdog.ts';

export { freePorts } from './network/ports.ts';

/** How much of a process's output is kept for test failure messages. */
const KEPT_OUTPUT_BYTES = 256 * 1024;

/** Benchmarks and the demo also use these helpers, and must run their processes untuned. */
export const IN_TEST = process.env['VITEST'] !== undefined;

/** Less garbage collection saves Helm, kubectl, promtool and other Go binaries a quarter of their time. */
function withRareCollections(env: NodeJS.ProcessEnv = process.env): NodeJS.ProcessEnv {
  return IN_TEST ? { GOGC: '400', ...env } : env;
}

export interface Running {
  readonly pid: number;
  /** Resolves when the process has exited. */
  readonly exited: Promise<{ code: number | null; signal: NodeJS.Signals | null }>;
  /** Returns undefined while the process runs. */
  result(): { code: number | null; signal: NodeJS.Signals | null } | undefined;
  /** The last 256 KiB of standard output and error, in the order of arrival. */
  output(): string;
  kill(signal: NodeJS.Signals): void;
  /** Sends SIGTERM, then SIGKILL after the grace period. Resolves when the process has exited. */
  stop(graceMs?: number): Promise<void>;
}

/** Starts a test server, which is killed when the test process exits. */
export function startProcess(command: string, args: readonly string[], options: SpawnOptions = {}): Running {
  const child = spawn(command, args, {
    ...options,
    env: withRareCollections(options.env),
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  guardProcess(child);
  let kept = '';
  let result: { code: number | null; signal: NodeJS.Signals | null } | undefined;
  for (const stream of [child.stdout, child.stderr]) {
    stream?.setEncoding('utf8').on('data', (text: string) => {
      kept = (kept + text).slice(-KEPT_OUTPUT_BYTES);
    });
  }
  const exited = new Promise<{ code: number | null; signal: NodeJS.Signals | null }>((resolve, reject) => {
    child.once('error', reject);
    child.once('exit', (code, signal) => resolve((result = { code, signal })));
  });
  // Callers that await `exited` get the error. If none does, the rejection must not crash the test process.
  exited.catch(() => undefined);
  function kill(signal: NodeJS.Signals): void {
    if (result === undefined) child.kill(signal);
  }
  async function stop(graceMs = 5_000): Promise<void> {
    if (child.pid === undefined) return;
    kill('SIGTERM');
    const forced = setTimeout(() => kill('SIGKILL'), graceMs);
    await exited;
    clearTimeout(forced);
  }
  return { pid: child.pid ?? 0, exited, result: () => result, output: () => kept, kill, stop };
}

/**
 * Runs a command to completion.
 * @throws Error with the standard error if the exit code is not 0
 */
export async function run(
  command: string,
  args: readonly string[],
  options: { env?: NodeJS.ProcessEnv; cwd?: string; input?: string | Buffer; timeoutMs?: number } = {},
): Promise<string> {
  const child = spawn(command, args, {
    env: withRareCollections(options.env),
    cwd: options.cwd,
    stdio: ['pipe', 'pipe', 'pipe'],
    timeout: options.timeoutMs ?? 120_000,
  });
  guardProcess(child);
  const out: Buffer[] = [];
  const err: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => out.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => err.push(chunk));
  child.stdin.on('error', () => undefined);
  child.stdin.end(options.input);
  const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
  const stdout = Buffer.concat(out).toString();
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} exited with ${signal ?? code}: ${Buffer.concat(err).toString()}${stdout}`);
  return stdout;
}

/**
 * Pauses a process and returns when all its threads have stopped. On a busy host, threads can keep running after the
 * signal and still respond.
 */
export function pauseProcess(pid: number): void {
  process.kill(pid, 'SIGSTOP');
  const runs = (thread: string): boolean => {
    try {
      // proc_pid_stat(5): the state follows the name.
      return !/\) [TtZX] /.test(readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8'));
    } catch {
      // The thread has already exited.
      return false;
    }
  };
  for (let waitedMs = 0; readdirSync(`/proc/${pid}/task`).some(runs); waitedMs++) {
    if (waitedMs > 30_000) throw new Error(`process ${pid} did not stop`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
}

/** Returns the command lines on this host that contain the text. */
export function processesWith(text: string): string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      try {
        const commandLine = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
        return commandLine.includes(text) ? [commandLine] : [];
      } catch {
        // The process has already exited.
        return [];
      }
    });
}

/**
 * Polls until the condition holds, and fails with the given message on timeout. The default timeout is generous because
 * the host may be busy. Without `everyMs`, an asynchronous condition is polled with backoff, so that its requests do
 * not slow down what it waits for.
 */
export async function until(
  condition: () => boolean | Promise<boolean>,
  failure: string | (() => string),
  { timeoutMs = 60_000, everyMs }: { timeoutMs?: number; everyMs?: number } = {},
): Promise<void> {
  const started = performance.now();
  for (;;) {
    const outcome = condition();
    if (await outcome) return;
    const waitedMs = performance.now() - started;
    if (waitedMs > timeoutMs) throw new Error(`${typeof failure === 'string' ? failure : failure()} (waited ${timeoutMs} ms)`);
    await delay(everyMs ?? (outcome instanceof Promise ? Math.min(25 + waitedMs / 8, 250) : 25));
  }
}
