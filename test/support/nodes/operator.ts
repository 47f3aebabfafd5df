/** Plays the operator of a `recover` that waits for one, and runs etcd as a bare process. */
import { appendFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { command } from '../../../src/util/quote.ts';
import { createCa } from '../network/certificates.ts';
import { until } from '../processes.ts';
import type { Host } from './host.ts';
import { ETCD_PKI } from './systemd/etcd.ts';

export interface Hands {
  stop(request: string): Promise<unknown>;
  /** @param settings the lines that `recover` has printed */
  start(settings: readonly string[]): Promise<unknown>;
}

export interface OperateOptions {
  readonly code?: number;
  /** Kills the command at this crash point. */
  readonly crashAt?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** With `ETCD_WARDEN_TRANSCRIPTS=DIRECTORY`, the output is appended to this file there, for the docs. */
  readonly transcript?: string;
}

/**
 * Runs `recover --yes --timeout`, and does what it asks for.
 * @returns its output, on one line
 * @throws Error with the output if the exit code is another
 */
export async function operate(host: Host, args: readonly string[], hands: Hands, options: OperateOptions = {}): Promise<string> {
  const { crashAt, code = crashAt === undefined ? 0 : 137 } = options;
  const log = (await host.sh('mktemp -p /var/tmp')).trim();
  const line = command('etcd-warden', 'recover', ...args, '--yes', '--timeout', '3m', ...(args.includes('--undo') ? ['--no-bump'] : []));
  const env = { ...options.env, ...(crashAt !== undefined && { ETCD_WARDEN_TEST: '1', ETCD_WARDEN_CRASH_AT: crashAt }) };
  await host.start(['bash', '-c', `${line}; echo "[exit code $?]"`], log, env);
  let [output, handled] = ['', 0];
  const hasExited = async (): Promise<boolean> => {
    output = await host.read(log);
    for (const request of output.split('YOUR TURN: ').slice(1 + handled)) {
      handled++;
      if (request.startsWith('start')) await hands.start(request.match(/(?<=^ {4})(?:--|ETCD_)\S+/gm) ?? []);
      else await hands.stop(request);
    }
    return output.includes('[exit code ');
  };
  await until(hasExited, `${line} did not exit on ${host.name}`, { timeoutMs: 480_000, everyMs: 500 });
  saveTranscript(options.transcript, `root@${host.name}# ${line}\n${output}\n`);
  if (!output.includes(`[exit code ${code}]`)) throw new Error(`${line} on ${host.name} did not exit with ${code}:\n${output}`);
  return output.replaceAll(/\s+/g, ' ');
}

function saveTranscript(name: string | undefined, text: string): void {
  const directory = process.env['ETCD_WARDEN_TRANSCRIPTS'];
  if (directory === undefined) return;
  mkdirSync(directory, { recursive: true });
  appendFileSync(join(directory, `${name ?? 'operator'}.txt`), text);
}

export const CLIENT_TLS = ['--cacert', `${ETCD_PKI}/ca.crt`, '--cert', `${ETCD_PKI}/member.crt`, '--key', `${ETCD_PKI}/member.key`];
/** It is in the environment of each etcd. */
export const SECRET = 'correct-horse-battery';

/** Gives each host a certificate. @returns the flags of each member, apart from its directories */
export async function prepareTlsMembers(hosts: readonly Host[], owner: string): Promise<(host: Host, listenAt?: string) => string[]> {
  const ca = createCa();
  for (const host of hosts) {
    const { certificate, key } = ca.issue({ commonName: host.name, names: [host.address, '127.0.0.1'] });
    await host.write(`${ETCD_PKI}/ca.crt`, ca.certificate);
    await host.write(`${ETCD_PKI}/member.key`, key, '600');
    await host.write(`${ETCD_PKI}/member.crt`, certificate);
    await host.sh(`chown -R ${owner} ${ETCD_PKI}`);
  }
  const files = { 'trusted-ca-file': 'ca.crt', 'cert-file': 'member.crt', 'key-file': 'member.key' };
  const security = [...Object.entries(files).map(([flag, name]) => `${flag}=${ETCD_PKI}/${name}`), 'client-cert-auth'];
  return ({ name, address }, listenAt = address) => [
    `--name=${name}`,
    `--listen-client-urls=https://${listenAt}:2379`,
    `--advertise-client-urls=https://${address}:2379`,
    `--listen-peer-urls=https://${listenAt}:2380`,
    `--initial-advertise-peer-urls=https://${address}:2380`,
    `--initial-cluster=${hosts.map((each) => `${each.name}=https://${each.address}:2380`).join()}`,
    ...security.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]),
  ];
}

export const BARE_DATA_DIR = '/var/lib/etcd/data';
const PID_FILE = '/run/etcd.pid';

/** One member of a cluster with TLS, which a script starts as the user `etcd`. */
export class BareEtcd implements Hands {
  readonly host: Host;
  readonly #flags: readonly string[];

  constructor(host: Host, flags: readonly string[]) {
    this.host = host;
    this.#flags = flags;
  }

  /** Of a repeated flag, etcd takes the last. */
  commandWith(settings: readonly string[] = []): string {
    const etcd = command('etcd', `--data-dir=${BARE_DATA_DIR}`, ...this.#flags, ...settings);
    return `echo $$ >${PID_FILE}; ETCD_ROOT_PASSWORD=${SECRET} exec setpriv --reuid=etcd --regid=etcd --clear-groups ${etcd}`;
  }

  start(settings: readonly string[] = []): Promise<void> {
    return this.host.start(['sh', '-c', this.commandWith(settings)], '/var/log/etcd.log');
  }

  /** A member that was removed exits by itself. */
  async stop(): Promise<void> {
    await this.host.sh(`pid=$(cat ${PID_FILE}); kill -9 $pid || true; while [ -e /proc/$pid ]; do sleep 0.1; done`);
  }

  async etcdctl(...args: readonly string[]): Promise<string> {
    return (await this.host.sh(['etcdctl', `--endpoints=https://${this.host.address}:2379`, ...CLIENT_TLS, ...args])).trim();
  }

  /** Waits for a quorum. */
  async read(key: string): Promise<string> {
    let value: string | undefined;
    const hasValue = async (): Promise<boolean> =>
      (value = await this.etcdctl('get', '--print-value-only', key).catch(() => undefined)) !== undefined;
    await until(hasValue, `etcd does not serve on ${this.host.name}`, { timeoutMs: 120_000 });
    return value!;
  }

  async listVoters(): Promise<string[]> {
    return Array.from((await this.etcdctl('member', 'list')).matchAll(/started, (\S+),.*false$/gm), ([, name]) => name!).toSorted();
  }
}

/** Removes Debian's unit, and starts its etcd on each host. Returns when the cluster has a quorum. */
export async function startBareCluster(hosts: readonly Host[], more: readonly string[] = []): Promise<BareEtcd[]> {
  const flagsOf = await prepareTlsMembers(hosts, 'etcd:');
  const members = hosts.map((host) => new BareEtcd(host, [...flagsOf(host), ...more]));
  for (const member of members) {
    await member.host.sh('rm -f /lib/systemd/system/etcd.service /etc/init.d/etcd /etc/default/etcd; systemctl daemon-reload');
    await member.start();
  }
  await members[0]!.read('key');
  return members;
}
