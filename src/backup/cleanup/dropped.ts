/** The space that a directory store leaves free, and the backups that it has removed for lack of space. */
import type { Backup, Catalog } from '../../catalog/types.ts';
import { statePath } from '../../config/state-directory.ts';
import type { JobContext } from '../../context.ts';
import { readSmallFile, replaceSmallFile } from '../../disk/small-file.ts';
import { asError } from '../../errors.ts';
import type { RetentionVerdict } from '../../retention/types.ts';
import type { Store } from '../../store/types.ts';
import type { BackupLimit } from '../inventory/limits.ts';

// Reports the backups that a store removed for lack of space although they were waiting for another store.

export const DROPPED = 'backups-dropped';

/** How long the finding lasts after the removal. */
const REPORTED_MS = 25 * 3_600_000;

/**
 * Saves the report on this host, because the stores have no trace of a removed backup.
 * @param removed oldest first
 * @returns the report, or undefined if none of the backups was waiting
 */
export async function recordDropped(
  cluster: string,
  store: string,
  removed: readonly Pick<RetentionVerdict, 'id' | 'waitsFor'>[],
  { config, logger, now }: JobContext,
): Promise<string | undefined> {
  const dropped = removed.filter(({ waitsFor }) => waitsFor !== undefined);
  const last = dropped.at(-1);
  if (last === undefined) return undefined;
  const which = dropped.length === 1 ? last.id : `${dropped.length} backups up to ${last.id}`;
  const others = [...new Set(dropped.flatMap(({ waitsFor = [] }) => waitsFor))].join(' and ');
  const message = `store ${store} ran short of space and removed ${which} while waiting for ${others}`;
  await replaceSmallFile(pathOf(config.stateDir, cluster), `${now().toISOString()}\n${message}`, { synced: false }).catch(
    (error: unknown) => logger.warn({ error: asError(error) }, 'cannot save which backups were removed for lack of space'),
  );
  return message;
}

/** A backup that made room has the report among its warnings too, where other hosts find it. */
export async function readDropped(
  cluster: string,
  backups: readonly Backup[],
  { config, now }: Pick<JobContext, 'config' | 'now'>,
): Promise<BackupLimit[]> {
  const isRecent = (timeMs: number): boolean => Math.abs(now().getTime() - timeMs) < REPORTED_MS;
  const [time = '', saved] = (await readSmallFile(pathOf(config.stateDir, cluster)).catch(() => '')).split('\n');
  const warnings = backups.flatMap(({ timeMs, manifest }) => (isRecent(timeMs) ? manifest.warnings : []));
  const message = (isRecent(Date.parse(time)) ? saved : undefined) ?? warnings.findLast(({ code }) => code === DROPPED)?.message;
  return message === undefined ? [] : [{ code: DROPPED, message }];
}

function pathOf(stateDir: string, cluster: string): string {
  return statePath(stateDir, 'dropped', cluster);
}

// The free space that a directory store leaves on its disk, which may be etcd's, before it keeps backups beyond its rules.

/** By default, the kubelet evicts pods below 10 % (nodefs) or 15 % (imagefs) of free space, on a disk of any size. */
const RESERVE_SHARE = 0.2;

/**
 * Returns how many bytes of the reserve are missing. The reserve is at least the size of the database, which a
 * defragmentation needs.
 * @param neededBytes what is about to be written
 */
export async function readShortage(store: Store, { backups }: Catalog, neededBytes: number, signal: AbortSignal): Promise<number> {
  // The operations that follow report a failed disk.
  const space = await store.readSpace?.({ signal }).catch(() => undefined);
  signal.throwIfAborted();
  if (space === undefined) return 0;
  const reserve = Math.max(RESERVE_SHARE * space.totalBytes, backups.at(-1)?.manifest.plain.bytes ?? 0);
  return Math.max(0, Math.ceil(reserve + neededBytes - space.freeBytes));
}
