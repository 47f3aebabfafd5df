/** Finds the kept backups that no identity of this host decrypts, as after a key rotation that has dropped the old key. */
import { createHash } from 'node:crypto';
import { loadIdentities } from '../archive/age/age.ts';
import { backupsFor } from '../catalog/choice.ts';
import { sourcesOf } from '../catalog/copies.ts';
import { isEncrypted } from '../catalog/safeguards.ts';
import { inParallel } from '../catalog/scan.ts';
import type { Backup, Catalog } from '../catalog/types.ts';
import { statePath } from '../config/state-directory.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { type StateFile, stateFile } from '../disk/state-file.ts';
import { asError } from '../errors.ts';
import { withStores } from '../store/stores.ts';
import { abortAfter } from '../util/timeouts.ts';
import { isRecord } from '../util/values.ts';
import { count, shortList } from '../util/words.ts';
import { hasOwnIdentity, probeReadability } from './identity-check.ts';

type Context = Pick<JobContext, 'config' | 'logger' | 'signal'>;

/** By the SHA-256 of a stored backup: whether the identities decrypt it. */
type Results = Map<string, boolean>;

/** What is not read by then stays unknown. The daemon goes on with its next listing. */
const SEARCH_TIMEOUT_MS = 10_000;
const PARALLEL_HEADERS = 8;
const MAX_SHOWN_IDS = 3;

/**
 * A manifest does not name the recipients, so this reads the header of each backup that the cache lacks.
 * @param savesCache only the service writes to its state directory
 * @returns oldest first; nothing for a host without an identity
 * @throws only when the signal aborts
 */
export async function findUnreadableBackups(
  catalog: Catalog,
  cluster: Pick<ClusterConfig, 'encryption'> | undefined,
  context: Context,
  { savesCache = false } = {},
): Promise<Backup[]> {
  const encrypted = backupsFor('intact', catalog.backups).filter(isEncrypted);
  if (cluster === undefined || !hasOwnIdentity(cluster) || encrypted.length === 0) return [];
  const identities = await loadIdentities(cluster).catch(() => undefined);
  if (identities === undefined) return [];

  const cache = cacheFileOf(context.config.stateDir, catalog.cluster, identities);
  const { state: cached } = await cache.read();
  const unknown = encrypted.filter((backup) => !cached.has(digestOf(backup)));
  const probed = await probeHeaders(unknown, catalog, identities, context);
  const kept = new Set(encrypted.map(digestOf));
  const results = new Map([...cached, ...probed].filter(([digest]) => kept.has(digest)));
  if (savesCache && probed.size > 0)
    await cache.write(results).catch((error: unknown) => context.logger.debug({ error: asError(error) }, 'cannot cache the age headers'));
  return encrypted.filter((backup) => results.get(digestOf(backup)) === false);
}

export function describeUnreadable(backups: readonly Backup[], { encryption }: Pick<ClusterConfig, 'encryption'>): string {
  const ids = backups.map(({ id }) => id).toReversed();
  return `the age identity (${encryption.identity?.origin}) cannot decrypt ${count(ids.length, 'kept backup')}: ${shortList(ids, MAX_SHOWN_IDS)}`;
}

/** The newest come first, because the oldest may be in an archive tier. */
async function probeHeaders(
  backups: readonly Backup[],
  { unreachable }: Catalog,
  identities: readonly string[],
  { config, logger, signal }: Context,
): Promise<Results> {
  const results: Results = new Map();
  const names = [...new Set(backups.flatMap(sourcesOf))].filter((name) => !unreachable.some(({ store }) => store === name));
  if (names.length === 0) return results;
  const deadline = abortAfter(SEARCH_TIMEOUT_MS, signal);
  try {
    await withStores(config, names, logger, (stores) =>
      inParallel(backups.toReversed(), PARALLEL_HEADERS, deadline, async (backup) => {
        const readability = await probeReadability(backup, stores, identities, deadline);
        if (readability !== 'unknown') results.set(digestOf(backup), readability === 'readable');
      }),
    );
  } catch (error) {
    signal.throwIfAborted();
    logger.debug({ error: asError(error) }, 'cannot test the age identity on all backups');
  }
  return results;
}

function digestOf({ manifest }: Backup): string {
  return manifest.stored.sha256;
}

/** The results of other identities count as empty. */
function cacheFileOf(stateDir: string, cluster: string, identities: readonly string[]): StateFile<Results> {
  const identitiesDigest = createHash('sha256').update(identities.join('\n')).digest('hex').slice(0, 16);
  return stateFile<Results>(statePath(stateDir, 'cache', `readable.${cluster}.json`), {
    empty: new Map(),
    synced: false,
    encode: (results) => ({ identities: identitiesDigest, backups: Object.fromEntries(results) }),
    decode(value) {
      if (!isRecord(value) || value['identities'] !== identitiesDigest || !isRecord(value['backups'])) return undefined;
      return new Map(Object.entries(value['backups']).map(([digest, isReadable]) => [digest, isReadable === true]));
    },
  });
}
