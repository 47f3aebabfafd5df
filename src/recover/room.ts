/** Makes sure that the new member has room: on disk while it is built, and below its quota once it runs. */
import { stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { WardenError } from '../errors.ts';
import { withMember } from '../etcd/client/member-client.ts';
import type { ClusterAccess } from '../etcd/types.ts';
import { DEFAULT_QUOTA } from '../maintenance/observe/quota.ts';
import { type UsedSettings, valueOf } from '../platform/settings.ts';
import { WAL_FILE_BYTES } from '../restore/directory/wal.ts';
import { readFreeBytes } from '../store/local/free-space.ts';
import { withTimeout } from '../util/timeouts.ts';
import { formatBytes } from '../util/units.ts';
import type { RecoverContext } from './context.ts';
import { START_TIMEOUT_MS } from './host/service.ts';

/** Above this share of the quota, the first writes of the clients could raise NOSPACE again. */
const FULL = 0.8;

/** A negative value turns the quota off. */
export function quotaOf(used: UsedSettings): number {
  const bytes = Number(valueOf(used, 'quota-backend-bytes')) || DEFAULT_QUOTA;
  return bytes < 0 ? Infinity : bytes;
}

export function fillsQuota(bytes: number, quota: number): boolean {
  return bytes > FULL * quota;
}

/**
 * The raft log is applied to a scratch copy, which exists until the new database is complete.
 * @throws WardenError `disk-full`
 */
export async function checkScratchSpace(dataDir: string, scratch: string, bytes: { database: number; scratch: number }): Promise<void> {
  const [data, copy] = await Promise.all([findExisting(dataDir), findExisting(scratch)]);
  const needed = bytes.scratch + (data.device === copy.device ? bytes.database + WAL_FILE_BYTES : 0);
  const free = await readFreeBytes(copy.path);
  if (free !== undefined && free < needed)
    throw new WardenError(
      'disk-full',
      `not enough disk space in ${copy.path}: ${formatBytes(free)} are free, ${formatBytes(needed)} are needed`,
      {
        hint: 'the raft log is applied to a copy of the database there. Free up space, or set drill.folder to another disk',
      },
    );
}

async function findExisting(path: string): Promise<{ readonly path: string; readonly device: number }> {
  const found = await stat(path).catch(() => undefined);
  return found === undefined ? findExisting(dirname(path)) : { path, device: found.dev };
}

/**
 * Defragments a member that no client uses yet, and compacts it only if that is not enough.
 * @returns what was done
 * @throws WardenError `no-space` if the live data fills the quota
 */
export async function makeRoom(access: ClusterAccess, quota: number, { signal, progress }: RecoverContext): Promise<string[]> {
  return withMember(access, access.endpoints[0]!, async (client) => {
    const before = await client.status(signal);
    if (!fillsQuota(before.dbSize, quota)) return [];
    progress({ step: 'check', message: 'defragmenting the database, which fills the quota' });
    const compacts = fillsQuota(before.dbSizeInUse, quota);
    if (compacts) await client.compact(before.revision, { timeoutMs: START_TIMEOUT_MS, signal });
    await withTimeout(START_TIMEOUT_MS, signal, (limited) => client.defragment({ signal: limited }));
    const { dbSize, alarms, memberId } = await client.status(signal);
    if (dbSize >= quota)
      throw new WardenError(
        'no-space',
        `the database has ${formatBytes(dbSize)} even without its history, and the quota is ${formatBytes(quota)}`,
        {
          hint: "raise quota-backend-bytes in etcd's settings, then run the same command again",
        },
      );
    if (alarms.some(({ type }) => type === 'NOSPACE')) await client.disarmNoSpace(memberId, signal);
    return [`${compacts ? 'compacted and defragmented' : 'defragmented'} it from ${formatBytes(before.dbSize)} to ${formatBytes(dbSize)}`];
  });
}
