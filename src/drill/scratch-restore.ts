/**
 * Runs a single drill: restores one member, starts etcd on it, compares its responses, and removes everything
 * afterwards.
 *
 * The drill always uses the native builder. With `auto`, the result would depend on whether this host has etcdutl,
 * which implies nothing about the host of a real restore.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import type { RandomAccess } from '../boltdb/random-access.ts';
import type { RestoreRecord } from '../format/restore-record.ts';
import { buildMembers } from '../restore/build/build.ts';
import { newCluster, parseInitialCluster } from '../restore/build/identity.ts';
import type { EtcdBinary } from '../restore/build/versions.ts';
import type { EtcdMinor, RestoreContext, RestoreSource } from '../restore/build/types.ts';
import { checkOffline, Comparison } from './compare.ts';
import { type DrillDirectory, makeDrillDirectory } from '../data-dir/drill-directory.ts';
import { sampleRecords } from './samples.ts';
import { startServer, type DrillServer } from './scratch-etcd.ts';

export interface ScratchRestoreRequest {
  readonly source: RestoreSource;
  readonly etcd: EtcdBinary | undefined;
  /** The etcd release to restore for if there is no etcd binary to start. */
  readonly minor: EtcdMinor;
  readonly parent: string;
  readonly sample: number;
  /** Opens the backup for random access, independently of the restore code. */
  readonly open: () => Promise<RandomAccess & { close(): Promise<void> }>;
}

export interface ScratchRestoreResult {
  readonly recoveryMs: number;
  readonly revision: string;
  readonly keyCount: number;
  readonly sampled: number;
  readonly etcd?: string;
}

/** The only member never uses its peer URL. */
const INITIAL_CLUSTER = 'drill=https://127.0.0.1:2380';
/** The daemon stops a job that reports no progress, and HashKV over several gigabytes takes a long time. */
const PROGRESS_INTERVAL_MS = 30_000;

/**
 * @throws WardenError `verification-failed` and others for a bad backup; `disk-full`, `key-missing`, `refused` and
 *   others if the drill could not run
 */
export async function restoreAndVerify(request: ScratchRestoreRequest, context: RestoreContext): Promise<ScratchRestoreResult> {
  const directory = await makeDrillDirectory(request.parent, 2 * request.source.databaseBytes);
  let message = 'restoring into a scratch directory';
  const report = (next = message): void => {
    message = next;
    context.progress({ step: 'drill', message });
  };
  const timer = setInterval(report, PROGRESS_INTERVAL_MS);
  try {
    return await restoreAndVerifyIn(directory, request, context, report);
  } catch (error) {
    throw directory.explain(error);
  } finally {
    clearInterval(timer);
    await directory.remove();
  }
}

type Report = (message: string) => void;

async function restoreAndVerifyIn(
  { path: directory, name }: DrillDirectory,
  request: ScratchRestoreRequest,
  context: RestoreContext,
  report: Report,
): Promise<ScratchRestoreResult> {
  const { source, etcd } = request;
  const { databaseBytes, encrypted } = source;
  const { signal } = context;
  const cluster = newCluster(parseInitialCluster(INITIAL_CLUSTER), `drill-${randomUUID()}`);
  const dataDir = join(directory, 'data');
  const startedMs = performance.now();
  report(`restoring ${source.name} into ${name}`);
  const { record, database } = await buildMembers(
    {
      source,
      cluster,
      targets: [{ member: 'drill', dataDir, walDir: undefined }],
      content: { revision: undefined, only: [], without: [], defragmented: false, bump: 'if-kubernetes' },
      minor: etcd?.minor ?? request.minor,
      builder: 'native',
      etcdutl: undefined,
      replace: false,
      owner: undefined,
      acceptSuspect: false,
      attempt: 1,
      scratchDirectory: directory,
    },
    context,
  );
  const stats = { revision: record.revision, keyCount: record.keyCount };
  if (etcd === undefined) {
    report('checking the restored data directory');
    const { logOffset } = database;
    await checkOffline({ dataDir, cluster, minor: request.minor, logOffset, record, scratchDirectory: directory, encrypted, signal });
    return { ...stats, recoveryMs: msSince(startedMs), sampled: 0 };
  }
  report(`starting etcd ${etcd.version} on the restored data`);
  const server = await startServer({ binary: etcd, directory, dataDir, member: cluster.members[0]!, databaseBytes, signal });
  try {
    return { ...stats, ...(await compareResponses(server, record, request, { context, report, startedMs })) };
  } finally {
    await server.stop();
  }
}

async function compareResponses(
  server: DrillServer,
  record: RestoreRecord,
  request: ScratchRestoreRequest,
  { context, report, startedMs }: { readonly context: RestoreContext; readonly report: Report; readonly startedMs: number },
): Promise<Pick<ScratchRestoreResult, 'recoveryMs' | 'sampled' | 'etcd'>> {
  const comparison = new Comparison(server.access, record, context);
  const compare = async (): Promise<Pick<ScratchRestoreResult, 'recoveryMs' | 'sampled' | 'etcd'>> => {
    report('comparing the scratch etcd with the restore record');
    const etcd = await comparison.compareRecord();
    await comparison.compareKeyCount();
    // After a real restore, clients could connect at this point.
    const recoveryMs = msSince(startedMs);
    report('comparing values with the backup');
    const sampled = await compareValues(comparison, request, context.signal);
    await comparison.checkWrite();
    return { recoveryMs, sampled, etcd };
  };
  const compared = compare();
  try {
    return await Promise.race([compared, server.died]);
  } finally {
    comparison.close(); // this also cancels its pending calls
    await compared.catch(() => {});
  }
}

async function compareValues(comparison: Comparison, { open, sample }: ScratchRestoreRequest, signal: AbortSignal): Promise<number> {
  if (sample === 0) return 0;
  const file = await open();
  let compared = 0;
  try {
    for await (const record of sampleRecords(file, sample, signal)) if (await comparison.compareValue(record)) compared += 1;
  } finally {
    await file.close();
  }
  return compared;
}

function msSince(ms: number): number {
  return Math.round(performance.now() - ms);
}
