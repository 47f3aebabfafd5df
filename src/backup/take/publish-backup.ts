/** Builds the manifest of a checked snapshot, and makes the backup visible in the stores. */
import { hostname } from 'node:os';
import { randomBytes } from 'node:crypto';
import { withNewBackup } from '../../catalog/assemble.ts';
import { newestFor } from '../../catalog/choice.ts';
import { isFaulty } from '../../catalog/copies.ts';
import type { NewFact } from '../../catalog/generations/facts.ts';
import { factsOfBackup } from '../../catalog/generations/assignment.ts';
import { writeGenerationFact } from '../../catalog/facts.ts';
import type { Catalog } from '../../catalog/types.ts';
import { hex } from '../../etcd/ids.ts';
import type { Signer } from '../../format/signatures.ts';
import type { Manifest } from '../../format/types.ts';
import { targetStoresOf } from '../../store/stores.ts';
import type { Store } from '../../store/types.ts';
import { LOG_MESSAGES } from '../../telemetry/logger.ts';
import { command } from '../../util/quote.ts';
import { toolName } from '../../version.ts';
import type { BackupFiles } from '../files/files.ts';
import { type BackupResult, type CheckedSnapshot, composeManifest, resultOf, withAcceptance } from './manifest.ts';
import { publishEach, type StoreResult } from './uploads.ts';
import { uploadToRecovered } from './destinations.ts';
import { recordSlot } from './already-taken.ts';
import type { SnapshotRun } from './backup-run.ts';
import type { StoreSpace } from './space.ts';
import { generationsOutlivedBy } from '../../catalog/generations/states.ts';
import { rulesDigestOf } from '../cleanup/rules-digest.ts';

export interface UnpublishedBackup {
  readonly manifest: Manifest;
  readonly signer: Signer | undefined;
  /** The key of the data object. */
  readonly key: string;
  readonly snapshot: CheckedSnapshot;
  readonly files: BackupFiles | undefined;
  /** Publishing adds the stores that have the manifest, or may still get it. */
  readonly manifestSentTo: Set<Store>;
}

export interface PublishedBackup {
  readonly result: BackupResult;
  /** The earlier listing with this backup and its facts, as if every store had them. */
  readonly catalog: Catalog;
}

type DatedFact = NewFact & { readonly time: string };

export function buildManifest(run: SnapshotRun, id: string, snapshot: CheckedSnapshot): Manifest {
  const { request, cluster, view } = run;
  const { logger } = run.context;
  warnOfUnclearIdentity(run, snapshot);
  const { head, encoded, streamMs } = snapshot.streamed.attempt;
  logger.info({ revision: String(head.revision), bytes: encoded.plainBytes, streamMs: Math.round(streamMs) }, LOG_MESSAGES.snapshotChecked);
  const manifest = composeManifest(snapshot, {
    id,
    cluster: cluster.name,
    startedAt: run.startedAt,
    label: request.label ?? cluster.backup.label,
    host: hostname(),
    totalMs: performance.now() - run.startedMs,
    stores: targetStoresOf(cluster),
    failedStores: run.destinations.failed,
    afterPartial: precedingPartialOf(run),
    retention: rulesDigestOf(cluster.retention, cluster.changes.keepMs),
    warnings: run.warnings,
    voters: view.listed === undefined ? undefined : view.voters,
  });
  if (manifest.suspect !== undefined) logger.error({ id, reason: manifest.suspect }, 'the backup is suspect');
  return manifest;
}

/** Later, a listing cannot tell that the backup was partial: it may have been copied, or pruned from some stores. */
function precedingPartialOf({ request, catalog }: SnapshotRun): string | undefined {
  const previous = newestFor('own', catalog.backups);
  if (previous === undefined || request.slot !== undefined) return undefined;
  const wasPartial = previous.manifest.failedStores !== undefined || isFaulty(previous, catalog.unreachable);
  return wasPartial ? previous.id : undefined;
}

function warnOfUnclearIdentity(run: SnapshotRun, { streamed, assignment }: CheckedSnapshot): void {
  const { uncertainty } = assignment;
  if (uncertainty !== undefined) {
    const accept = command('etcd-warden', 'accept-cluster', '--cluster', run.cluster.name);
    run.warn(
      'history-unclear',
      `${uncertainty}; until you accept this backup, retention keeps the newest verified backup before it: \`${accept}\``,
    );
  }
  for (const clone of generationsOutlivedBy(run.catalog, assignment.generationId))
    run.warn(
      'other-cluster',
      `another cluster (${clone.clusterId}) has stored backups under this name since ${clone.firstId}; they are now used only by their ID`,
    );
  const { clusterId } = streamed.candidate.status;
  const { clusterIdAtEnd } = streamed;
  if (clusterIdAtEnd !== clusterId)
    run.warn('cluster-id-changed', `the cluster ID changed during the stream, from ${hex(clusterId)} to ${hex(clusterIdAtEnd)}`);
}

/**
 * Releases the cluster lock as soon as one store has the backup.
 * @throws WardenError when no store has the backup
 */
export async function publishBackup(run: SnapshotRun, backup: UnpublishedBackup, space: StoreSpace): Promise<PublishedBackup> {
  const { manifest, snapshot, files } = backup;
  const time = run.context.now().toISOString();
  const facts = factsOfBackup(run.catalog, snapshot.assignment, manifest).map((fact) => ({ ...fact, time }));
  const [stores] = await Promise.all([publishOnStores(run, backup, facts, space), files?.storeSeparately()]);

  // The manifest is signed as it is stored.
  const signed = backup.signer !== undefined;
  const result = { ...resultOf(manifest, snapshot, stores, performance.now() - run.startedMs, files?.result()), signed };
  const { id, revision, outcome, storedBytes, durationMs, encrypted } = result;
  const provedBy = manifest.proof?.members;
  run.context.logger.info({ id, revision, outcome, storedBytes, durationMs, provedBy, encrypted, signed }, LOG_MESSAGES.backupPublished);
  const catalog = withNewBackup(run.catalog, manifest, facts, signed);
  return { result: withAcceptance(result, catalog), catalog };
}

async function publishOnStores(
  run: SnapshotRun,
  backup: UnpublishedBackup,
  facts: readonly DatedFact[],
  space: StoreSpace,
): Promise<StoreResult[]> {
  const { destinations } = run;
  const { signal, logger, progress, yieldSignal } = run.context;
  const { manifest, signer, key, files, manifestSentTo } = backup;
  const { uploads, uploadTo, encoded } = backup.snapshot.streamed.attempt;
  progress({ step: 'publish', message: 'waiting for the stores' });

  // Poll the stores that were unavailable, until one store has the backup or all others have failed.
  const stopPolling = new AbortController();
  const working = new Set(destinations.ready.map(({ name }) => name));
  const lateUploads = uploadToRecovered(destinations.unavailable, uploadTo, {
    neededBytes: encoded.storedBytes,
    stopSignal: AbortSignal.any([stopPolling.signal, signal]),
  });

  const published = await publishEach([...uploads, ...lateUploads], {
    manifest,
    signer,
    key,
    manifestSentTo,
    stores: run.stores,
    logger,
    signal,
    progress,
    async beforeManifest(store) {
      await files?.storeOn(store);
      // A crash before the manifest is written is harmless: the acceptance of a generation without backups has no effect.
      for (const fact of facts) await storeFact(run, store, fact, signer);
    },
    freeUpSpace: space.canFreeUp ? space.freeUpAfterFailedWrite.bind(space) : undefined,
    uploadTo,
    dropped: destinations.unavailable.map(({ store }) => store),
    async onFirstPublished() {
      stopPolling.abort();
      await recordSlot(run, manifest.id);
      // From here on only the stores are busy, so other jobs may use the members.
      await run.lock.release();
    },
    onFailed(store) {
      working.delete(store);
      if (working.size === 0) stopPolling.abort();
    },
    deadlineMs: run.deadlineMs,
    yieldSignal,
    startedMs: run.startedMs,
  });
  // If the caller has aborted this run, throw, although the published copies stay. If the backup has timed out
  // instead, the result reports which stores have it.
  run.callerSignal.throwIfAborted();
  return destinations.results(published);
}

async function storeFact({ cluster, context }: SnapshotRun, store: Store, fact: DatedFact, signer: Signer | undefined): Promise<void> {
  const options = { tool: toolName, now: new Date(fact.time), random: randomBytes, signal: context.signal, signer };
  await writeGenerationFact([store], cluster.name, fact, options);
}
