/**
 * Proves backups that could not be proved when they were taken, because the write stall would have been too long, no
 * follower responded, or a member was lagging. This works until the cluster compacts the backup's revision. The proof
 * is stored as a check next to the backup.
 */
import { loadIdentities } from '../../archive/age/age.ts';
import { createScratch } from '../../archive/scratch.ts';
import { hasCompleteCopy } from '../../catalog/copies.ts';
import { memberLabel } from '../../catalog/majority.ts';
import { writeCheck } from '../../catalog/facts.ts';
import { generationFor } from '../../catalog/generations/owner.ts';
import { loadCatalog, SLOW_STORE_TIMEOUT_MS } from '../../catalog/load.ts';
import { factContext } from '../../catalog/signing.ts';
import type { Backup, Catalog } from '../../catalog/types.ts';
import { scratchDirectory } from '../../config/scratch-directory.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, errorDetails, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { withClusterLock } from '../../etcd/coordination/cluster-lock.ts';
import { openCoordination } from '../../etcd/coordination/coordination.ts';
import { hex } from '../../etcd/ids.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import type { ClusterAccess, ClusterView } from '../../etcd/types.ts';
import { statusesOf } from '../../etcd/cluster/cluster-view.ts';
import type { Manifest } from '../../format/types.ts';
import type { Store } from '../../store/types.ts';
import { scanCopy } from '../reread.ts';
import { evaluateProof, type HashRequestOptions, requestHashesByPlan, subjectOf, type Verdict } from './verdict.ts';
import { prepareProofPlan, provableBackups } from './history.ts';
import { identifyOwnerByProbe, type ProbedCluster } from '../../changes/probe-owner.ts';

export interface ProveResult {
  readonly cluster: string;
  readonly lines: readonly ProveLine[];
}

interface ProveLine {
  readonly id: string;
  readonly outcome: 'proved' | 'suspect' | 'waiting';
  /** Why there is no proof yet. With `revision-compacted`, there will never be one. */
  readonly code?: string;
  readonly reason?: string;
  readonly proof?: NonNullable<Manifest['proof']>;
  readonly disagreement?: NonNullable<Manifest['disagreement']>;
}

/**
 * Holds the cluster lock, so that no snapshot or defragmentation runs concurrently.
 * @throws WardenError `locked`, or the reason why no member responds
 */
export async function proveCluster(stores: readonly Store[], cluster: ClusterConfig, context: JobContext): Promise<ProveResult> {
  const access = accessOf(cluster);
  const { keyPrefix, name, proof } = cluster;
  const { logger } = context;
  const coordination = cluster.coordinate ? openCoordination(access, { keyPrefix, logger }) : undefined;
  try {
    const options = { work: 'proof', purpose: `proof of ${name}`, keyPrefix, logger } as const;
    return await withClusterLock(coordination, options, context.signal, async (lock) => {
      const signal = AbortSignal.any([context.signal, lock.signal]);
      const view = await probeCluster(access, { signal, logger });
      lock.requireCluster(view.clusterId);
      const catalog = await loadCatalog(stores, name, { ...context, signal }, { timeoutMs: SLOW_STORE_TIMEOUT_MS, isRecurring: true });
      const run: ProveRun = {
        stores,
        cluster,
        access,
        catalog,
        view,
        generationId: await findOwnGenerationId(catalog, { view, access }, signal),
        identities: await loadIdentities(cluster),
        context: { ...context, signal },
        hashOptions: {
          access,
          timeoutMs: proof.timeoutMs,
          context: { ...context, signal },
        },
      };
      const lines: ProveLine[] = [];
      for (const backup of provableBackups(catalog, run.generationId)) lines.push(await proveBackup(backup, run));
      return { cluster: name, lines };
    });
  } finally {
    await coordination?.close();
  }
}

/** A copied VM has the cluster ID of its original, whose backups would look suspect to it. */
async function findOwnGenerationId(catalog: Catalog, probed: ProbedCluster, signal: AbortSignal): Promise<string | undefined> {
  return generationFor(await identifyOwnerByProbe(catalog, probed, signal), undefined)?.id;
}

interface ProveRun {
  readonly stores: readonly Store[];
  readonly cluster: ClusterConfig;
  readonly access: ClusterAccess;
  readonly catalog: Catalog;
  readonly view: ClusterView;
  readonly generationId: string | undefined;
  readonly identities: readonly string[] | undefined;
  readonly context: JobContext;
  readonly hashOptions: HashRequestOptions;
}

async function proveBackup(backup: Backup, run: ProveRun): Promise<ProveLine> {
  const { id, manifest } = backup;
  const { view, identities, context, hashOptions } = run;
  const waiting = (code: string, reason: string): ProveLine => ({ id, outcome: 'waiting', code, reason });
  const isEncrypted = manifest.stored.encryption === 'age';
  if (manifest.clusterId !== hex(view.clusterId))
    return waiting('refused', 'the backup belongs to a different cluster than the one that responds');
  if (isEncrypted && identities === undefined) return waiting('key-missing', 'the backup is encrypted, and no identity is configured');
  const store = run.stores.find(({ name }) => hasCompleteCopy(backup, name));
  if (store === undefined) return waiting('object-missing', 'no reachable store has the backup');
  const plan = await prepareProofPlan({ ...run, keys: manifest.keyCount ?? 0, source: manifest.member?.name });
  if (plan.kind === 'refused') return waiting(plan.code, plan.reason);
  const results = await requestHashesByPlan(plan, BigInt(manifest.revision), hashOptions);
  const failure = results.failures[0];
  if (results.responses.length === 0) return waiting(failure?.code ?? 'unreachable', failure?.message ?? 'no member responds');
  try {
    const scratch = createScratch(scratchDirectory(context.config), { encrypted: isEncrypted });
    const isBalanced = statusesOf(view).some(({ balanced }) => balanced === true);
    const source = isBalanced ? undefined : manifest.member && memberLabel(manifest.member);
    const verdict = await scanCopy(backup, store, identities, context, (scanResult, file) => {
      const { revision } = scanResult.head;
      if (String(revision) !== manifest.revision)
        throw new WardenError('verification-failed', `${id} has revision ${revision}, but its manifest records ${manifest.revision}`);
      return evaluateProof(subjectOf(scanResult, file, scratch, view, source), plan, results, hashOptions);
    });
    return await recordVerdict(id, store, verdict, run);
  } catch (error) {
    context.signal.throwIfAborted();
    const { code, message } = errorDetails(error);
    context.logger.error({ id, store: store.name, error: asError(error) }, 'failed to compare the backup with the cluster');
    return waiting(code, message);
  }
}

async function recordVerdict(
  id: string,
  store: Store,
  { proof, unproved, suspect, disagreement }: Verdict,
  { stores, cluster, context }: ProveRun,
): Promise<ProveLine> {
  const facts = factContext(context, cluster.name);
  if (proof !== undefined) {
    await writeCheck([store], cluster.name, { kind: 'verify', id, store: store.name, level: 'proved', outcome: 'ok', proof }, facts);
    context.logger.info({ id, members: proof.members }, 'members confirmed the backup');
  }
  if (suspect !== undefined) {
    await writeCheck(stores, cluster.name, { kind: 'suspect', id, reason: suspect }, facts);
    context.logger.error({ id, reason: suspect }, 'the backup is suspect');
    return { id, outcome: 'suspect', reason: suspect, ...(disagreement === undefined ? {} : { disagreement }) };
  }
  if (proof !== undefined) return { id, outcome: 'proved', proof, ...(disagreement === undefined ? {} : { disagreement }) };
  return { id, outcome: 'waiting', code: unproved?.code ?? 'inconclusive', reason: unproved?.reason ?? 'no member could be compared' };
}
