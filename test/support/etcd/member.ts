import { get } from 'node:http';
import { env } from 'node:process';
import { pauseProcess, IN_TEST, startProcess, until, type Running } from '../processes.ts';
import { type DeadHost, dropPacketsFor } from './dead-host.ts';
import { connect, type Rpc, type TlsFiles, type TokenSource } from './rpc.ts';
import { integer, messages, text, type Message } from './protobuf.ts';

/** The status that a member reports, with IDs as bigint. */
export interface Status {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly version: string;
  readonly dbSize: number;
  readonly dbSizeInUse: number;
  readonly leader: bigint;
  readonly raftTerm: bigint;
  readonly revision: bigint;
  readonly isLearner: boolean;
}

/** One etcd process of a test cluster. `restart` reuses its ports and data. */
export interface Member {
  readonly name: string;
  /** The advertised client URL, which may point to a proxy. */
  readonly endpoint: string;
  /** The client URL that bypasses any proxy. */
  readonly direct: string;
  readonly peer: string;
  /** Serves /metrics and /health over plain HTTP, regardless of the TLS settings. */
  readonly metrics: string;
  readonly dataDir: string;
  /** The PID of the current process. */
  readonly pid: number;
  /** A connection to this member only. */
  readonly rpc: Rpc;
  running(): boolean;
  output(): string;
  status(timeoutMs?: number): Promise<Status>;
  /** Sends the signal. For SIGKILL and SIGTERM, resolves when the process has exited. */
  kill(signal?: NodeJS.Signals): Promise<void>;
  /** Stops the member gracefully. */
  stop(): Promise<void>;
  /**
   * Restarts the member after `kill` or `stop`. `flags` replaces its flags from now on. `wait: false` skips the health
   * check, for cases with alarms or without quorum.
   */
  restart(options?: { flags?: readonly string[]; wait?: boolean }): Promise<void>;
  /** Pauses the process: its sockets accept connections but never respond. */
  pause(): void;
  resume(): void;
  /** Waits until a linearizable read through this member succeeds. Alarms are ignored. */
  waitHealthy(timeoutMs?: number): Promise<void>;
}

export interface MemberSettings {
  readonly program: string;
  readonly name: string;
  /** The URLs advertised to clients and peers. */
  readonly endpoint: string;
  readonly peer: string;
  /** The URLs on which the member listens. */
  readonly listen: { readonly client: string; readonly peer: string };
  readonly metrics: string;
  readonly dataDir: string;
  readonly flags: readonly string[];
  readonly tls?: TlsFiles | undefined;
  /** Called on each use, because authentication is enabled after the cluster has started. */
  readonly token: () => TokenSource | undefined;
}

/**
 * Allows members to be added, promoted and removed immediately. Otherwise etcd requires all members to have been
 * connected for five seconds (mayAddMember in server.go).
 */
export const NO_RECONFIG_CHECK = '--strict-reconfig-check=false';

/** In tests, many members share two cores. Spinning Go threads would use a third of an idle member's CPU time. */
const ONE_THREAD = IN_TEST ? { GOMAXPROCS: '1' } : {};

/** With this, any test that kills a member meets a host that drops packets (docs/contributing/development.md). */
const KILL_POWERS_OFF = env['ETCD_WARDEN_POWER_OFF'] === '1';

/** Starts the process and returns immediately. */
export function startMember(settings: MemberSettings): Member {
  const { name, endpoint, peer, listen, metrics, dataDir } = settings;
  let flags = settings.flags;
  let process = start();
  let deadHost: DeadHost | undefined;
  let rpc: { token: TokenSource | undefined; rpc: Rpc } | undefined;

  function start(): Running {
    const args = [
      `--name=${name}`,
      `--data-dir=${dataDir}`,
      `--listen-client-urls=${listen.client}`,
      `--advertise-client-urls=${endpoint}`,
      `--listen-peer-urls=${listen.peer}`,
      `--initial-advertise-peer-urls=${peer}`,
      `--listen-metrics-urls=${metrics}`,
      '--logger=zap',
      ...flags,
    ];
    return startProcess(settings.program, args, { env: { ...env, ...ONE_THREAD } });
  }

  function currentRpc(): Rpc {
    const token = settings.token();
    if (rpc === undefined || rpc.token !== token) {
      rpc?.rpc.close();
      rpc = { token, rpc: connect(listen.client, { tls: settings.tls, token }) };
    }
    return rpc.rpc;
  }

  async function kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    process.kill(signal);
    // A paused process does not handle SIGTERM until it is resumed.
    if (signal === 'SIGTERM') process.kill('SIGCONT');
    if (signal === 'SIGKILL' || signal === 'SIGTERM') await process.exited;
    if (signal === 'SIGKILL' && KILL_POWERS_OFF) deadHost ??= await dropPacketsFor([listen.client, listen.peer, metrics]);
  }

  return {
    name,
    endpoint,
    direct: listen.client,
    peer,
    metrics,
    dataDir,
    get pid() {
      return process.pid;
    },
    get rpc() {
      return currentRpc();
    },
    running: () => process.result() === undefined,
    output: () => process.output(),
    status: async (timeoutMs) => readStatus(await currentRpc().call('etcdserverpb.Maintenance/Status', Buffer.alloc(0), { timeoutMs })),
    kill,
    stop: () => kill('SIGTERM'),
    async restart({ flags: newFlags, wait = true } = {}) {
      if (process.result() === undefined) await kill('SIGTERM');
      if (newFlags !== undefined) flags = newFlags;
      await deadHost?.powerOn();
      deadHost = undefined;
      process = start();
      if (wait) await this.waitHealthy();
    },
    pause() {
      if (process.result() === undefined) pauseProcess(process.pid);
    },
    resume: () => process.kill('SIGCONT'),
    async waitHealthy(timeoutMs = 60_000) {
      let response = 'no response';
      await until(
        async () => {
          if (process.result() !== undefined)
            throw new Error(`${name} exited with ${JSON.stringify(process.result())}:\n${process.output().slice(-4_000)}`);
          response = await fetchHealth(metrics);
          return /"health":\s*"true"/.test(response);
        },
        () => `${name} is not healthy (${response}):\n${process.output().slice(-4_000)}`,
        { timeoutMs },
      );
      await rpc?.rpc.ready(30_000);
    },
  };
}

function readStatus(reply: Message): Status {
  const header = messages(reply, 1)[0]!;
  return {
    clusterId: integer(header, 1),
    memberId: integer(header, 2),
    revision: integer(header, 3),
    version: text(reply, 2),
    dbSize: Number(integer(reply, 3)),
    leader: integer(reply, 4),
    raftTerm: integer(reply, 6),
    dbSizeInUse: Number(integer(reply, 9)),
    isLearner: integer(reply, 10) !== 0n,
  };
}

export interface AlarmRecord {
  readonly memberId: bigint;
  readonly type: 'NOSPACE' | 'CORRUPT';
}

export function readAlarms(reply: Message): AlarmRecord[] {
  return messages(reply, 2).map((alarm) => ({ memberId: integer(alarm, 1), type: integer(alarm, 2) === 2n ? 'CORRUPT' : 'NOSPACE' }));
}

function fetchHealth(metrics: string): Promise<string> {
  return new Promise((resolve) => {
    const request = get(`${metrics}/health?exclude=NOSPACE&exclude=CORRUPT`, { agent: false, timeout: 5_000 }, (response) => {
      let body = '';
      response.setEncoding('utf8').on('data', (chunk: string) => (body += chunk));
      response.on('end', () => resolve(body));
      response.on('error', (error) => resolve(error.message));
    });
    request.on('timeout', () => request.destroy(new Error('no response within 5 s')));
    request.on('error', (error) => resolve(error.message));
  });
}
