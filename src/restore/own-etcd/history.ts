/** Compares the database of an etcd on this host with the data to restore. */
import { stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { withFile } from '../../archive/file-access.ts';
import { type Bucket, openBolt } from '../../boltdb/bolt.ts';
import { newestAcceptedBackup } from '../../catalog/eligible.ts';
import { compareFingerprints, saltOf, takeFingerprints } from '../../catalog/history/fingerprints.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { JobContext } from '../../context.ts';
import { parseFingerprint } from '../../format/fingerprint.ts';
import { type Head, readHead } from '../../mvcc/head.ts';
import { readRecords } from '../../platform/attempts/records.ts';
import type { EtcdInstance } from '../../platform/instances/types.ts';
import { orUndefined } from '../../util/fallback.ts';
import { raceTimeout } from '../../util/timeouts.ts';
import { chooseBackup } from '../choose-backup.ts';
import type { RestoreOptions } from '../prepare/types.ts';

const READ_TIMEOUT_MS = 10_000;
const MAX_OTHER_BACKUPS = 50;

/** The fingerprints of one snapshot. */
export interface KnownHistory {
  readonly salt: string;
  readonly revision: bigint;
  readonly records: readonly string[];
  /** Set for a backup that is older than the chosen one. It may have only the first writes, which a neighbor has too. */
  readonly olderBackupId?: string;
}

/** Includes other backups of the chosen generation, because an earlier attempt may have restored one of those. */
export async function readHistories(
  { source, directory }: Pick<RestoreOptions, 'source' | 'directory'>,
  catalog: Catalog | undefined,
  { signal, now }: Pick<JobContext, 'signal' | 'now'>,
): Promise<KnownHistory[]> {
  if ('file' in source) return readFileHistory(resolve(directory, source.file), signal);
  if ('member' in source) return readFileHistory(databaseIn(source.member.path), signal);
  if (catalog === undefined) return [];
  // The restore itself reports a wrong selector, and finds a revision in the change log.
  const chosen =
    orUndefined(() => chooseBackup(catalog, { ...source, revision: undefined }, now()).backup) ?? newestAcceptedBackup(catalog);
  if (chosen === undefined) return [];
  const others = catalog.backups.filter((backup) => backup !== chosen && backup.generationId === chosen.generationId);
  return [chosen, ...others.slice(-MAX_OTHER_BACKUPS)].map(({ manifest }) => ({
    salt: saltOf(manifest),
    revision: BigInt(manifest.revision),
    records: manifest.history?.records ?? [],
    ...(BigInt(manifest.revision) < BigInt(chosen.manifest.revision) && { olderBackupId: manifest.id }),
  }));
}

async function readFileHistory(path: string, signal: AbortSignal): Promise<KnownHistory[]> {
  const history = await readDatabase(path, signal, async (bucket, head, limited) => ({
    salt: '',
    revision: head.revision,
    records: await takeFingerprints(bucket, head, { salt: '', signal: limited }),
  }));
  return history === undefined ? [] : [history];
}

/** An older backup counts only where it was restored. False also if the database is missing or unreadable. */
export async function continuesHistory(
  { effective: { readAt, dataDir } }: EtcdInstance,
  histories: readonly KnownHistory[],
  signal: AbortSignal,
  root: string,
): Promise<boolean> {
  if (readAt === undefined) return false;
  const continues = await readDatabase(databaseIn(readAt.dataDir), signal, async (bucket, head, limited) => {
    const restores = dataDir === undefined ? [] : await readRecords(join(root, dataDir)).catch(() => []);
    const restoredIds = restores.map(({ source }) => source.backup);
    const relevant = histories.filter(({ olderBackupId }) => olderBackupId === undefined || restoredIds.includes(olderBackupId));
    for (const history of relevant) {
      const matches = async (records: readonly string[]): Promise<boolean> =>
        (await compareFingerprints(records, bucket, head, { salt: history.salt, signal: limited })).kind === 'same';
      if ((await matches(decisiveRecordsOf(history))) && (await matches(history.records))) return true;
    }
    return false;
  });
  return continues === true;
}

/**
 * Two installations of one application start with the same writes, so old records prove nothing. The newest one counts,
 * and so does the first in the list, which is our random identity key if the backup has it.
 */
function decisiveRecordsOf({ records, revision }: KnownHistory): string[] {
  return records.filter((text, index) => index === 0 || parseFingerprint(text)?.main === revision);
}

function databaseIn(dataDir: string): string {
  return join(dataDir, 'member/snap/db');
}

/** @returns undefined if the file is missing, compressed or damaged, or if etcd has overwritten a page during the read */
async function readDatabase<T>(
  path: string,
  signal: AbortSignal,
  read: (records: Bucket, head: Head, signal: AbortSignal) => Promise<T>,
): Promise<T | undefined> {
  const result = await raceTimeout(READ_TIMEOUT_MS, signal, async (limited) => {
    // Opening a pipe would take it from its real reader.
    if (!(await stat(path)).isFile()) return undefined;
    return withFile(path, async (file) => {
      const db = await openBolt(file, limited);
      const records = await db.bucket('key', limited);
      return records && read(records, await readHead(db, limited), limited);
    });
  }).catch(() => undefined);
  signal.throwIfAborted();
  return result;
}
