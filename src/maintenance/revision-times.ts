/** Reads revision timestamps and proof results from the stored backups. */
import { newestFor } from '../catalog/choice.ts';
import { currentGeneration } from '../catalog/generations/states.ts';
import { catalogCache, readTrustedCatalog } from '../catalog/load.ts';
import type { Catalog } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import type { JobContext } from '../context.ts';
import { asError, WardenError } from '../errors.ts';
import type { RecordedDifference } from '../etcd/hashkv/recorded-difference.ts';
import { withStores } from '../store/stores.ts';
import { raceTimeout } from '../util/timeouts.ts';
import { proofHistory } from '../verify/proof/history.ts';
import type { ClusterState, RevisionMark } from './planner/types.ts';
import { withoutRolledBack } from './record-entries.ts';
import type { Samples } from './types.ts';

/** Planning works without the stores, so it waits no longer than this for them. */
const STORE_TIMEOUT_MS = 10_000;

export interface StoredTimes {
  readonly marks: readonly (RevisionMark & { readonly clusterId: string })[];
  readonly disagreement: RecordedDifference | 'unknown' | undefined;
  readonly backup: (NonNullable<ClusterState['backup']> & { readonly clusterId: string }) | undefined;
  /** Warnings to show to the user. */
  readonly notes: readonly string[];
}

/**
 * @param prefetched a catalog that the caller is already reading
 * @throws only when the signal aborts
 */
export async function readStoredTimes(
  cluster: ClusterConfig,
  context: JobContext,
  prefetched?: Promise<Catalog>,
  timeoutMs = STORE_TIMEOUT_MS,
): Promise<StoredTimes> {
  const empty: StoredTimes = { marks: [], disagreement: 'unknown', backup: undefined, notes: [] };
  if (cluster.backup.stores.length === 0) return empty;
  const stop = new AbortController();
  const signal = AbortSignal.any([context.signal, stop.signal]);
  const read = async (): Promise<StoredTimes> => {
    const catalog = await (prefetched ??
      withStores(context.config, cluster.backup.stores, context.logger, (stores) =>
        readTrustedCatalog(stores, cluster.name, { ...context, signal }, { cache: catalogCache(context.config) }),
      ));
    return storedTimesOf(catalog);
  };
  const timedOut = (): Error => new WardenError('timeout', `the stores did not respond within ${timeoutMs / 1000} s`);
  try {
    return await raceTimeout(timeoutMs, signal, read, timedOut);
  } catch (error) {
    context.signal.throwIfAborted();
    const note = `cannot determine the times of earlier revisions, or whether a proof found different data: ${asError(error).message}`;
    return { ...empty, notes: [note] };
  } finally {
    stop.abort();
  }
}

/** Only the current generation belongs to this cluster. */
function storedTimesOf(catalog: Catalog): StoredTimes {
  const generationId = currentGeneration(catalog.generations)?.id;
  const found = proofHistory(catalog, generationId).disagreement;
  const marks = catalog.backups
    .filter((backup) => backup.generationId === generationId)
    .flatMap(({ manifest: { clusterId, marks: own } }) =>
      own.map(({ time, revision }) => ({ clusterId, timeMs: Date.parse(time), revision: BigInt(revision) })),
    );
  return {
    marks,
    disagreement: found,
    backup: newestVerified(catalog, generationId),
    notes: [],
  };
}

function newestVerified({ backups }: Catalog, generationId: string | undefined): StoredTimes['backup'] {
  const found = newestFor('restorable', backups, (backup) => backup.generationId === generationId);
  if (found === undefined) return undefined;
  const { clusterId, revision, warnings } = found.manifest;
  const noSpace = warnings.some(({ code }) => code === 'nospace-armed');
  return { clusterId, atMs: found.timeMs, revision: BigInt(revision), noSpace };
}

/** Returns this cluster's marks from backups, the daemon's samples and the maintenance record, oldest first. */
export function marksOf(
  clusterId: string,
  stored: StoredTimes['marks'],
  samples: Samples,
  recorded: readonly RevisionMark[] = [],
): RevisionMark[] {
  const own = stored.filter((mark) => mark.clusterId === clusterId).map(({ timeMs, revision }) => ({ timeMs, revision }));
  const sampled = samples.clusterId === clusterId ? samples.marks : [];
  return withoutRolledBack([...own, ...sampled, ...recorded].toSorted((a, b) => a.timeMs - b.timeMs));
}
