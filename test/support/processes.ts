import { spawn, type SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { guardProcess } from './watchdog.ts';

export { freePorts } from './ports.ts';

/** How much of a program's output is kept for messages of failed tests. */
const KEPT_OUTPUT_BYTES = 256 * 1024;

/** Benchmarks and the demo use these helpers too, and leave their programs as they are. */
export const IN_TEST = process.env['VITEST'] !== undefined;

/** Spares Helm, kubectl, promtool and the other programs in Go a quarter of their time. */
function withRareCollections(env: NodeJS.ProcessEnv = process.env): NodeJS.ProcessEnv {
  return IN_TEST ? { GOGC: '400', ...env } : env;
}

export interface Running {
  readonly pid: number;
  /** Resolves when the process is gone. */
  readonly exited: Promise<{ code: number | null; signal: NodeJS.Signals | null }>;
  /** Undefined while it runs. */
  result(): { code: number | null; signal: NodeJS.Signals | null } | undefined;
  /** The last 256 KiB of standard output and error, in the order of arrival. */
  output(): string;
  kill(signal: NodeJS.Signals): void;
  /** SIGTERM, and SIGKILL after the grace period; resolves when it is gone. */
  stop(graceMs?: number): Promise<void>;
}

/** Starts a server of the tests; it dies with the test process. */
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
  // Whoever waits gets the error; nobody waiting must not end the test process.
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

/** Runs a command to its end. @throws Error with its standard error when the exit code is not 0. */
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
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${signal ?? code}: ${Buffer.concat(err).toString()}${stdout}`);
  return stdout;
}

/** Returns when every thread stands still. On a busy machine, some run on for a while after the signal, and could still answer. */
export function freeze(pid: number): void {
  process.kill(pid, 'SIGSTOP');
  const runs = (thread: string): boolean => {
    try {
      // proc_pid_stat(5): the state follows the name.
      return !/\) [TtZX] /.test(readFileSync(`/proc/${pid}/task/${thread}/stat`, 'utf8'));
    } catch {
      // It has ended meanwhile.
      return false;
    }
  };
  for (let waitedMs = 0; readdirSync(`/proc/${pid}/task`).some(runs); waitedMs++) {
    if (waitedMs > 30_000) throw new Error(`process ${pid} does not stop`);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
  }
}

/** The command line of each process of this machine that contains the text. */
export function processesWith(text: string): string[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      try {
        const words = readFileSync(`/proc/${pid}/cmdline`, 'utf8').replaceAll('\0', ' ');
        return words.includes(text) ? [words] : [];
      } catch {
        // It has ended meanwhile.
        return [];
      }
    });
}

/**
 * Polls until the condition holds, and fails with the given words when it does not in time: by far more than it takes, since machines may be busy.
 * Without `everyMs`, a condition that asks a server is tried less often as time passes: the answers would slow down what it waits for.
 */
export async function until(
  condition: () => boolean | Promise<boolean>,
  failure: string | (() => string),
  { timeoutMs = 60_000, everyMs }: { timeoutMs?: number; everyMs?: number } = {},
): Promise<void> {
  const started = performance.now();
  for (;;) {
    const answer = condition();
    if (await answer) return;
    const waitedMs = performance.now() - started;
    if (waitedMs > timeoutMs) throw new Error(`${typeof failure === 'string' ? failure : failure()} (waited ${timeoutMs} ms)`);
    await delay(everyMs ?? (answer instanceof Promise ? Math.min(25 + waitedMs / 8, 250) : 25));
  }
}
