import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { freePorts, until } from './processes.ts';
import { collectSuggestions } from './suggestions/printed.ts';
import { guardProcess, removeDirectory, stateDirectory, temporaryDirectory } from './watchdog.ts';

/** How long a daemon may take to exit after SIGTERM. */
const STOP_TIMEOUT_MS = 120_000;
const BUILT_CLI = process.env['ETCD_WARDEN_TESTED'];
/** The CLI script: in tests, the one that the global setup built; otherwise, the one in this checkout. */
export const WARDEN = BUILT_CLI ?? join(import.meta.dirname, '../../bin/etcd-warden');
/** Node's compile cache. Without it, every command recompiles all of its code. */
export const COMPILE_CACHE = join(dirname(WARDEN), BUILT_CLI === undefined ? '../.tmp/compiled' : '../compiled');

export interface WardenOptions {
  /** Added to an environment with only PATH and a private HOME. Nothing is inherited from the caller's shell. */
  readonly env?: Readonly<Record<string, string>>;
  readonly cwd?: string;
  readonly input?: string | Buffer;
  /** The process is killed after this time; 120 s by default. */
  readonly timeoutMs?: number;
  /** The script that Node runs; `WARDEN` by default. */
  readonly executable?: string;
  /** A standalone executable to run instead of the script. */
  readonly program?: string;
}

export interface WardenResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
  /** Parses standard output as one JSON document. */
  json<T = Record<string, unknown>>(): T;
}

export interface RunningWarden {
  readonly pid: number;
  readonly child: ChildProcess;
  stdout(): string;
  stderr(): string;
  kill(signal: NodeJS.Signals): void;
  readonly done: Promise<WardenResult>;
}

/** Runs a command to completion, regardless of its exit code. */
export function runWarden(args: readonly string[], options: WardenOptions = {}): Promise<WardenResult> {
  return startWarden(args, options).done;
}

/** Starts a command, so that a test can signal it while it runs. */
export function startWarden(args: readonly string[], options: WardenOptions = {}): RunningWarden {
  const home = temporaryDirectory('home');
  const { program = process.execPath, executable = WARDEN } = options;
  const child = spawn(program, options.program === undefined ? [executable, ...args] : [...args], {
    cwd: options.cwd ?? home,
    env: {
      PATH: process.env['PATH'],
      HOME: home,
      XDG_CACHE_HOME: join(home, '.cache'),
      TZ: 'UTC',
      // The daemon changes a V8 flag at runtime, so it and the commands would reject and overwrite each other's cache entries.
      NODE_COMPILE_CACHE: args[0] === 'run' ? join(COMPILE_CACHE, 'daemon') : COMPILE_CACHE,
      STATE_DIRECTORY: stateDirectory(),
      // The only etcd on this host could be that of another test.
      ETCD_WARDEN_DETECT_ETCD: 'false',
      AWS_EC2_METADATA_DISABLED: 'true',
      ...options.env,
    },
    stdio: ['pipe', 'pipe', 'pipe'],
  });
  guardProcess(child);
  const deadline = setTimeout(() => child.kill('SIGKILL'), options.timeoutMs ?? 120_000);
  const stdout: Buffer[] = [];
  const stderr: Buffer[] = [];
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk));
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk));
  // A command that does not read its input may exit before all of it is written.
  child.stdin.on('error', () => undefined);
  child.stdin.end(options.input);
  const text = (chunks: readonly Buffer[]): string => Buffer.concat(chunks).toString();

  async function finish(): Promise<WardenResult> {
    const [code, signal] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
    clearTimeout(deadline);
    removeDirectory(home);
    const out = text(stdout);
    // Another executable may be an earlier release, and benchmarks do not load the commands.
    const isTestedBuild = executable === BUILT_CLI && options.program === undefined;
    if (isTestedBuild) collectSuggestions(args, out, text(stderr));
    if (isTestedBuild) await (await import('./printed-flags.ts')).checkPrintedFlags(args, out, text(stderr));
    return {
      code,
      signal,
      stdout: out,
      stderr: text(stderr),
      json<T>() {
        try {
          return JSON.parse(out) as T;
        } catch (error) {
          throw new Error(`no JSON (exit code ${code ?? signal}):\n${out}\n${text(stderr)}`, { cause: error });
        }
      },
    };
  }
  return {
    pid: child.pid ?? 0,
    child,
    stdout: () => text(stdout),
    stderr: () => text(stderr),
    kill: (signal) => void child.kill(signal),
    done: finish(),
  };
}

export interface Daemon extends AsyncDisposable {
  readonly pid: number;
  /** The base URL for probes and metrics. */
  readonly url: string;
  readonly configFile: string;
  /** Returns the log so far, including standard error. */
  output(): string;
  /** Returns the parsed JSON lines of the log. */
  log(): Record<string, unknown>[];
  get(path: string): Promise<{ status: number; body: string }>;
  /** The sum of a metric's samples whose labels include these; undefined when there is none. */
  metric(name: string, labels?: Readonly<Record<string, string>>): Promise<number | undefined>;
  /** Writes a new configuration and sends SIGHUP. */
  reload(config: WardenConfig): void;
  kill(signal: NodeJS.Signals): void;
  /** Sends SIGTERM and waits for the daemon to exit. */
  stop(): Promise<WardenResult>;
  readonly done: Promise<WardenResult>;
}

/** The contents of a configuration file. A string is written verbatim. */
export type WardenConfig = Readonly<Record<string, unknown>> | string;

/** Turns doctor runs off unless the test schedules them, because each takes seconds of CPU time. */
function withoutDoctor(config: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  const clusters = config['clusters'];
  if (typeof clusters !== 'object' || clusters === null) return config;
  const entries = Object.entries(clusters as Readonly<Record<string, object>>);
  return { ...config, clusters: Object.fromEntries(entries.map(([name, cluster]) => [name, { doctor: { schedule: 'off' }, ...cluster }])) };
}

/**
 * Starts `etcd-warden run` and resolves when its probes respond. A listener and a state directory are added if the
 * configuration has none.
 */
export async function startDaemon(config: WardenConfig, options: WardenOptions & { args?: readonly string[] } = {}): Promise<Daemon> {
  const directory = temporaryDirectory('daemon');
  const configFile = join(directory, 'config.yaml');
  const [port] = (await freePorts(1)) as [number];
  const listen = `127.0.0.1:${port}`;
  function write(wanted: WardenConfig): void {
    // JSON is valid YAML.
    writeFileSync(
      configFile,
      typeof wanted === 'string'
        ? wanted
        : JSON.stringify({ http: { listen }, stateDir: join(directory, 'state'), ...withoutDoctor(wanted) }),
    );
  }
  write(config);
  const running = startWarden(['run', '--config', configFile, ...(options.args ?? [])], { timeoutMs: 600_000, ...options });
  let ended: WardenResult | undefined;
  const done = running.done.then((result) => {
    removeDirectory(directory);
    ended = result;
    // A growing number of listeners is a leak.
    if (output().includes('MaxListenersExceeded') || output().includes('memory leak detected'))
      throw new Error(`Node printed a warning:\n${output()}`);
    return result;
  });
  const url = `http://${typeof config === 'object' ? ((config['http'] as { listen?: string } | undefined)?.listen ?? listen) : listenOf(config, listen)}`;

  async function get(path: string): Promise<{ status: number; body: string }> {
    const response = await fetch(url + path, { signal: AbortSignal.timeout(30_000) });
    return { status: response.status, body: await response.text() };
  }
  async function stop(): Promise<WardenResult> {
    running.kill('SIGTERM');
    // Fail before the test timeout, which would not show what the daemon is waiting for.
    const deadline = AbortSignal.timeout(STOP_TIMEOUT_MS);
    return Promise.race([
      done,
      once(deadline, 'abort').then(() => {
        running.kill('SIGKILL');
        throw new Error(`the daemon is still running ${STOP_TIMEOUT_MS / 1000} s after SIGTERM:\n${output()}`);
      }),
    ]);
  }
  const output = (): string => running.stdout() + running.stderr();

  try {
    await until(
      async () => {
        if (ended !== undefined) throw new Error(`the daemon exited with ${ended.code ?? ended.signal}:\n${output()}`);
        return get('/healthz').then(
          ({ status }) => status === 200,
          () => false,
        );
      },
      () => `the daemon does not respond at ${url}:\n${output()}`,
    );
  } catch (error) {
    running.kill('SIGKILL');
    await done;
    throw error;
  }
  return {
    pid: running.pid,
    url,
    configFile,
    output,
    log: () => output().split('\n').flatMap(jsonLine),
    get,
    metric: async (name, labels = {}) => sample((await get('/metrics')).body, name, labels),
    reload(changed) {
      write(changed);
      running.kill('SIGHUP');
    },
    kill: running.kill,
    stop,
    done,
    async [Symbol.asyncDispose]() {
      if (ended === undefined) running.kill('SIGKILL');
      await done;
    },
  };
}

/** Extracts the listen address from a configuration given as text. */
function listenOf(config: string, fallback: string): string {
  return /^http:\s*\n\s+listen:\s*['"]?([^\s'"]+)/m.exec(config)?.[1] ?? fallback;
}

function jsonLine(line: string): Record<string, unknown>[] {
  if (!line.startsWith('{')) return [];
  try {
    return [JSON.parse(line) as Record<string, unknown>];
  } catch {
    // The last line may be half written.
    return [];
  }
}

/** https://prometheus.io/docs/instrumenting/exposition_formats/ */
function sample(exposition: string, name: string, labels: Readonly<Record<string, string>>): number | undefined {
  const wanted = Object.entries(labels).map(([label, value]) => `${label}="${value}"`);
  const values = exposition
    .split('\n')
    .filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`))
    .filter((line) => wanted.every((pair) => line.includes(pair)))
    .map((line) => Number(line.slice(line.lastIndexOf(' ') + 1)));
  return values.length === 0 ? undefined : values.reduce((sum, value) => sum + value, 0);
}
