/** Compares the database of a restore with the quota of the etcd that will start on it, and keeps a full one compactable. */
import { findExisting } from '../../data-dir/paths.ts';
import { WAL_FILE_BYTES } from '../../data-dir/wal.ts';
import { readFreeBytes } from '../../disk/free-space.ts';
import { DEFAULT_QUOTA, fillsQuota, parseQuota, quotaBytesOf, sufficientQuotaOf } from '../../platform/quota-setting.ts';
import { minimum } from '../../util/values.ts';
import { formatBytes } from '../../util/units.ts';
import { needsRewriting } from '../build/database/build.ts';
import type { BuildRequest, BuiltDatabase } from '../build/types.ts';
import type { PreparedRestore, RestoreOptions } from '../prepare/types.ts';

type Options = Pick<RestoreOptions, 'purpose'>;

/**
 * A restore is never refused for the quota: its data can be read, and the quota can be raised afterwards.
 * @param built replaces the size of the source, once the database is written
 */
export function quotaWarningsOf(options: Options, prepared: PreparedRestore, built?: Pick<BuiltDatabase, 'bytes'>): string[] {
  const bytes = built?.bytes ?? prepared.request.source.databaseBytes;
  const quota = expectedQuotaOf(options, prepared);
  if (bytes < (quota ?? DEFAULT_QUOTA)) return [];

  const isEstimate = built === undefined && mayShrink(prepared);
  const size = `the database has ${isEstimate ? 'up to ' : ''}${formatBytes(bytes)}`;
  const limit = quota === undefined ? `etcd's default quota of ${formatBytes(DEFAULT_QUOTA)}` : `the quota of ${formatBytes(quota)}`;
  const remedy = `Start every member with a quota-backend-bytes of ${sufficientQuotaOf(bytes)} or more, or etcd rejects all writes`;
  return [`${size}, which exceeds ${limit}. ${remedy}`];
}

/** Returns the value for the command that starts a plain etcd: the one that it has now, unless that is too small. */
export function startQuotaOf(options: Options, prepared: PreparedRestore): string | undefined {
  const bytes = prepared.request.source.databaseBytes;
  const quota = expectedQuotaOf(options, prepared) ?? DEFAULT_QUOTA;
  if (bytes >= quota && !mayShrink(prepared)) return String(sufficientQuotaOf(bytes));
  const isCustom = quota !== DEFAULT_QUOTA && Number.isFinite(quota);
  return prepared.platform.quota ?? (isCustom ? String(quota) : undefined);
}

/** Whether the restored database may be smaller than its source. */
function mayShrink({ request, chosen }: PreparedRestore): boolean {
  return needsRewriting(request.content) || chosen?.recoveryPoint !== undefined;
}

/**
 * Settings show the next start, so they come before what the old members report. One member above its quota raises
 * NOSPACE for all, so the smallest quota counts.
 * @returns undefined if it is unknown
 */
function expectedQuotaOf({ purpose }: Options, { platform, running }: PreparedRestore): number | undefined {
  const inPods = purpose.kind === 'pod-plan';
  const configured = inPods ? [parseQuota(purpose.quotaSetting ?? '')] : (platform.local ?? []).map(({ quotaBytes }) => quotaBytes);
  const oldMembers = running.found.endpoints.filter(({ endpoint }) => !running.foreign.includes(endpoint));
  const reported = oldMembers.map(({ dbSizeQuota }) => (dbSizeQuota === undefined ? undefined : quotaBytesOf(dbSizeQuota)));
  return smallestOf(configured) ?? smallestOf(reported);
}

function smallestOf(quotas: readonly (number | undefined)[]): number | undefined {
  const known = quotas.filter((quota) => quota !== undefined);
  return known.length === 0 ? undefined : minimum(known);
}

// Keeps a full database compactable. After a bump, etcd refuses to compact until a client has written, and above its
// quota it accepts no write. So the build omits the history, which no client can read anyway.

/** The members of one cluster may decide differently: their revision and their hash stay equal. */
export async function withRoomBelowQuota(options: RestoreOptions, prepared: PreparedRestore): Promise<PreparedRestore> {
  const { request, summary } = prepared;
  // The alarm also shows a quota that this host cannot see.
  const hadNoSpace = summary?.head.alarms.some(({ type }) => type === 'NOSPACE') === true;
  const isFull = hadNoSpace || fillsQuota(request.source.databaseBytes, expectedQuotaOf(options, prepared) ?? DEFAULT_QUOTA);
  if (request.content.bump === 'none' || !isFull || !(await canRewrite(request))) return prepared;
  return { ...prepared, request: { ...request, content: { ...request.content, dropsBumpedHistory: true } } };
}

/** Without space for one more copy, in the scratch directory or beside the data, the restore goes on with the history. */
async function canRewrite({ scratchDirectory, source, targets }: BuildRequest): Promise<boolean> {
  try {
    const directories = await Promise.all(targets.map(({ dataDir }) => findExisting(dataDir)));
    for (const copy of [await findExisting(scratchDirectory), ...directories.slice(0, 1)]) {
      const membersOnDisk = directories.filter(({ device }) => device === copy.device).length;
      const freeBytes = (await readFreeBytes(copy.path)) ?? Infinity;
      if (freeBytes >= source.databaseBytes + membersOnDisk * (source.databaseBytes + WAL_FILE_BYTES)) return true;
    }
    return false;
  } catch {
    return false;
  }
}
