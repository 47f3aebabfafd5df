/** Determines what uses the space in the database, from the key index of the newest backup. */
import { loadIdentities } from '../../archive/age/identity.ts';
import { newestFor } from '../../catalog/choice/selectors.ts';
import type { Backup } from '../../catalog/types.ts';
import { asError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import { integer, list, record, text } from '../../format/json-readers.ts';
import { openCopies } from '../../inspect/copies.ts';
import { openKeyIndex } from '../../inspect/index/open.ts';
import { displayPrefix, PREFIX_DEPTH, summarize } from '../../inspect/summary.ts';
import { abortAfter } from '../../util/timeouts.ts';
import type { OpenedBackups } from '../stored-backups.ts';
import type { CheckContext } from '../types.ts';
import { orUndefined } from '../../util/fallback.ts';
import type { Contents } from './types.ts';

const MAX_SHOWN_PREFIXES = 4;
/** The index of a million keys is about 30 MB. */
const INDEX_READ_TIMEOUT_MS = 30_000;

/**
 * Reads an index only if the cached result is for a different backup.
 * @returns undefined if no backup of this cluster has a readable index
 * @throws only when the signal aborts
 */
export async function loadContents(checkContext: CheckContext): Promise<Contents | undefined> {
  const { state, newestBackup, stored, context } = checkContext;
  const { signal, logger } = context;
  const known = state.learned.quota;
  if (known !== undefined && known.backup === newestBackup) return parseCached(known.value);
  try {
    const found = await stored.read();
    const backup = found && newestOf(found, checkContext);
    if (found === undefined || backup === undefined) return undefined;
    if (known?.backup === backup.id) return parseCached(known.value);
    const contents = await readContents(backup, found, checkContext);
    state.learned.quota = { backup: backup.id, value: contents ?? null };
    return contents;
  } catch (error) {
    signal.throwIfAborted();
    logger.debug({ reason: asError(error).message, error }, 'the key index of the newest backup cannot be read');
    return undefined;
  }
}

/** Backups of an earlier cluster are irrelevant to this one. */
function newestOf({ catalog }: OpenedBackups, { view }: CheckContext): Backup | undefined {
  const clusterId = hex(view.clusterId);
  return newestFor('quota-report', catalog.backups, ({ manifest }) => manifest.clusterId === clusterId);
}

async function readContents(backup: Backup, { stores }: OpenedBackups, { cluster, context }: CheckContext): Promise<Contents | undefined> {
  const signal = abortAfter(INDEX_READ_TIMEOUT_MS, context.signal);
  const identities = await loadIdentities(cluster);
  const snapshot = await openCopies(backup, { stores, identities, signal });
  try {
    const keyIndex = await openKeyIndex(snapshot, { identities, signal });
    if (keyIndex === undefined) return undefined;
    try {
      const { prefixes, total } = await summarize(keyIndex.entries({}, signal), {
        revision: BigInt(backup.manifest.revision),
        depth: PREFIX_DEPTH,
        separator: Buffer.from('/'),
      });
      return {
        atMs: backup.asOfMs,
        liveBytes: total.liveBytes,
        historyBytes: total.historyBytes,
        prefixes: prefixes.slice(0, MAX_SHOWN_PREFIXES).map(({ prefix, liveBytes, historyBytes }) => ({
          prefix: displayPrefix(prefix),
          bytes: liveBytes + historyBytes,
        })),
      };
    } finally {
      await keyIndex.close();
    }
  } finally {
    await snapshot.close();
  }
}

const readShape = record<Contents>({
  atMs: integer,
  liveBytes: integer,
  historyBytes: integer,
  prefixes: list(record<Contents['prefixes'][number]>({ prefix: text, bytes: integer }), MAX_SHOWN_PREFIXES),
});

/** The cached result may have been written by a different etcd-warden version. */
function parseCached(value: unknown): Contents | undefined {
  return orUndefined(() => readShape(value, ''));
}
