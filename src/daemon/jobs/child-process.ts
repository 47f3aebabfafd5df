/** Runs a job in a child process, and makes sure that the process exits. */
import { type ChildProcess, fork } from 'node:child_process';
import { resolve } from 'node:path';
import { isSea } from 'node:sea';
import type { Config, StoreConfig } from '../../config/types.ts';
import type { ProgressEvent } from '../../context.ts';
import { hungText, type StuckProcess, stuckProcessText } from '../../disk/stuck-processes.ts';
import { type ErrorCode, ERRORS, WardenError } from '../../errors.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { clusterText } from '../../util/names.ts';
import { networkEnvironment } from '../../util/net/proxy.ts';
import { MEMORY_FLAGS } from '../../util/runtime/memory-flags.ts';
import { CHILD_MAIN } from '../child-main-path.ts';
import { BUILD_ID } from './build-id.ts';
import type { HungDisk } from './hung-disks.ts';
import { type JobKind, jobNameOf, type JobRequest, NO_CLUSTER } from './registry.ts';
import type { ChildMessage, ParentMessage } from './serve-job.ts';
import type { StoreWait } from './store-wait.ts';

export interface ChildOptions {
  readonly job: JobRequest;
  /** Names the job in errors. Defaults to its kind and cluster. */
  readonly name?: (() => string) | undefined;
  /** The output of `packConfig`, which contains secrets. */
  readonly configuration: string;
  readonly logger: Logger;
  readonly progress: (event: ProgressEvent) => void;
  readonly started?: ((pid: number) => void) | undefined;
  readonly alive?: () => void;
  readonly waits?: (wait: StoreWait | undefined) => void;
  readonly signal: AbortSignal;
  /** Signals to the job that other jobs are waiting for it. */
  readonly yieldSignal?: AbortSignal;
  /** The time between the stop request and SIGTERM. SIGKILL follows after half that time again. */
  readonly stopMs?: () => number;
  /** A job that sends no message for this long is killed. */
  readonly stallMs?: number;
  /** Called periodically while a job sends no messages. @returns whether the job has stalled */
  readonly isStalled?: ((forMs: number) => boolean) | undefined;
  /** Subscribes a listener that passes directories on hung disks to the job. @returns a function that unsubscribes */
  readonly subscribeToHungDisks?: ((listener: (directory: string) => void) => () => void) | undefined;
  /** Called when the process cannot be killed. The promise settles anyway. */
  readonly onAbandoned?: ((pid: number) => void) | undefined;
  /** How long to wait for a killed process to exit. */
  readonly killTimeoutMs?: (() => number) | undefined;
  readonly environment?: NodeJS.ProcessEnv;
  readonly hostedJobs?: HostedJobs | undefined;
  /** Overrides the entry point, for tests. */
  readonly main?: string;
}

export interface HostedJobs {
  readonly connected: (send: (message: ParentMessage) => void) => void;
  readonly handleMessage: (id: string, message: ChildMessage) => void;
}

/** Longer than the timeout of any single request in a job. */
export const STALL_TIMEOUT_MS = 15 * 60_000;
const STOP_GRACE_MS = 5_000;
/** A job that has sent its result only has to exit. */
const EXIT_TIMEOUT_MS = 3_000;
/** A killed process exits immediately, unless it is in uninterruptible sleep on a disk. */
export const KILL_TIMEOUT_MS = 3_000;
/** How long to wait for a process's output to close after it has exited. */
const OUTPUT_CLOSE_TIMEOUT_MS = 2_000;
/** Long enough for most requests. */
const STALL_CHECK_INTERVAL_MS = 10_000;
const STDERR_TAIL_LENGTH = 4_096;

/**
 * @returns the unvalidated result of the job
 * @throws WardenError the job's error, or `job-crashed`, `job-stalled`, `interrupted`
 */
export async function runInChild(options: ChildOptions): Promise<unknown> {
  const { job, configuration, signal, yieldSignal, environment = networkEnvironment() } = options;
  if (signal.aborted) throw interrupted(job);
  const child = fork(options.main ?? CHILD_MAIN, [], {
    env: inheritedEnvironment(environment),
    execArgv: nodeFlags(),
    serialization: 'json',
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  if (child.pid !== undefined) options.started?.(child.pid);
  const timers: NodeJS.Timeout[] = [];
  const after = (ms: number, step: () => void): void => void timers.push(setTimeout(step, ms));
  const killTimeout = Promise.withResolvers<void>();
  const kill = (): void => {
    child.kill('SIGKILL');
    after(options.killTimeoutMs?.() ?? KILL_TIMEOUT_MS, killTimeout.resolve);
  };
  const requestStop = (): void => {
    send(child, { type: 'stop' });
    const stopMs = options.stopMs?.() ?? STOP_GRACE_MS;
    after(stopMs, () => child.kill('SIGTERM'));
    after(stopMs * 1.5, kill);
  };
  const requestYield = (): void => send(child, { type: 'yield' });
  children.add(child);
  signal.addEventListener('abort', requestStop, { once: true });
  yieldSignal?.addEventListener('abort', requestYield, { once: true });
  const unsubscribe = options.subscribeToHungDisks?.((directory) => send(child, { type: 'hangs', folders: [directory] }));
  try {
    const response = awaitResult(child, options, {
      kill,
      onResponse: () => after(EXIT_TIMEOUT_MS, kill),
      killTimeout: killTimeout.promise,
    });
    send(child, { type: 'start', version: BUILD_ID, job, configuration, environment: environmentOverIpc(environment) });
    options.hostedJobs?.connected((message) => send(child, message));
    if (yieldSignal?.aborted === true) requestYield();
    return await response;
  } finally {
    unsubscribe?.();
    yieldSignal?.removeEventListener('abort', requestYield);
    signal.removeEventListener('abort', requestStop);
    children.delete(child);
    for (const timer of timers) clearTimeout(timer);
    if (child.exitCode === null && child.signalCode === null) child.kill('SIGKILL');
  }
}

/** A second Ctrl-C terminates the daemon immediately. Its jobs must not outlive it. */
const children = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
});

/** The single executable has its flags built in, and would treat these as arguments. */
function nodeFlags(): string[] {
  if (isSea()) return [];
  const inherited = process.execArgv.filter((flag) => !/^--(?:inspect|input-type|eval)/.test(flag));
  return [...inherited, ...MEMORY_FLAGS];
}

function awaitResult(
  child: ChildProcess,
  { job, name = () => describeJob(job), signal, stallMs = STALL_TIMEOUT_MS, isStalled, onAbandoned, hostedJobs, ...listener }: ChildOptions,
  { kill, onResponse, killTimeout }: { readonly kill: () => void; readonly onResponse: () => void; readonly killTimeout: Promise<void> },
): Promise<unknown> {
  const { promise, resolve: succeed, reject } = Promise.withResolvers<unknown>();
  let response: (() => void) | undefined;
  let stderr = '';
  let aliveMs = performance.now();
  const stalled = (): void => {
    const seconds = Math.round((performance.now() - aliveMs) / 1000);
    const description = `${name()} reported no progress for ${seconds} s and was killed`;
    response ??= () => reject(new WardenError('job-stalled', description));
    clearInterval(stallCheck);
    kill();
  };
  const stall = setTimeout(stalled, stallMs);
  const stallCheck = setInterval(() => {
    if (isStalled?.(performance.now() - aliveMs) === true) stalled();
  }, STALL_CHECK_INTERVAL_MS);
  const settle = (how: () => void): void => {
    clearTimeout(stall);
    clearInterval(stallCheck);
    (response ?? how)();
  };

  child.stderr?.setEncoding('utf8').on('data', (text: string) => (stderr = (stderr + text).slice(-STDERR_TAIL_LENGTH)));
  child.on('message', (message: ChildMessage) => {
    stall.refresh();
    stallCheck.refresh();
    aliveMs = performance.now();
    if (message.type === 'from') {
      hostedJobs?.handleMessage(message.id, message.message);
      return;
    }
    const ended = handleChildMessage(message, listener);
    if (ended === undefined) return;
    response ??= () => ('error' in ended ? reject(ended.error) : succeed(ended.result));
    onResponse();
  });
  child.on('error', (error) => {
    // Without a PID, the process could not be started. Otherwise a message could not be sent, and `close` follows.
    if (child.pid !== undefined) return;
    settle(() => reject(new WardenError('job-crashed', `${name()} could not be started: ${error.message}`, { cause: error })));
  });
  // Unlike `exit`, `close` comes after the last message and all of stderr.
  const ended = (code: number | null, exitSignal: NodeJS.Signals | null): void =>
    settle(() => reject(signal.aborted ? interrupted(job) : crashed(name(), code, exitSignal, stderr)));
  child.on('close', ended);
  // A process that the job started may outlive it and keep its stderr open.
  child.on('exit', (code, exitSignal) => void setTimeout(ended, OUTPUT_CLOSE_TIMEOUT_MS, code, exitSignal).unref());
  void killTimeout.then(() => {
    if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) return;
    detach(child);
    onAbandoned?.(child.pid);
    settle(() => reject(interrupted(job)));
  });
  return promise;
}

/** Handles one message from the job. @returns the job's outcome, if this is its last message */
export function handleChildMessage(
  message: Exclude<ChildMessage, { readonly type: 'from' }>,
  { logger, progress, alive, waits }: Pick<ChildOptions, 'logger' | 'progress' | 'alive' | 'waits'>,
): { readonly result: unknown } | { readonly error: WardenError } | undefined {
  alive?.();
  if (message.type === 'progress') progress(message.event);
  else if (message.type === 'waits') waits?.(message.wait);
  else if (message.type === 'log') logger[message.level](message.fields, message.message);
  else return message.type === 'result' ? { result: message.result } : { error: errorFrom(message) };
  return undefined;
}

/** Lets the daemon exit before this process does. */
function detach(child: ChildProcess): void {
  child.removeAllListeners('close').removeAllListeners('message');
  child.stderr?.destroy();
  if (child.connected) child.disconnect();
  child.unref();
}

function send(child: ChildProcess, message: ParentMessage): void {
  // If the child has exited, its `close` event reports that.
  if (child.connected) child.send(message, undefined, undefined, () => {});
}

/** The binary was upgraded while the daemon was running, so no job can start. */
export class BinaryReplaced extends WardenError {}

/** The job was killed from outside, probably by the kernel's OOM killer. */
export class JobKilled extends WardenError {}

function errorFrom({ code, message, hint, replaced }: Extract<ChildMessage, { readonly type: 'error' }>): WardenError {
  const known = Object.hasOwn(ERRORS, code) ? (code as ErrorCode) : 'failed';
  return replaced === true ? new BinaryReplaced(known, message, { hint }) : new WardenError(known, message, { hint });
}

export function interrupted(job: JobRequest): WardenError {
  return new WardenError('interrupted', `${describeJob(job)} was stopped`);
}

export function describeJob({ kind, request: { cluster } }: JobRequest): string {
  const job = `the ${jobNameOf(kind)} job`;
  return cluster === NO_CLUSTER ? job : `${job} of ${clusterText(cluster)}`;
}

function crashed(name: string, code: number | null, signal: NodeJS.Signals | null, stderr: string): WardenError {
  const how = signal ?? `exit code ${code}`;
  const lines = stderr.trim().split('\n');
  const last = lines.findLast((line) => /error|fatal/i.test(line))?.trim();
  // V8 reports a full heap before it aborts. The kernel kills without a message.
  const hint = /heap out of memory|Allocation failed/i.test(stderr)
    ? 'the job ran out of memory: its JavaScript heap is full'
    : signal === 'SIGKILL'
      ? "the kernel's out-of-memory killer may have killed it: check the kernel log and the memory limit of the service or container"
      : undefined;
  const reason = last === undefined ? '' : `: ${last.slice(0, 200)}`;
  const JobError = signal === 'SIGKILL' ? JobKilled : WardenError;
  return new JobError('job-crashed', `${name} terminated with ${how} without a result${reason}`, { hint });
}

// Selects the environment and configuration that a job's process receives. Other processes can read its environment in
// /proc, and crash reports copy it, so credentials are sent over IPC. NOTIFY_SOCKET and WATCHDOG_* stay with the
// daemon, because systemd would mistake the job's messages for the daemon's.

/** Node reads some of these only at process start. Others tell a job that it runs in the service or a container. The last ones are for tests. */
const INHERITED =
  /^(PATH|HOME|USER|LOGNAME|LANG|LC_\w+|TZ|TMPDIR|SSL_CERT_FILE|SSL_CERT_DIR|REQUESTS_CA_BUNDLE|NODE_EXTRA_CA_CERTS|UV_THREADPOOL_SIZE|NODE_COMPILE_CACHE|XDG_(CACHE|CONFIG|STATE|DATA|RUNTIME)_(HOME|DIR)|(STATE|CREDENTIALS)_DIRECTORY|INVOCATION_ID|KUBERNETES_SERVICE_HOST|ETCD_WARDEN_(IN_IMAGE|CRASH_AT|TEST))$/;

/** Credentials and proxies for object stores. IDENTITY_*, IMDS_* and MSI_* locate the managed identity of an Azure host. */
const OVER_IPC =
  /^((AWS|AZURE|IDENTITY|IMDS|MSI|GOOGLE|GCE)_\w+|google_application_credentials|CLOUDSDK_CONFIG|METADATA_SERVER_DETECTION|(HTTPS?|NO|ALL)_PROXY|(https?|no|all)_proxy)$/;

export function inheritedEnvironment(environment: NodeJS.ProcessEnv): Record<string, string> {
  return pick(environment, INHERITED);
}

export function environmentOverIpc(environment: NodeJS.ProcessEnv): Record<string, string> {
  return pick(environment, OVER_IPC);
}

function pick(environment: NodeJS.ProcessEnv, names: RegExp): Record<string, string> {
  return Object.fromEntries(
    Object.entries(environment).flatMap(([name, value]) => (value !== undefined && names.test(name) ? [[name, value]] : [])),
  );
}

/** Returns the configuration without the secrets of other clusters and of the daemon. A job without a cluster gets all stores. */
export function configurationFor(name: string, config: Config): Config {
  const cluster = config.clusters[name];
  const needed = cluster && new Set([...cluster.backup.stores, ...cluster.backup.filesStores, ...cluster.changes.stores]);
  const stores = Object.entries(config.stores).filter(([store]) => needed?.has(store) !== false);
  return {
    ...config,
    clusters: cluster === undefined ? {} : { [name]: { ...cluster, backup: { ...cluster.backup, heartbeatUrl: undefined } } },
    watched: cluster === undefined ? watchedFor(name, config) : undefined,
    stores: Object.fromEntries(stores),
    api: { ...config.api, token: undefined },
    notify: { ...config.notify, receivers: [] },
  };
}

/** A job that only discovers clusters reads no backups, so it gets no keys. */
function watchedFor(name: string, { watched }: Config): Config['watched'] {
  if (watched === undefined || name !== NO_CLUSTER) return watched;
  return { ...watched, encryption: { ...watched.encryption, identity: undefined }, signing: { ...watched.signing, key: undefined } };
}

/** These jobs remove or replace backups. An abandoned process may still be doing the same. */
const MUTATING_JOBS: ReadonlySet<JobKind> = new Set<JobKind>(['prune', 'sweep', 'copy', 'join']);

/** Closes the stores that the job must not touch. */
export function closeBlockedStores(
  stores: Config['stores'],
  kind: JobKind,
  { hung, abandoned }: { readonly hung: readonly HungDisk[]; readonly abandoned: readonly StuckProcess[] },
): Config['stores'] {
  const closed = (store: StoreConfig): StoreConfig => {
    if (store.type !== 'local') return store;
    const at = resolve(store.path);
    const disk = hung.find(({ path }) => path === at);
    if (disk !== undefined) return { ...store, closed: hungText(at, disk.sinceMs) };
    const stuck = MUTATING_JOBS.has(kind) ? abandoned.find(({ stores: paths }) => paths.includes(at)) : undefined;
    return stuck === undefined ? store : { ...store, closed: stuckProcessText(at, stuck) };
  };
  return Object.fromEntries(Object.entries(stores).map(([name, store]) => [name, closed(store)]));
}
