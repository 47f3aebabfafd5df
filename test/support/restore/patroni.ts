/** Runs real Patroni and PostgreSQL from a Debian root file system, in user namespaces, so that it needs no privileges. */
import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { startTcpProxy, type TcpProxy } from '../network/tcp-proxy.ts';
import { freePorts, run, type Running, startProcess, until } from '../processes.ts';

/** PostgreSQL refuses to run as root. All its processes end with the PID namespace. */
const ENTER = `root=$1; shift
mount --rbind /dev "$root/dev" && mount -t tmpfs none "$root/dev/shm" && mount -t proc none "$root/proc" &&
exec unshare --user --map-user=65534 --map-group=65534 --root="$root" \
  env -i HOME=/tmp LC_ALL=C.UTF-8 PGCONNECT_TIMEOUT=10 sh -c 'PATH=$(echo /usr/lib/postgresql/*/bin):/usr/bin exec "$@"' sh "$@"`;

function inRoot(root: string, ...command: string[]): string[] {
  return ['--map-root-user', '--mount', '--pid', '--kill-child', 'sh', '-c', ENTER, 'sh', root, ...command];
}

/** @param archive the command that prints the root file system */
export async function unpackPatroni(archive: string, root: string): Promise<void> {
  await run('bash', ['-o', 'pipefail', '-c', '"$0" | tar -xp --no-same-owner -C "$1"', archive, root]);
  writeFileSync(join(root, 'etc/hosts'), '127.0.0.1 localhost\n');
}

export interface PatroniNode extends AsyncDisposable {
  readonly name: string;
  /** The node reaches etcd only through this proxy. */
  readonly link: TcpProxy;
  /** Starts Patroni, unless it runs. It exits if it cannot reach etcd at its start. */
  start(): void;
  /** Ends Patroni and PostgreSQL at once, as a power cut does. */
  kill(): Promise<void>;
  /** The log since the last start. */
  log(): string;
  sql(query: string): Promise<string>;
  patronictl(...args: string[]): Promise<string>;
  isWritable(): Promise<boolean>;
  /** Waits for a condition, which may throw meanwhile. A failure shows the log. */
  until(what: string, condition: () => Promise<boolean> | boolean): Promise<void>;
}

/** @param settings the dynamic configuration, which the first node writes to etcd */
export async function createPatroniNode(
  root: string,
  name: string,
  etcd: string,
  settings: object,
  credentials: object,
): Promise<PatroniNode> {
  const home = `/tmp/${basename(mkdtempSync(join(root, 'tmp', name)))}`;
  const [apiPort, port] = await freePorts(2);
  const link = await startTcpProxy(etcd);
  const addressOf = (each: number | undefined) => ({ listen: `127.0.0.1:${each}`, connect_address: `127.0.0.1:${each}` });
  const config = {
    scope: 'demo',
    name,
    watchdog: { mode: 'off' },
    restapi: addressOf(apiPort),
    etcd3: { hosts: `127.0.0.1:${link.port}`, use_proxies: true, ...credentials },
    bootstrap: {
      // No test waits for a lease to expire, and a busy host must not let one expire.
      dcs: { ttl: 120, loop_wait: 2, retry_timeout: 8, maximum_lag_on_failover: 2 ** 20, ...settings },
      initdb: ['data-checksums', 'no-sync', { locale: 'C' }],
    },
    postgresql: {
      ...addressOf(port),
      data_dir: `${home}/data`,
      pgpass: `${home}/pgpass`,
      basebackup: { checkpoint: 'fast' },
      authentication: { superuser: { username: 'postgres', password: 'p' }, replication: { username: 'replicator', password: 'r' } },
      parameters: { unix_socket_directories: home, shared_buffers: '16MB', fsync: 'off' },
      pg_hba: ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host replication all 127.0.0.1/32 trust'],
    },
  };
  const file = `${home}/patroni.yml`;
  mkdirSync(join(root, home, 'data'), { mode: 0o700 });
  writeFileSync(join(root, file), JSON.stringify(config));

  let running: Running | undefined;
  const node: PatroniNode = {
    name,
    link,
    start: () => void (running ??= startProcess('unshare', inRoot(root, 'patroni', file))),
    async kill() {
      running?.kill('SIGKILL');
      await running?.exited;
      running = undefined;
    },
    log: () => running?.output() ?? '',
    sql: async (query) =>
      (await run('unshare', inRoot(root, 'psql', '-h', '127.0.0.1', '-p', String(port), '-U', 'postgres', '-Atqc', query))).trim(),
    patronictl: (...args) => run('unshare', inRoot(root, 'patronictl', '-c', file, ...args)),
    isWritable: async () => (await node.sql('select pg_is_in_recovery()').catch(() => '')) === 'f',
    until: (what, condition) =>
      until(
        () => Promise.resolve(condition()).catch(() => false),
        () => `${name} was not ${what}:\n${node.log().slice(-4000)}`,
        { timeoutMs: 100_000, everyMs: 500 },
      ),
    async [Symbol.asyncDispose]() {
      await node.kill();
      await link.close();
    },
  };
  return node;
}
