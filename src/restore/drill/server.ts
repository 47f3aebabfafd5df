/** Starts the scratch etcd of a drill on a restored data directory. Only this process can use it. */
import { writeFile } from 'node:fs/promises';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { WardenError } from '../../errors.ts';
import { MemberClient } from '../../etcd/member.ts';
import type { ClusterAccess, NewMember } from '../../etcd/types.ts';
import type { EtcdProgram } from '../programs.ts';
import { drillCertificate } from './certificate.ts';
import { PID_FILE } from './folder.ts';
import { endingOf } from './ending.ts';
import { startGuarded, type Guarded } from './guard.ts';

export interface DrillServer {
  readonly access: ClusterAccess;
  /** Rejects if etcd exits unexpectedly. Never resolves. */
  readonly died: Promise<never>;
  stop(): Promise<void>;
}

export interface ServerOptions {
  readonly program: EtcdProgram;
  readonly folder: string;
  readonly dataDir: string;
  readonly member: NewMember;
  readonly databaseBytes: number;
  readonly signal: AbortSignal;
}

/** Another process can take a free port before etcd listens on it. */
const PORTS_TRIED = 5;
const ASK_EVERY_MS = 100;
const DIAL_MS = 2_000;
/** A request to an etcd that is still starting may get no response, so it is retried after this timeout. */
const FIRST_ANSWER_MS = 10_000;
/** This timeout is generous, because the scratch etcd runs at the lowest priority. */
const REQUEST_MS = 60_000;
/** With etcd's default quota of 2 GiB, a larger database would reject writes. */
const QUOTA_BYTES = 8 * 2 ** 30;

/**
 * Resolves once etcd serves a linearizable read.
 * @throws WardenError `verification-failed` if etcd rejects the data; `disk-full`, `failed` for problems with the host
 */
export async function startServer(options: ServerOptions): Promise<DrillServer> {
  const { certificate, key } = drillCertificate(new Date());
  await writeFile(join(options.folder, 'tls.pem'), certificate, { mode: 0o600 });
  await writeFile(join(options.folder, 'tls.key'), key, { mode: 0o600 });
  for (let attempt = 1; ; attempt += 1) {
    const access = accessTo(options.folder, await freePort());
    const etcd = await startGuarded(options.program.path, argumentsFor(options, access), join(options.folder, PID_FILE));
    try {
      await untilItAnswers(etcd, access, options);
      return serverOf(etcd, access);
    } catch (error) {
      await etcd.end();
      if (attempt === PORTS_TRIED || !portTaken(etcd)) throw error;
    }
  }
}

function serverOf(etcd: Guarded, access: ClusterAccess): DrillServer {
  let stopping = false;
  const died = etcd.ended.then((code) => {
    if (stopping) return new Promise<never>(() => {});
    throw endingOf(etcd, code);
  });
  died.catch(() => {}); // prevents an unhandled rejection
  return {
    access,
    died,
    async stop() {
      stopping = true;
      await etcd.end();
    },
  };
}

function accessTo(folder: string, port: number): ClusterAccess {
  const certFile = join(folder, 'tls.pem');
  return {
    name: 'drill',
    endpoints: [`https://127.0.0.1:${port}`],
    tls: { caFile: certFile, certFile, keyFile: join(folder, 'tls.key') },
    requestTimeoutMs: REQUEST_MS,
    dialTimeoutMs: DIAL_MS,
    streamIdleTimeoutMs: REQUEST_MS,
    discover: false,
  };
}

function argumentsFor({ program, dataDir, member, databaseBytes }: ServerOptions, { endpoints, tls }: ClusterAccess): string[] {
  const peer = member.peerUrls.join(',');
  return [
    `--name=${member.name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${endpoints[0]}`,
    `--advertise-client-urls=${endpoints[0]}`,
    // There are no other members, so any port will do.
    '--listen-peer-urls=https://127.0.0.1:0',
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=${member.name}=${peer}`,
    ...['', 'peer-'].flatMap((scope) => [
      `--${scope}cert-file=${tls?.certFile}`,
      `--${scope}key-file=${tls?.keyFile}`,
      `--${scope}trusted-ca-file=${tls?.caFile}`,
      `--${scope}client-cert-auth`,
    ]),
    '--logger=zap',
    '--log-outputs=stderr',
    '--log-level=warn',
    `--quota-backend-bytes=${Math.max(QUOTA_BYTES, 2 * databaseBytes)}`,
    // The flag exists since 3.5. The data is deleted anyway, and fsync would slow down another etcd on the same disk.
    ...(program.minor === '3.4' ? [] : ['--unsafe-no-fsync']),
  ];
}

async function untilItAnswers(etcd: Guarded, access: ClusterAccess, { signal }: ServerOptions): Promise<void> {
  const client = new MemberClient({ ...access, requestTimeoutMs: FIRST_ANSWER_MS }, access.endpoints[0]!);
  try {
    for (;;) {
      signal.throwIfAborted();
      const code = etcd.code();
      if (code !== undefined) throw endingOf(etcd, code);
      try {
        await client.linearizableRead(signal);
        return;
      } catch (error) {
        signal.throwIfAborted();
        if (error instanceof WardenError && portTaken(etcd)) throw error;
      }
      await delay(ASK_EVERY_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
    }
  } finally {
    client.close();
  }
}

function portTaken(etcd: Guarded): boolean {
  return etcd.output().includes('address already in use');
}

function freePort(): Promise<number> {
  const server = createServer();
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo;
      server.close(() => resolve(port));
    });
  });
}
