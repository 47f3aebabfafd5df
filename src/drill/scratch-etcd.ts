/** Starts the scratch etcd of a drill on a restored data directory. Only this process can use it. */
import { once } from 'node:events';
import { chown, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { PID_FILE } from '../data-dir/drill-directory.ts';
import { WardenError } from '../errors.ts';
import { MemberClient } from '../etcd/client/member-client.ts';
import type { ClusterAccess, NewMember } from '../etcd/types.ts';
import type { EtcdBinary } from '../restore/build/versions.ts';
import { etcdExitError, type GuardedProcess, startGuarded } from '../restore/build/scratch-process.ts';
import { wait } from '../util/waiting.ts';
import { createDrillCertificate } from './certificate.ts';

export interface DrillServer {
  readonly access: ClusterAccess;
  /** Rejects if etcd exits unexpectedly. Never resolves. */
  readonly died: Promise<never>;
  stop(): Promise<void>;
}

export interface ServerOptions {
  readonly binary: EtcdBinary;
  readonly directory: string;
  readonly dataDir: string;
  readonly member: Pick<NewMember, 'name' | 'peerUrls'>;
  readonly databaseBytes: number;
  /** Set if the data is no copy, but that of a real member. */
  readonly inPlace?: InPlace;
  readonly signal: AbortSignal;
}

interface InPlace {
  readonly walDir: string | undefined;
  /** Undefined if it is unknown. */
  readonly quota: number | undefined;
  /** The owner of the data. */
  readonly account: { readonly uid: number; readonly gid: number };
  readonly descriptors: readonly number[];
}

/** Another process can take a free port before etcd listens on it. */
const MAX_PORT_ATTEMPTS = 5;
const POLL_INTERVAL_MS = 100;
const DIAL_TIMEOUT_MS = 2_000;
/** A request to an etcd that is still starting may get no response, so it is retried after this timeout. */
const STARTUP_REQUEST_TIMEOUT_MS = 10_000;
/** This timeout is generous, because the scratch etcd runs at the lowest priority. */
const REQUEST_TIMEOUT_MS = 60_000;
/** With etcd's default quota of 2 GiB, a larger database would reject writes. */
const QUOTA_BYTES = 8 * 2 ** 30;

/**
 * Resolves once etcd serves a linearizable read.
 * @throws WardenError `verification-failed` if etcd rejects the data; `disk-full`, `failed` for problems with the host
 */
export async function startServer(options: ServerOptions): Promise<DrillServer> {
  const { directory, inPlace } = options;
  const { certificate, key } = createDrillCertificate(new Date());
  for (const [name, text] of Object.entries({ 'tls.pem': certificate, 'tls.key': key })) {
    await writeFile(join(directory, name), text, { mode: 0o600 });
    if (inPlace !== undefined) await chown(join(directory, name), inPlace.account.uid, inPlace.account.gid);
  }
  // Only a drill looks for the etcd of an earlier run.
  const pidFile = inPlace === undefined ? join(directory, PID_FILE) : '/dev/null';
  const guard = inPlace && { ...inPlace, directory, isUrgent: true };
  for (let attempt = 1; ; attempt += 1) {
    const access = accessTo(directory, await findFreePort());
    const etcd = await startGuarded(options.binary.path, argumentsFor(options, access), pidFile, guard);
    try {
      await waitUntilReady(etcd, access, options);
      return serverOf(etcd, access);
    } catch (error) {
      await etcd.stop();
      if (attempt === MAX_PORT_ATTEMPTS || !portTaken(etcd)) throw error;
    }
  }
}

function serverOf(etcd: GuardedProcess, access: ClusterAccess): DrillServer {
  let stopping = false;
  const died = etcd.exited.then((code) => {
    if (stopping) return new Promise<never>(() => {});
    throw etcdExitError(etcd, code);
  });
  died.catch(() => {}); // prevents an unhandled rejection
  return {
    access,
    died,
    async stop() {
      stopping = true;
      await etcd.stop();
    },
  };
}

function accessTo(directory: string, port: number): ClusterAccess {
  const certFile = join(directory, 'tls.pem');
  return {
    name: 'drill',
    endpoints: [`https://127.0.0.1:${port}`],
    tls: { caFile: certFile, certFile, keyFile: join(directory, 'tls.key') },
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    dialTimeoutMs: DIAL_TIMEOUT_MS,
    streamIdleTimeoutMs: REQUEST_TIMEOUT_MS,
    discover: false,
  };
}

function argumentsFor({ binary, dataDir, member, databaseBytes, inPlace }: ServerOptions, { endpoints, tls }: ClusterAccess): string[] {
  const peer = member.peerUrls.join(',');
  const quota = Number.isFinite(inPlace?.quota) ? inPlace?.quota : Math.max(QUOTA_BYTES, 2 * databaseBytes);
  return [
    `--name=${member.name}`,
    `--data-dir=${dataDir}`,
    ...(inPlace?.walDir === undefined ? [] : [`--wal-dir=${inPlace.walDir}`]),
    `--listen-client-urls=${endpoints[0]}`,
    `--advertise-client-urls=${endpoints[0]}`,
    // There are no other members, so any port will do.
    '--listen-peer-urls=https://127.0.0.1:0',
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=${member.peerUrls.map((url) => `${member.name}=${url}`).join(',')}`,
    ...['', 'peer-'].flatMap((scope) => [
      `--${scope}cert-file=${tls?.certFile}`,
      `--${scope}key-file=${tls?.keyFile}`,
      `--${scope}trusted-ca-file=${tls?.caFile}`,
      `--${scope}client-cert-auth`,
    ]),
    '--logger=zap',
    '--log-outputs=stderr',
    '--log-level=warn',
    `--quota-backend-bytes=${quota}`,
    // The flag exists since 3.5. A copy is deleted anyway, and fsync would slow down another etcd on the same disk.
    ...(binary.minor === '3.4' || inPlace !== undefined ? [] : ['--unsafe-no-fsync']),
  ];
}

async function waitUntilReady(etcd: GuardedProcess, access: ClusterAccess, { signal }: ServerOptions): Promise<void> {
  const client = new MemberClient({ ...access, requestTimeoutMs: STARTUP_REQUEST_TIMEOUT_MS }, access.endpoints[0]!);
  try {
    for (;;) {
      signal.throwIfAborted();
      const code = etcd.code();
      if (code !== undefined) throw etcdExitError(etcd, code);
      try {
        await client.linearizableRead(signal);
        return;
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof WardenError && portTaken(etcd)) throw error;
      }
      await wait(POLL_INTERVAL_MS, signal);
    }
  } finally {
    client.close();
  }
}

function portTaken(etcd: GuardedProcess): boolean {
  return etcd.output().includes('address already in use');
}

async function findFreePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}
