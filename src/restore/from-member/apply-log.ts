/** Starts etcd on a scratch member, and waits until it has applied its raft log to the database. */
import { join } from 'node:path';
import { openFile } from '../../archive/file-access.ts';
import { openBolt } from '../../boltdb/bolt.ts';
import { WardenError } from '../../errors.ts';
import { wait } from '../../util/waiting.ts';
import { etcdExitError } from '../build/scratch/exit-error.ts';
import { PID_FILE } from '../../data-dir/drill-directory.ts';
import { startGuarded } from '../build/scratch/guarded-process.ts';
import type { EtcdBinary } from '../build/etcd-binaries.ts';
import { CLIENT_SOCKET, PEER_SOCKET, SCRATCH_CLUSTER } from './scratch-member.ts';

export interface ApplyRequest {
  readonly binary: EtcdBinary;
  /** The directory that holds the data directory and the sockets. */
  readonly directory: string;
  readonly dataDir: string;
  readonly database: string;
  readonly databaseBytes: number;
  /** The index of the last entry that must be applied to the database. */
  readonly until: number;
  readonly onProgress: (index: number) => void;
  readonly signal: AbortSignal;
}

const POLL_INTERVAL_MS = 50;
/** etcd first reads the entire database, which may be on a slow disk. */
const STALL_TIMEOUT_MS = 10 * 60_000;
/** If the quota were exceeded, etcd would raise an alarm. */
const QUOTA_BYTES = 8 * 2 ** 30;

/**
 * @throws WardenError `verification-failed` if etcd fails to run on the data; `timeout`; `disk-full`, `failed` for
 *   problems with the host
 */
export async function applyLog(request: ApplyRequest): Promise<void> {
  const { binary, directory, database, until, signal, onProgress } = request;
  const etcd = await startGuarded(binary.path, argumentsFor(request), join(directory, PID_FILE), { directory, isUrgent: true });
  try {
    let applied = 0;
    for (let since = performance.now(); applied < until;) {
      const now = await readAppliedIndex(database, signal);
      if (now !== undefined && now > applied) {
        [applied, since] = [now, performance.now()];
        onProgress(applied);
      }
      if (applied >= until) break;
      const code = etcd.code();
      if (code !== undefined) throw etcdExitError(etcd, code);
      if (performance.now() - since > STALL_TIMEOUT_MS)
        throw new WardenError('timeout', `etcd ${binary.version} has applied no raft log entry for ${STALL_TIMEOUT_MS / 60_000} minutes`);
      await wait(POLL_INTERVAL_MS, signal);
    }
  } finally {
    await etcd.stop();
  }
}

function argumentsFor({ binary, dataDir, databaseBytes }: ApplyRequest): string[] {
  const { name } = SCRATCH_CLUSTER.members[0]!;
  return [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${CLIENT_SOCKET}`,
    `--advertise-client-urls=${CLIENT_SOCKET}`,
    `--listen-peer-urls=${PEER_SOCKET}`,
    `--initial-advertise-peer-urls=${PEER_SOCKET}`,
    `--initial-cluster=${name}=${PEER_SOCKET}`,
    '--snapshot-count=1',
    '--logger=zap',
    '--log-outputs=stderr',
    '--log-level=error',
    `--quota-backend-bytes=${Math.max(QUOTA_BYTES, 2 * databaseBytes)}`,
    // The flag exists since 3.5. The directory is removed afterwards.
    ...(binary.minor === '3.4' ? [] : ['--unsafe-no-fsync']),
  ];
}

/** @returns undefined if etcd wrote to the file during the read, so that the pages were inconsistent */
async function readAppliedIndex(path: string, signal: AbortSignal): Promise<number | undefined> {
  const file = await openFile(path);
  try {
    const meta = await (await openBolt(file, signal)).bucket('meta', signal);
    const value = await meta?.get(Buffer.from('consistent_index'), signal);
    return value?.length === 8 ? Number(value.readBigUInt64BE()) : undefined;
  } catch {
    signal.throwIfAborted();
    return undefined;
  } finally {
    await file.close();
  }
}
