/** Decides which generation a backup belongs to, also if a clone writes to the same name. */
import { randomBytes } from 'node:crypto';
import { currentGeneration, generationFor } from '../../catalog/history/generations.ts';
import type { Catalog } from '../../catalog/types.ts';
import { refused, WardenError } from '../../errors.ts';
import { hex } from '../../etcd/ids.ts';
import type { ClusterView } from '../../etcd/types.ts';
import { CLONE_REMEDY, describeClone } from '../inventory/mismatch.ts';
import { identifyGeneration } from '../../changes/own-generation.ts';
import { assignLineage } from './generation.ts';
import { findRunningOriginal, isOriginalOfFork } from './original.ts';
import type { BackupRun, SnapshotRun } from './backup-run.ts';

type ChosenLineage = Pick<SnapshotRun, 'catalog' | 'assignment'>;

/** @throws WardenError `refused` for a clone or a new generation that the caller must accept first */
export async function chooseLineage(run: BackupRun, listed: Catalog, view: ClusterView): Promise<ChosenLineage> {
  const { request, access, context } = run;
  const catalog = await identifyGeneration(withSurvivorIdentified(listed, view), { view, access }, context.signal);
  const isOriginal = await isOriginalOfFork(catalog, { view, access }, context.signal);
  const acceptCluster = request.acceptCluster || isOriginal;
  if (!acceptCluster) await refuseClone(run, catalog, view);

  const assignment = assignLineage(catalog, view, { ...request, acceptCluster }, randomBytes);
  // A run that frees up space for this backup removes nothing of another cluster.
  return { catalog: { ...catalog, running: { lineage: assignment.lineage } }, assignment };
}

/** The backup of an unaccepted cluster must not lock out a member of the accepted one that has lost its quorum. */
function withSurvivorIdentified(catalog: Catalog, view: ClusterView): Catalog {
  const clusterId = hex(view.clusterId);
  const lastAccepted = catalog.generations.findLast(({ accepted }) => accepted);
  if (view.quorum || lastAccepted?.clusterId !== clusterId) return catalog;
  if (currentGeneration(catalog.generations)?.clusterId === clusterId) return catalog;
  return { ...catalog, running: { lineage: lastAccepted.lineage } };
}

/** A schedule still backs up a cluster that only the stores call a clone, because its original may have stopped since. */
async function refuseClone({ request, access, context }: BackupRun, catalog: Catalog, view: ClusterView): Promise<void> {
  const generation = generationFor(catalog, hex(view.clusterId));
  const hint = `${CLONE_REMEDY} \`etcd-warden backup --accept-cluster\``;
  if (generation?.clone === true && request.onNewGeneration === 'refuse')
    throw new WardenError('refused', describeClone(catalog), { hint });
  if (generation !== currentGeneration(catalog.generations)) return;

  const original = await findRunningOriginal(catalog, { view, access }, context.signal);
  if (original === undefined) return;
  const message = `this cluster is a clone: the cluster that is backed up as ${catalog.cluster} is still running at ${original}`;
  throw refused(message, hint);
}
