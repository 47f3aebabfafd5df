/** Chooses and starts the scratch etcd of a drill on a restored data directory. Only this process can use it. */
import { once } from 'node:events';
import { chown, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { PID_FILE } from '../data-dir/drill-directory.ts';
import { refused, WardenError } from '../errors.ts';
import { MemberClient } from '../etcd/client/member-client.ts';
import type { ClusterAccess, NewMember } from '../etcd/types.ts';
import { isScript, listUnits, readUnitBinary } from '../platform/instances/units.ts';
import { type EtcdBinary, findEtcd } from '../restore/build/versions.ts';
import { chooseMinor } from '../restore/build/release.ts';
import { etcdExitError, type GuardedProcess, startGuarded } from '../restore/build/scratch-process.ts';
import type { EtcdMinor } from '../restore/build/types.ts';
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

// Chooses the etcd binary that a drill starts.

interface ScratchServer {
  readonly etcd: EtcdBinary | undefined;
  readonly minor: EtcdMinor;
  /** Set when there is no etcd to start. */
  readonly why: string | undefined;
}

/**
 * Uses the configured binary, or else the first that fits of the one on the PATH and those of this host's units.
 * @param version the etcd version of the backup, or empty if unknown
 * @param configured the etcd binary that the user specified
 * @throws WardenError `refused` if the specified etcd cannot start on the backup; `usage`, `refused` if no release can
 */
export async function chooseServer(
  version: string,
  configured: string | undefined,
  signal: AbortSignal,
  root = '/',
): Promise<ScratchServer> {
  const backup = version === '' ? undefined : version;
  const preferred = await tryBinary(configured, backup, signal);
  if (typeof preferred !== 'string') return preferred;
  // A user who specifies an etcd binary expects it to start. Checking only the files would hide the problem.
  if (configured !== undefined)
    throw refused(
      `cannot start etcd for this drill: ${preferred}`,
      'specify a different binary with drill.etcd (--drill-etcd). Without an etcd binary, only the restored files are checked, which is a weaker check',
    );

  const reasons = new Set([preferred]);
  for (const unit of await listUnits(root, signal)) {
    const binary = await readUnitBinary(unit, root);
    // A script may ignore its arguments, and start the real member.
    if (binary === undefined || (await isScript(join(root, binary.path)))) continue;
    const found = binary.isTrusted
      ? await tryBinary(join(root, binary.path), backup, signal)
      : `another user may change ${binary.path}, so it is only run if drill.etcd names it`;
    if (typeof found !== 'string') return found;
    reasons.add(found);
  }
  return { etcd: undefined, minor: minorFor(undefined, backup), why: [...reasons].join(', and ') };
}

/** @returns the reason if the binary cannot start on the backup */
async function tryBinary(path: string | undefined, backup: string | undefined, signal: AbortSignal): Promise<ScratchServer | string> {
  const etcd = await findEtcd(path, signal);
  if (typeof etcd === 'string') return etcd;
  try {
    return { etcd, minor: minorFor(etcd.minor, backup), why: undefined };
  } catch (error) {
    if (!(error instanceof WardenError)) throw error;
    return error.message;
  }
}

function minorFor(requested: EtcdMinor | undefined, backup: string | undefined): EtcdMinor {
  return chooseMinor({ requested, backup, head: undefined, installed: undefined }).minor;
}
