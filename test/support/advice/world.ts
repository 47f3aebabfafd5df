/**
 * The environment of the advice driver: three etcd members, a backup directory and a configuration. To a shell, each
 * member appears to have its own host, where `systemctl` and `journalctl` act on that member.
 */
import { spawn } from 'node:child_process';
import { chmodSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { program } from '../../../tools/programs.ts';
import type { DeadHost } from '../etcd/dead-host.ts';
import { writeCertificates } from '../network/certificates.ts';
import { type Cluster, startCluster } from '../etcd/cluster.ts';
import { NO_RECONFIG_CHECK, type Member } from '../etcd/member.ts';
import { freePorts } from '../network/ports.ts';
import { fakeSystemd } from '../fake-systemd.ts';
import { putNeedle } from '../etcd/member-replacement.ts';
import { COMPILE_CACHE, startWarden, WARDEN } from '../run-warden.ts';
import { guardProcess, removeDirectory, temporaryDirectory } from '../watchdog.ts';
import { startClient, type WritingClient } from './client.ts';

/** Long enough for a backup, a defragmentation and a replacement on a busy host. */
const COMMAND_TIMEOUT_MS = 180_000;
const KEPT_KEYS = 200;
export const KEPT = '/kept/';

export interface ShellResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

interface Configured {
  readonly endpoints?: readonly string[];
  readonly restore?: { readonly platform: string; readonly dataDir?: string };
}

export interface World extends AsyncDisposable {
  readonly cluster: Cluster;
  readonly directory: string;
  readonly configFile: string;
  /** Members that a disaster has harmed. All others are healthy, so no advice may stop, replace or remove them. */
  readonly harmed: Set<Member>;
  /** Members whose host and disk are permanently lost. */
  readonly lost: Set<Member>;
  /** Members whose host drops all packets. */
  readonly poweredOff: Map<Member, DeadHost>;
  readonly client: WritingClient;
  /** Flags that every etcd runs with, in addition to the cluster flags. */
  readonly flags: string[];
  /** The number of acknowledged keys with the prefix {@link KEPT}. */
  readonly keptKeys: number;
  /** Rewrites the configuration. By default it lists all member endpoints and the systemd platform. */
  configure(changes: Configured): void;
  /** Replaces the etcd-warden client certificate. Requires `tls`. */
  certify(notAfter?: Date): void;
  /** Starts the daemon, which is stopped when the world is disposed. */
  startDaemon(): void;
  /**
   * @param member the member on whose host the command runs; undefined for a host without etcd
   * @param onOutput receives all output so far
   */
  shell(line: string, member?: Member, onOutput?: (text: string) => void): Promise<ShellResult>;
}

export async function createWorld({ tls = false, quotaMib = 24 } = {}): Promise<World> {
  await using stack = new AsyncDisposableStack();
  const directory = stack.adopt(temporaryDirectory('advice'), removeDirectory);
  const flags = [`--quota-backend-bytes=${quotaMib * 2 ** 20}`, NO_RECONFIG_CHECK];
  const certificates = tls ? writeCertificates(directory, { clientCertRequired: true }) : undefined;
  const settings = { minor: '3.6', members: 3, changing: true, quotaBackendBytes: quotaMib * 2 ** 20 } as const;
  const cluster = stack.use(await startCluster(certificates === undefined ? settings : { ...settings, tls: certificates.tls }));
  await cluster.fill({ keys: KEPT_KEYS, valueBytes: 1_000, prefix: KEPT });
  await putNeedle(cluster);
  // A host without etcd has no units either. Printed commands must never reach the real `systemctl`.
  const { bin: common } = stack.use(await fakeSystemd(directory));
  symlinkSync(program('etcdctl', '3.6'), join(common, 'etcdctl'));
  writeFileSync(join(common, 'etcd-warden'), `#!/bin/sh\nexec '${process.execPath}' '${WARDEN}' "$@"\n`);
  chmodSync(join(common, 'etcd-warden'), 0o755);
  const hosts = new Map<Member, string>();
  for (const member of cluster.members) {
    const systemd = stack.use(await fakeSystemd(join(directory, member.name)));
    systemd.unit(cluster, member, flags, 'etcd');
    hosts.set(member, systemd.bin);
  }
  function certify(notAfter?: Date): void {
    const { authority, write } = certificates!;
    write(
      'warden',
      authority.issue({
        commonName: 'root',
        ...(notAfter === undefined ? {} : { notAfter, notBefore: new Date(notAfter.getTime() - 86_400_000) }),
      }),
    );
  }
  if (tls) certify();
  const [port] = await freePorts(1);
  const configFile = join(directory, 'config.yaml');
  function configure({ endpoints = cluster.endpoints, restore = { platform: 'systemd' } }: Configured): void {
    const config = {
      stateDir: join(directory, 'state'),
      http: { listen: `127.0.0.1:${port}` },
      clusters: {
        shop: {
          endpoints,
          restore,
          backup: { schedule: '0 * * * *' },
          ...(certificates && {
            tls: { caFile: certificates.tls.caFile, certFile: join(directory, 'warden.crt'), keyFile: join(directory, 'warden.key') },
          }),
        },
      },
      stores: { disk: { type: 'local', path: join(directory, 'backups') } },
    };
    writeFileSync(configFile, JSON.stringify(config));
  }
  mkdirSync(join(directory, 'backups'));
  configure({});

  function shell(line: string, member?: Member, onOutput?: (text: string) => void): Promise<ShellResult> {
    const path = [hosts.get(member!) ?? [], common, process.env['PATH'] ?? ''].flat().join(':');
    const child = spawn('/bin/sh', ['-c', line], {
      cwd: directory,
      env: { PATH: path, HOME: directory, TZ: 'UTC', NODE_COMPILE_CACHE: COMPILE_CACHE },
      stdio: ['ignore', 'pipe', 'pipe'],
      // Use a separate process group, so that all commands of a pipeline can be killed together.
      detached: true,
    });
    guardProcess(child);
    const killTimer = setTimeout(() => process.kill(-child.pid!, 'SIGKILL'), COMMAND_TIMEOUT_MS);
    let [stdout, stderr] = ['', ''];
    const { promise, resolve, reject } = Promise.withResolvers<ShellResult>();
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text;
      onOutput?.(stdout + stderr);
    });
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      stderr += text;
      onOutput?.(stdout + stderr);
    });
    child.once('error', reject);
    child.once('close', (code) => {
      clearTimeout(killTimer);
      resolve({ code, stdout, stderr });
    });
    return promise;
  }

  const client = stack.use(await startClient(cluster));
  const poweredOff = new Map<Member, DeadHost>();
  stack.defer(async () => {
    for (const host of poweredOff.values()) await host.powerOn();
  });
  const all = stack.move();
  return {
    cluster,
    directory,
    configFile,
    harmed: new Set(),
    lost: new Set(),
    poweredOff,
    client,
    flags,
    keptKeys: KEPT_KEYS,
    configure,
    certify,
    startDaemon() {
      const daemon = startWarden(['run', '--config', configFile], { timeoutMs: 600_000 });
      all.defer(async () => {
        daemon.kill('SIGKILL');
        await daemon.done;
      });
    },
    shell,
    [Symbol.asyncDispose]: () => all.disposeAsync(),
  };
}
