/** Starts members on restored data directories, on the same ports as often as needed. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { program, type EtcdMinor } from '../../../tools/programs.ts';
import type { ClusterAccess } from '../../../src/etcd/types.ts';
import { retryDuringElections, readsOnly } from '../etcd/election-retry.ts';
import { NO_RECONFIG_CHECK, startMember, type Member } from '../etcd/member.ts';
import { freePorts } from '../network/ports.ts';
import { run, until } from '../processes.ts';

/** A member's addresses and data directory. They are chosen before the restore, because the peer URLs determine the member ID. */
export interface Site {
  readonly name: string;
  readonly client: string;
  readonly peer: string;
  readonly metrics: string;
  readonly dataDir: string;
}

export async function newSites(count: number, directory: string): Promise<Site[]> {
  mkdirSync(directory, { recursive: true });
  const ports = await freePorts(3 * count);
  return Array.from({ length: count }, (_, index): Site => {
    const [client, peer, metrics] = ports.slice(3 * index, 3 * index + 3).map((port) => `http://127.0.0.1:${port}`) as [
      string,
      string,
      string,
    ];
    return { name: `m${index + 1}`, client, peer, metrics, dataDir: join(directory, `m${index + 1}`) };
  });
}

/** Formats the sites for `--initial-cluster`. */
export function initialClusterOf(sites: readonly Site[]): string {
  return sites.map(({ name, peer }) => `${name}=${peer}`).join(',');
}

export interface RestoredCluster extends AsyncDisposable {
  readonly minor: EtcdMinor;
  readonly members: readonly Member[];
  access(changes?: Partial<ClusterAccess>): ClusterAccess;
  etcdctl(args: readonly string[], options?: { readonly endpoints?: readonly string[] }): Promise<string>;
  /** Adds a voter with an empty data directory. */
  grow(site: Site): Promise<Member>;
  /** Performs a rolling restart with the etcd of that minor version, of all members or of the first `count`. */
  upgrade(minor: EtcdMinor, count?: number): Promise<void>;
  stop(): Promise<void>;
}

export interface RestoredOptions {
  readonly minor: EtcdMinor;
  /** The path of an etcd binary to use instead of the default for that minor version. */
  readonly program?: string;
  readonly sites: readonly Site[];
  readonly token: string;
  /** The root credentials, if the backup had authentication enabled. */
  readonly auth?: { readonly user: string; readonly password: string };
  readonly flags?: readonly string[];
  /** Set to false to skip waiting for a linearizable read through each member. */
  readonly wait?: boolean;
  /** All members of the cluster, if this call starts only some of them. */
  readonly joining?: readonly Site[];
}

/** Starts the members as an operator would after a restore, and waits until they serve clients. */
export async function startRestored(options: RestoredOptions): Promise<RestoredCluster> {
  const { minor, sites, auth } = options;
  const common = [...(minor === '3.4' ? [] : ['--unsafe-no-fsync']), NO_RECONFIG_CHECK, ...(options.flags ?? [])];
  let running: EtcdMinor = minor;
  const launch = (site: Site, initialCluster: string, state: 'new' | 'existing', etcd: EtcdMinor = running): Member =>
    startMember({
      program: options.program ?? program('etcd', etcd),
      name: site.name,
      endpoint: site.client,
      peer: site.peer,
      listen: { client: site.client, peer: site.peer },
      metrics: site.metrics,
      dataDir: site.dataDir,
      flags: [
        `--initial-cluster=${initialCluster}`,
        `--initial-cluster-state=${state}`,
        `--initial-cluster-token=${options.token}`,
        ...common,
      ],
      token: () => undefined,
    });
  const members = sites.map((site) => launch(site, initialClusterOf(options.joining ?? sites), 'new'));

  async function stop(): Promise<void> {
    await Promise.all(members.map((member) => member.kill('SIGKILL')));
    for (const member of members) member.rpc.close();
  }

  async function etcdctl(
    args: readonly string[],
    {
      endpoints = members.filter((member) => member.running()).map((member) => member.direct),
    }: { readonly endpoints?: readonly string[] } = {},
  ): Promise<string> {
    const authFlags = auth === undefined ? [] : [`--user=${auth.user}:${auth.password}`];
    const flags = [`--endpoints=${endpoints.join(',')}`, '--command-timeout=60s', ...authFlags];
    return retryDuringElections(() => run(program('etcdctl', running), [...flags, ...args]), { reads: readsOnly(args) });
  }

  async function grow(site: Site): Promise<Member> {
    await etcdctl(['member', 'add', site.name, `--peer-urls=${site.peer}`]);
    const member = launch(site, `${members.map(({ name, peer }) => `${name}=${peer}`).join(',')},${site.name}=${site.peer}`, 'existing');
    members.push(member);
    await waitUntilServing(member);
    return member;
  }

  /** The metrics listener is up and healthy before the client listener is. */
  async function waitUntilServing(member: Member): Promise<void> {
    await member.waitHealthy();
    await until(
      () =>
        member.status().then(
          () => true,
          // With authentication enabled, a rejection also counts as a response.
          (error: Error) => !/UNAVAILABLE|DEADLINE_EXCEEDED/.test(error.message),
        ),
      () => `${member.name} is healthy but does not accept clients:\n${member.output().slice(-4_000)}`,
    );
  }

  async function upgrade(to: EtcdMinor, count = members.length): Promise<void> {
    for (const [index, member] of members.slice(0, count).entries()) {
      await member.stop();
      member.rpc.close();
      const site: Site = { name: member.name, client: member.direct, peer: member.peer, metrics: member.metrics, dataDir: member.dataDir };
      members[index] = launch(site, members.map(({ name, peer }) => `${name}=${peer}`).join(','), 'existing', to);
      await waitUntilServing(members[index]);
    }
    running = to;
  }

  try {
    if (options.wait !== false) await Promise.all(members.map((member) => waitUntilServing(member)));
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    get minor() {
      return running;
    },
    members,
    access: (changes = {}) => ({
      name: 'restored',
      endpoints: members.map((member) => member.endpoint),
      ...(auth === undefined ? {} : { user: auth.user, password: () => auth.password }),
      requestTimeoutMs: 5_000,
      dialTimeoutMs: 2_000,
      streamIdleTimeoutMs: 10_000,
      discover: true,
      ...changes,
    }),
    etcdctl,
    grow,
    upgrade,
    stop,
    [Symbol.asyncDispose]: stop,
  };
}
