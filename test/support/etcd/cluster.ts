import { join } from 'node:path';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { retryDuringElections, readsOnly } from './election-retry.ts';
import { startGrpcProxy, type GrpcProxy } from '../network/grpc-proxy.ts';
import { fill, startWriter, type Filled, type FillOptions, type Writer } from './load.ts';
import { NO_RECONFIG_CHECK, readAlarms, startMember, type AlarmRecord, type Member, type MemberSettings } from './member.ts';
import { peerNetwork } from '../network/peer-network.ts';
import { freePorts } from '../network/ports.ts';
import { run, until } from '../processes.ts';
import { authenticate, connect, type Rpc, type TlsFiles, type TokenSource } from './rpc.ts';
import { removeDirectory, temporaryDirectory } from '../watchdog.ts';
import { encode, integer, type Message, messages } from './protobuf.ts';

export interface ClusterTls extends TlsFiles {
  /** The certificate that the members present. The files in TlsFiles belong to the client. */
  readonly serverCertFile: string;
  readonly serverKeyFile: string;
  /** Members reject clients without a certificate. */
  readonly clientCertRequired?: boolean;
}

export interface ClusterOptions {
  readonly minor: EtcdMinor;
  /** Overrides the binaries of that minor version, because the demo uses whichever etcd is installed. */
  readonly programs?: { readonly etcd: string; readonly etcdctl: string };
  readonly members?: 1 | 3 | 5;
  /** Overrides the default names m1, m2, ... */
  readonly names?: readonly string[];
  /** Additional etcd flags for every member. */
  readonly flags?: readonly string[];
  readonly quotaBackendBytes?: number;
  readonly tls?: ClusterTls;
  /** Enables authentication with user root and password root. */
  readonly auth?: boolean;
  /** Adds one learner. */
  readonly learner?: boolean;
  /** The test changes the membership, but does not test how etcd guards such changes. Implied by `learner`. */
  readonly changing?: boolean;
  /** More voters will join a member that starts alone. */
  readonly growing?: boolean;
  /** Where the data directories are created; in memory by default. */
  readonly dataRoot?: string;
  /** An existing data directory of a single-member cluster whose member is m1. It is used in place and never removed. */
  readonly dataDir?: string;
  /** The startup timeout. The default of 60 s is too short for large databases. */
  readonly startTimeoutMs?: number;
  /** Keeps fsync enabled even though the data directory is discarded. */
  readonly fsync?: boolean;
  /**
   * Clients reach each member through a proxy (`proxyOf`), whose address is in the member list. The tests' own calls
   * bypass it. Not supported with TLS.
   */
  readonly proxies?: boolean;
  /** Members reach each other over proxied links that `isolate` can cut. */
  readonly wires?: boolean;
}

export interface EtcdctlOptions {
  readonly endpoints?: readonly string[];
  readonly timeoutMs?: number;
  readonly input?: string | Buffer;
}

export interface Cluster extends AsyncDisposable {
  readonly minor: EtcdMinor;
  /** m1, m2, ... in start order, with learners last. */
  readonly members: readonly Member[];
  readonly endpoints: readonly string[];
  /** Returns the settings that the product uses to reach the cluster. */
  access(changes?: Partial<ClusterAccess>): ClusterAccess;
  /**
   * Runs this minor version's etcdctl against all running voters or the given endpoints, and authenticates if needed.
   * Retries during an election, as long as nothing can be applied twice. Returns the standard output.
   */
  etcdctl(args: readonly string[], options?: EtcdctlOptions): Promise<string>;
  /** Returns the current leader, after waiting for any election in progress. */
  leader(): Promise<Member>;
  followers(): Promise<Member[]>;
  fill(options: FillOptions): Promise<Filled>;
  writer(options?: Parameters<typeof startWriter>[1]): Writer;
  /**
   * Returns the revision of a linearizable read on the first member, so it includes every acknowledged write. A
   * member's status reports only what that member has applied, which may be less.
   */
  revision(): Promise<bigint>;
  alarms(): Promise<AlarmRecord[]>;
  /** Raises an alarm without causing its condition. */
  raiseAlarm(type: AlarmRecord['type'], member: Member): Promise<void>;
  disarmAlarms(): Promise<void>;
  /** Disarms one alarm of one member. */
  disarmAlarm(type: AlarmRecord['type'], memberId: bigint): Promise<void>;
  /**
   * Writes until etcd itself raises NOSPACE. Requires a small quotaBackendBytes.
   * @param by whether to write new keys, or new values for the same keys
   */
  exhaustQuota(by?: 'keys' | 'history'): Promise<void>;
  addLearner(): Promise<Member>;
  /** Returns the proxy through which clients reach the member. Requires `proxies`. */
  proxyOf(member: Member): GrpcProxy;
  /** Partitions the member from its peers until `healNetwork`; clients still reach it. Requires `wires`. */
  isolate(member: Member): Promise<void>;
  /** Delays all traffic between the member and its peers; `Infinity` holds it until `healNetwork`. Requires `wires`. */
  delayPeers(member: Member, ms: number): Promise<void>;
  /** Slows the transfer of raft snapshots until `healNetwork`. Requires `wires`. */
  slowRaftSnapshots(): void;
  healNetwork(): void;
  /** Promotes a learner to a voter. */
  promote(learner: Member): Promise<void>;
  stop(): Promise<void>;
}

/** Flags for tests in which the leader must change only on request. A busy host can delay heartbeats by a second. */
export const STABLE_LEADER: readonly string[] = ['--election-timeout=5000'];
/** Saves half a second per start. Shorter heartbeats would keep an idle member busy. */
const QUICK_ELECTION: readonly string[] = ['--heartbeat-interval=50', '--election-timeout=250'];
const ROOT = { user: 'root', password: 'root' };
/** Simple tokens expire after five minutes. */
const TOKEN_AGE_MS = 60_000;
/** The enums NONE, NOSPACE, CORRUPT and GET, ACTIVATE, DEACTIVATE are from rpc.proto. */
const ALARM_TYPES = { NOSPACE: 1, CORRUPT: 2 } as const;
const ACTIVATE = 1;
const DEACTIVATE = 2;

/**
 * Starts a real etcd cluster on loopback and resolves when it is healthy. The cluster and its data are removed on
 * `stop` or when the test process exits.
 */
export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  try {
    return await start(options);
  } catch (error) {
    // The first attempt may have modified the existing data.
    if (options.dataDir !== undefined) throw error;
    // Another process took a port, or etcd considers a peer unreachable (rafthttp marks it inactive after a request
    // that failed late, and nothing resets that while both streams stay open). Only new ports and connections help. The
    // retry is logged to explain slow tests.
    process.stderr.write(`retrying the cluster start: ${String(error)}\n`);
    return start(options).catch((retryError: unknown) => {
      throw new AggregateError(
        [error, retryError],
        `a cluster did not start: ${String(error)}\nThe retry failed too: ${String(retryError)}`,
        {
          cause: error,
        },
      );
    });
  }
}

async function start(options: ClusterOptions): Promise<Cluster> {
  const { minor, tls } = options;
  const etcd = options.programs?.etcd ?? program('etcd', minor);
  const directory = temporaryDirectory('cluster', options.dataRoot);
  const scheme = tls === undefined ? 'http' : 'https';
  const members: Member[] = [];
  const learners = new Set<Member>();
  const proxies = new Map<string, GrpcProxy>();
  const network = options.wires === true ? peerNetwork() : undefined;
  let token: TokenSource | undefined;

  async function addresses(name: string): Promise<Pick<MemberSettings, 'name' | 'endpoint' | 'listen' | 'peer' | 'metrics' | 'dataDir'>> {
    const [client, peer, metrics] = (await freePorts(3)) as [number, number, number];
    const listen = { client: `${scheme}://127.0.0.1:${client}`, peer: `http://127.0.0.1:${peer}` };
    if (options.proxies === true) proxies.set(name, await startGrpcProxy(listen.client));
    return {
      name,
      listen,
      endpoint: proxies.get(name)?.endpoint ?? listen.client,
      peer: network === undefined ? listen.peer : await network.wire(name, listen.peer),
      metrics: `http://127.0.0.1:${metrics}`,
      dataDir: options.dataDir ?? join(directory, name),
    };
  }

  function launch(where: Awaited<ReturnType<typeof addresses>>, initialCluster: string, state: 'new' | 'existing'): Member {
    const flags = [
      `--initial-cluster=${initialCluster}`,
      `--initial-cluster-state=${state}`,
      '--initial-cluster-token=etcd-warden-test',
      ...commonFlags(options),
    ];
    return startMember({ program: etcd, ...where, flags, tls, token: () => token });
  }

  async function stop(): Promise<void> {
    await Promise.all(members.map((member) => (options.dataDir === undefined ? member.kill('SIGKILL') : member.stop())));
    for (const member of members) member.rpc.close();
    await Promise.all([network?.close(), ...[...proxies.values()].map((proxy) => proxy.close())]);
    removeDirectory(directory);
  }

  function etcdctl(args: readonly string[], given: EtcdctlOptions = {}): Promise<string> {
    const reads = readsOnly(args);
    if (args[0] === 'member' && !reads && given.endpoints === undefined) return changeMembers(args, given);
    return retryDuringElections(() => etcdctlOnce(args, given), { reads });
  }

  /**
   * etcd rejects membership changes until the receiving member has been connected to enough peers for five seconds (for
   * an add on 3.5.30+, all three of three). Each member knows only its own connections, so the members are tried in
   * turn.
   */
  async function changeMembers(args: readonly string[], given: EtcdctlOptions = {}): Promise<string> {
    let turn = 0;
    return retryDuringElections(
      () => {
        const voters = voting();
        return etcdctlOnce(args, { ...given, endpoints: [voters[turn++ % voters.length]!.direct] });
      },
      { reads: false, everyMs: 250 },
    ).catch((error: unknown) => {
      throw new Error(`${args.slice(0, 2).join(' ')} was rejected: ${(error as Error).message}\n${logs()}`, { cause: error });
    });
  }

  function etcdctlOnce(
    args: readonly string[],
    { endpoints = voting().map((member) => member.direct), timeoutMs, input }: EtcdctlOptions,
  ): Promise<string> {
    // The default of five seconds is too short for a host that occasionally stalls.
    const flags = [`--endpoints=${endpoints.join(',')}`, '--command-timeout=60s'];
    if (tls !== undefined) flags.push(`--cacert=${tls.caFile}`);
    if (tls?.certFile !== undefined) flags.push(`--cert=${tls.certFile}`, `--key=${tls.keyFile}`);
    if (token !== undefined) flags.push(`--user=${ROOT.user}:${ROOT.password}`);
    return run(options.programs?.etcdctl ?? program('etcdctl', minor), [...flags, ...args], {
      env: { PATH: process.env['PATH'], HOME: directory },
      ...(timeoutMs === undefined ? {} : { timeoutMs }),
      ...(input === undefined ? {} : { input }),
    });
  }

  /** Returns the end of each member's log, for diagnosing failures. */
  function logs(): string {
    return members
      .map((member) => `-- ${member.name} ${member.running() ? 'is running' : 'HAS EXITED'}:\n${member.output().slice(-4_000)}`)
      .join('\n');
  }

  function running(): Member[] {
    return members.filter((member) => member.running());
  }

  /** Returns the running members that accept writes and authentication requests. */
  function voting(): Member[] {
    return running().filter((member) => !learners.has(member));
  }

  function connections(): Rpc[] {
    return voting().map((member) => member.rpc);
  }

  async function leader(): Promise<Member> {
    let found: { member: Member; term: bigint } | undefined;
    await until(
      async () => {
        // A learner may have been promoted in the meantime.
        const probes = running().map(async (member) => {
          // A paused member does not respond, and a member that just lost its leader reports none.
          const status = await member.status(2_000).catch(() => undefined);
          return status !== undefined && status.leader === status.memberId ? [{ member, term: status.raftTerm }] : [];
        });
        // A partitioned leader still considers itself the leader, but in an older term.
        for (const one of (await Promise.all(probes)).flat()) if (found === undefined || one.term > found.term) found = one;
        return found !== undefined;
      },
      () => `no member is the leader:\n${logs()}`,
    );
    return found!.member;
  }

  async function addLearner(): Promise<Member> {
    const where = await addresses(`m${members.length + 1}`);
    await changeMembers(['member', 'add', where.name, '--learner', `--peer-urls=${where.peer}`]);
    const initialCluster = [...members, where].map((member) => `${member.name}=${member.peer}`).join(',');
    const learner = launch(where, initialCluster, 'existing');
    members.push(learner);
    learners.add(learner);
    // A learner rejects the linearizable read behind /health, but responds to Status as soon as it runs.
    await until(
      async () => {
        const status = await learner.status().catch(() => undefined);
        return status?.isLearner === true && status.leader !== 0n && status.dbSize > 0;
      },
      () => `the learner did not join:\n${logs()}`,
    );
    return learner;
  }

  async function promote(learner: Member): Promise<void> {
    const memberId = (await learner.status()).memberId.toString(16);
    let rejection = '';
    await until(
      () =>
        etcdctl(['member', 'promote', memberId]).then(
          () => true,
          (error: Error) => {
            rejection = error.message;
            // The learner lags briefly after it is added.
            if (!rejection.includes('in sync with leader')) throw error;
            return false;
          },
        ),
      () => `${rejection}\n${logs()}`,
      { everyMs: 100 },
    );
    // The leader responds before the new voter has applied the change.
    await until(
      async () => !(await learner.status()).isLearner,
      () => `the learner did not become a voter:\n${logs()}`,
      { everyMs: 50 },
    );
    learners.delete(learner);
  }

  /** Even a read-only Alarm call goes through raft, so any election affects it. Raising and disarming alarms is idempotent. */
  function alarm(request: Buffer, through?: Member): Promise<Message> {
    return retryDuringElections(async () => (through ?? (await leader())).rpc.call('etcdserverpb.Maintenance/Alarm', request));
  }

  async function enableAuth(): Promise<void> {
    await etcdctl(['user', 'add', `${ROOT.user}:${ROOT.password}`]);
    // 3.4 has no root role until it is added. 3.5+ also grants it automatically and reports that.
    await etcdctl(['role', 'add', 'root']).catch(() => undefined);
    await etcdctl(['user', 'grant-role', 'root', 'root']);
    await etcdctl(['auth', 'enable']);
    token = tokens();
  }

  function tokens(): TokenSource {
    let last: { token: string; since: number } | undefined;
    return async (fresh) => {
      if (fresh || last === undefined || performance.now() - last.since > TOKEN_AGE_MS)
        last = { token: await newToken(), since: performance.now() };
      return last.token;
    };
  }

  async function newToken(): Promise<string> {
    let failure = new Error('no member is running');
    for (const member of voting()) {
      const rpc = connect(member.direct, { tls });
      try {
        return await retryDuringElections(() => authenticate(rpc, ROOT.user, ROOT.password), { reads: false, timeoutMs: 5_000 });
      } catch (error) {
        failure = error as Error;
      } finally {
        rpc.close();
      }
    }
    throw failure;
  }

  const voters = await Promise.all(
    Array.from({ length: options.members ?? 1 }, (_, index) => addresses(options.names?.[index] ?? `m${index + 1}`)),
  );
  const initialCluster = voters.map((voter) => `${voter.name}=${voter.peer}`).join(',');
  members.push(...voters.map((voter) => launch(voter, initialCluster, 'new')));
  const cluster: Cluster = {
    minor,
    members,
    get endpoints() {
      return members.map((member) => member.endpoint);
    },
    access: (changes = {}) => ({
      name: 'test',
      endpoints: members.map((member) => member.endpoint),
      ...(tls === undefined ? {} : { tls: { caFile: tls.caFile, certFile: tls.certFile, keyFile: tls.keyFile } }),
      ...(token === undefined ? {} : { user: ROOT.user, password: () => ROOT.password }),
      requestTimeoutMs: 5_000,
      dialTimeoutMs: 2_000,
      streamIdleTimeoutMs: 10_000,
      discover: true,
      ...changes,
    }),
    etcdctl,
    leader,
    async followers() {
      const leading = await leader();
      return voting().filter((member) => member !== leading);
    },
    fill: (fillOptions) => fill(connections(), fillOptions),
    writer: (writerOptions) => startWriter(connections(), writerOptions),
    async revision() {
      const reply = await retryDuringElections(() => members[0]!.rpc.call('etcdserverpb.KV/Range', encode([1, '/revision'], [9, 1])));
      return integer(messages(reply, 1)[0]!, 3);
    },
    alarms: async () => readAlarms(await alarm(Buffer.alloc(0))),
    async raiseAlarm(type, member) {
      const { memberId } = await member.status();
      await alarm(encode([1, ACTIVATE], [2, memberId], [3, ALARM_TYPES[type]]), member);
    },
    async disarmAlarm(type, memberId) {
      await alarm(encode([1, DEACTIVATE], [2, memberId], [3, ALARM_TYPES[type]]));
    },
    async disarmAlarms() {
      await etcdctl(['alarm', 'disarm']);
    },
    async exhaustQuota(by = 'keys') {
      // Keep batches small enough not to be rejected as a whole, so that the database ends up near its quota.
      for (let round = 0; ; round++) {
        const refused = await fill(connections(), {
          keys: 100,
          valueBytes: 10_000,
          seed: round,
          prefix: by === 'keys' ? `/quota/${round}/` : '/quota/',
          compressible: false,
        }).then(
          () => undefined,
          (error: Error) => error,
        );
        if (refused?.message.includes('database space exceeded') === true) break;
        if (refused !== undefined) throw refused;
      }
      await until(async () => (await this.alarms()).length > 0, 'NOSPACE was not raised');
    },
    addLearner,
    proxyOf(member) {
      const proxy = proxies.get(member.name);
      if (proxy === undefined) throw new Error(`${member.name} has no proxy`);
      return proxy;
    },
    async isolate(member) {
      if (network === undefined) throw new Error('isolate needs a cluster with the wires option');
      network.isolate(member.name, (await member.status()).memberId);
    },
    async delayPeers(member, ms) {
      if (network === undefined) throw new Error('delayPeers needs a cluster with the wires option');
      network.delay(member.name, (await member.status()).memberId, ms);
    },
    slowRaftSnapshots: () => network?.slowSnapshots(),
    healNetwork: () => network?.heal(),
    promote,
    stop,
    [Symbol.asyncDispose]: stop,
  };

  try {
    await Promise.all(members.map((member) => member.waitHealthy(options.startTimeoutMs))).catch((error: unknown) => {
      throw new Error(`${(error as Error).message}\n${logs()}`, { cause: error });
    });
    if (options.auth === true) await enableAuth();
    if (options.learner === true) await addLearner();
  } catch (error) {
    await stop();
    throw error;
  }
  return cluster;
}

function commonFlags({
  minor,
  members = 1,
  tls,
  quotaBackendBytes,
  fsync = false,
  auth = false,
  learner = false,
  changing = learner,
  growing = false,
  flags = [],
}: ClusterOptions): string[] {
  // A single member elects itself as soon as its timeout expires, and cannot lose a vote on a busy host.
  const common = changing ? [NO_RECONFIG_CHECK] : members === 1 && !growing ? [...QUICK_ELECTION] : [];
  if (quotaBackendBytes !== undefined) common.push(`--quota-backend-bytes=${quotaBackendBytes}`);
  // Use the lowest cost: the default takes 64 times as much work per authentication.
  if (auth) common.push('--bcrypt-cost=4');
  // 3.4 does not have the flag.
  if (!fsync && minor !== '3.4') common.push('--unsafe-no-fsync');
  if (tls !== undefined) {
    common.push(`--cert-file=${tls.serverCertFile}`, `--key-file=${tls.serverKeyFile}`);
    // Setting the CA alone would make etcd require client certificates.
    if (tls.clientCertRequired === true) common.push(`--trusted-ca-file=${tls.caFile}`, '--client-cert-auth');
  }
  return [...common, ...flags];
}
