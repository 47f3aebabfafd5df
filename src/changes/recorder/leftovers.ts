/**
 * Leftovers are unsent changes in the other directories of this cluster name. They come from an older layout or
 * configuration, or from another daemon. Only a backup of their generation in our stores shows that they are ours: a
 * generation ID is random, whereas clones share their cluster ID. All other leftovers stay on disk.
 */
import { readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { catalogCache, readTrustedCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { loadSignerIfReadable } from '../../catalog/signing.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { ClusterConfig, Config } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError } from '../../errors.ts';
import { clusterOf, withStores } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { ignoreErrno } from '../../util/errno.ts';
import { refuseUntrustedLinks } from '../../util/links.ts';
import { count } from '../../util/words.ts';
import {
  changesDirectory,
  clusterChangesDirectory,
  hasSameRecipients,
  listOtherDirectories,
  readRecordingStates,
  type RecordingState,
} from '../recorder-state.ts';
import { readPrefix } from '../segments/frames.ts';
import { PENDING } from './segment-spool.ts';
import { encodedSegmentOf, findOlderThan, LOCAL_SEGMENT_SUFFIX, RecorderGate, Uploads } from './uploads.ts';

type Context = Pick<JobContext, 'config' | 'logger' | 'signal'>;
type Role = 'active' | 'standby';

interface Leftover {
  readonly path: string;
  /** It lies in the cluster's directory itself, whose name does not show the recipients. */
  readonly isLegacy: boolean;
  /** No running daemon is expected to finish or upload it. */
  readonly isAbandoned: boolean;
}

const ABANDONED_MS = 10 * 60_000;
const INTERVAL_MS = 10 * 60_000;
/** The interval while a store that may know a leftover is unreachable. */
const OUTAGE_INTERVAL_MS = 15_000;

const PENDING_ADVICE =
  'they were still waiting for a base backup, so nothing shows whose they are. Delete these files, unless another daemon on this host records them';
const UNMATCHED_ADVICE =
  'the stores have no backup of their generation, or they were recorded for other encryption. A daemon with their stores and recipients uploads them. If there will be none, delete these files';

/** Another daemon may still be writing its newest file. It closes each file after `changes.every`. */
function abandonedAfterMs({ changes }: ClusterConfig): number {
  return ABANDONED_MS + changes.everyMs;
}

export class Leftovers {
  readonly #cluster: ClusterConfig;
  readonly #uploads: Uploads;
  readonly #role: Role;
  readonly #context: Context;
  readonly #warnedDirectories = new Set<string>();
  #dueMs = 0;

  constructor(cluster: ClusterConfig, uploads: Uploads, role: Role, context: Context) {
    this.#cluster = cluster;
    this.#uploads = uploads;
    this.#role = role;
    this.#context = context;
  }

  /** Never rejects: leftovers must not prevent new changes from being recorded. */
  async collectIfDue(): Promise<void> {
    const { logger, signal } = this.#context;
    if (performance.now() < this.#dueMs) return;
    try {
      await this.collect();
    } catch (error) {
      if (!signal.aborted) logger.warn({ error: asError(error) }, 'cannot upload the unsent changes of an earlier configuration');
    }
  }

  /**
   * Queues the leftovers that are ours for upload, and warns of the others.
   * @returns how many files a later call may still queue
   */
  async collect(): Promise<number> {
    this.#dueMs = performance.now() + INTERVAL_MS;
    const found = await this.#list();
    const closed = found.filter(({ path, isAbandoned }) => isAbandoned || !path.endsWith(LOCAL_SEGMENT_SUFFIX));
    const openCount = found.length - closed.length;
    if (closed.length === 0) return openCount;

    const catalog = await this.#listBackups();
    const staying: Leftover[] = [];
    for (const leftover of closed) {
      // Another daemon of this cluster may upload the file at the same time.
      if (await isOurs(leftover, catalog, this.#cluster)) await this.#uploads.moveIn(leftover.path).catch(ignoreErrno('ENOENT'));
      else staying.push(leftover);
    }
    if (staying.length < closed.length) void this.#uploads.send();

    if (catalog.unreachable.length > 0) {
      this.#dueMs = performance.now() + OUTAGE_INTERVAL_MS;
      return openCount + staying.length;
    }
    this.#warnOf(staying.filter(({ isAbandoned }) => isAbandoned));
    return openCount;
  }

  async #list(): Promise<Leftover[]> {
    const { config } = this.#context;
    const found: Leftover[] = [];
    for (const directory of await listOtherDirectories(config, this.#cluster)) {
      const isLegacy = directory === clusterChangesDirectory(config, this.#cluster);
      const names = await listSegmentFiles(directory);
      // Beside a standby, the active daemon may still write there.
      const isUpgraded = isLegacy && this.#role === 'active';
      const abandoned = new Set(isUpgraded ? names : await findOlderThan(abandonedAfterMs(this.#cluster), directory, names));
      for (const name of names) found.push({ path: join(directory, name), isLegacy, isAbandoned: abandoned.has(name) });
    }
    return found;
  }

  #listBackups(): Promise<Catalog> {
    const { config, logger } = this.#context;
    const { name, backup, changes } = this.#cluster;
    const options = { cache: catalogCache(config), timeoutMs: SLOW_STORE_TIMEOUT_MS };
    const storeNames = [...new Set([...backup.stores, ...changes.stores])];
    return withStores(config, storeNames, logger, (stores) => readTrustedCatalog(stores, name, this.#context, options));
  }

  #warnOf(staying: readonly Leftover[]): void {
    for (const [directory, files] of Map.groupBy(staying, ({ path }) => dirname(path))) {
      if (this.#warnedDirectories.has(directory)) continue;
      this.#warnedDirectories.add(directory);
      const advice = basename(directory) === PENDING ? PENDING_ADVICE : UNMATCHED_ADVICE;
      this.#context.logger.warn({ path: directory }, `unsent changes stay on disk (${count(files.length, 'file')}): ${advice}`);
    }
  }
}

async function listSegmentFiles(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch((): string[] => []);
  const pending = await readdir(join(directory, PENDING)).catch((): string[] => []);
  const all = [...names, ...pending.map((name) => join(PENDING, name))];
  return all.filter((name) => name.endsWith(LOCAL_SEGMENT_SUFFIX) || encodedSegmentOf(name) !== undefined).toSorted();
}

async function isOurs({ path, isLegacy }: Leftover, { backups }: Catalog, cluster: ClusterConfig): Promise<boolean> {
  const encoded = encodedSegmentOf(basename(path));
  const generationId = encoded?.generationId ?? (await readGenerationId(path));
  const newest = backups.findLast((backup) => backup.generationId === generationId);
  if (newest === undefined) return false;

  // An encoded segment already has its protection. A local segment is plaintext, and gets today's.
  if (!isLegacy) return encoded !== undefined || hasSameRecipients(dirname(path), cluster);
  // In the cluster's directory itself, which daemons shared, a daemon without encryption may have encoded another's segment.
  const wouldBeEncrypted = encoded?.encrypted ?? cluster.encryption.recipients.length > 0;
  return wouldBeEncrypted || newest.manifest.stored.encryption === 'none';
}

/** Returns undefined if the local segment has no generation yet, is damaged, or is gone. */
async function readGenerationId(path: string): Promise<string | undefined> {
  if (basename(dirname(path)) === PENDING) return undefined;
  try {
    return readPrefix(await readFile(path))?.header.lineage;
  } catch {
    return undefined;
  }
}

interface KnownCluster {
  readonly clusterId: string;
  readonly generationId: string | undefined;
  readonly areStoresUnreachable: boolean;
}

/**
 * Returns the state from which a recorder with a new directory resumes. During a store outage the cluster ID must do. The
 * state holds no keys or values, and the recorder compares its fingerprints with the cluster.
 */
export async function readInheritedState(config: Config, cluster: ClusterConfig, known: KnownCluster): Promise<RecordingState | undefined> {
  const states = await readRecordingStates(await listOtherDirectories(config, cluster));
  const candidates = states.filter(({ clusterId, generationId }) => clusterId === known.clusterId && generationId !== undefined);
  if (!known.areStoresUnreachable) return candidates.find(({ generationId }) => generationId === known.generationId);
  const isAmbiguous = new Set(candidates.map(({ generationId }) => generationId)).size > 1;
  return isAmbiguous ? undefined : candidates[0];
}

// Uploads changes that this host recorded before another daemon became active, for example during a store outage. The
// other daemon may have recorded only what etcd still had.

export interface DeliveryResult {
  /** Number of files that are still missing from a store, including those that were too recent to upload. */
  readonly waiting: number;
}

export async function deliverChanges({ cluster: name }: { readonly cluster: string }, context: JobContext): Promise<DeliveryResult> {
  const cluster = clusterOf(context.config, name);
  await refuseUntrustedLinks(changesDirectory(context.config, cluster));
  return withStores(context.config, cluster.changes.stores, context.logger, async (stores) => {
    const uploads = openUploads(cluster, stores, new RecorderGate(cluster, context), context);
    await uploads.recover(abandonedAfterMs(cluster));
    const undecided = await new Leftovers(cluster, uploads, 'standby', context).collect();
    await uploads.send();
    const left = await readdir(changesDirectory(context.config, cluster)).catch((): string[] => []);
    return { waiting: undecided + uploads.queued.length + left.filter((file) => file.endsWith(LOCAL_SEGMENT_SUFFIX)).length };
  });
}

export function openUploads(
  cluster: ClusterConfig,
  stores: readonly Store[],
  gate: RecorderGate,
  { config, logger, signal }: Pick<JobContext, 'config' | 'logger' | 'signal'>,
): Uploads {
  const { name, encryption } = cluster;
  return new Uploads({
    cluster: name,
    directory: changesDirectory(config, cluster),
    stores,
    gate,
    loadSigner: () => loadSignerIfReadable(cluster, logger),
    logger,
    signal,
    // Without an identity, this host cannot read its own segments to join them.
    keepPlain: encryption.recipients.length > 0 && encryption.identity === undefined,
  });
}
