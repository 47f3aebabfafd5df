/**
 * Keeps a full database compactable. After a bump, etcd refuses to compact until a client has written, and above its
 * quota it accepts no write. So the build omits the history, which no client can read anyway.
 */
import { findExisting } from '../../data-dir/paths.ts';
import { WAL_FILE_BYTES } from '../../data-dir/wal.ts';
import { DEFAULT_QUOTA, fillsQuota } from '../../platform/quota-setting.ts';
import { readFreeBytes } from '../../disk/free-space.ts';
import type { BuildRequest } from '../build/types.ts';
import type { PreparedRestore, RestoreOptions } from '../prepare/types.ts';
import { expectedQuotaOf } from './quota.ts';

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
