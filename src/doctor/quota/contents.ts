/** Determines what uses the space in the database, from the key index of the newest backup. */
import { identityFor } from '../../archive/identity.ts';
import { isImported, type Backup } from '../../catalog/types.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { integer, list, record, text } from '../../format/shape.ts';
import { openCopies } from '../../inspect/copies.ts';
import { openKeyIndex } from '../../inspect/index/open.ts';
import { displayPrefix, PREFIX_DEPTH, summarize } from '../../inspect/summary.ts';
import type { StoredBackups } from '../stored.ts';
import type { Scene } from '../types.ts';
import type { Contents } from './types.ts';

const SHOWN = 4;
/** The index of a million keys is about 30 MB. */
const LONGEST_MS = 30_000;

/**
 * Reads an index only if the cached result is for a different backup.
 * @returns undefined if no backup of this cluster has a readable index
 * @throws only when the signal aborts
 */
export async function contentsOf(scene: Scene): Promise<Contents | undefined> {
  const { memory, newestBackup, stored, context } = scene;
  const { signal, logger } = context;
  const known = memory.learned.quota;
  if (known !== undefined && known.backup === newestBackup) return remembered(known.value);
  try {
    const found = await stored.read();
    const backup = found && newestOf(found, scene);
    if (found === undefined || backup === undefined) return undefined;
    if (known?.backup === backup.id) return remembered(known.value);
    const contents = await readContents(backup, found, scene);
    memory.learned.quota = { backup: backup.id, value: contents ?? null };
    return contents;
  } catch (error) {
    signal.throwIfAborted();
    logger.debug({ reason: asError(error).message, error }, 'the key index of the newest backup cannot be read');
    return undefined;
  }
}

/** Backups of an earlier cluster are irrelevant to this one. */
function newestOf({ catalog }: StoredBackups, { view }: Scene): Backup | undefined {
  const clusterId = hex(view.clusterId);
  return catalog.backups.findLast((backup) => !isImported(backup) && backup.state !== 'damaged' && backup.manifest.clusterId === clusterId);
}

async function readContents(backup: Backup, { stores }: StoredBackups, { cluster, context }: Scene): Promise<Contents | undefined> {
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(LONGEST_MS)]);
  const identities = await identityFor(cluster);
  const snapshot = await openCopies(backup, { stores, identities, signal });
  try {
    const directory = await openKeyIndex(snapshot, { identities, signal });
    if (directory === undefined) return undefined;
    try {
      const { prefixes, total } = await summarize(directory.entries({}, signal), {
        revision: BigInt(backup.manifest.revision),
        depth: PREFIX_DEPTH,
        separator: Buffer.from('/'),
      });
      return {
        atMs: backup.asOfMs,
        liveBytes: total.liveBytes,
        historyBytes: total.historyBytes,
        prefixes: prefixes.slice(0, SHOWN).map(({ prefix, liveBytes, historyBytes }) => ({
          prefix: displayPrefix(prefix),
          bytes: liveBytes + historyBytes,
        })),
      };
    } finally {
      await directory.close();
    }
  } finally {
    await snapshot.close();
  }
}

const readShape = record<Contents>({
  atMs: integer,
  liveBytes: integer,
  historyBytes: integer,
  prefixes: list(record<Contents['prefixes'][number]>({ prefix: text, bytes: integer }), SHOWN),
});

/** The cached result may have been written by a different etcd-warden version. */
function remembered(value: unknown): Contents | undefined {
  try {
    return readShape(value, '');
  } catch {
    return undefined;
  }
}
