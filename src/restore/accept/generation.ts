/** Decides what `accept-cluster` accepts for a cluster that another tool has restored or rebuilt. Changes nothing. */
import type { NewFact } from '../../catalog/generations/facts.ts';
import { isAccepted, isClone } from '../../catalog/generations/states.ts';
import { nothingFound } from '../../catalog/find.ts';
import { hasReplacedAcceptedData, isAnnounced } from '../../catalog/generations/announcements.ts';
import { dataLossOf } from '../../catalog/generations/emptied.ts';
import { generationFor } from '../../catalog/generations/owner.ts';
import { highestBackupId, unseenBackupsOf } from '../../catalog/generations/unseen.ts';
import { readTrustedCatalog } from '../../catalog/load.ts';
import type { Catalog } from '../../catalog/types.ts';
import type { Generation } from '../../catalog/generations/types.ts';
import type { ClusterConfig } from '../../config/types.ts';
import type { JobContext } from '../../context.ts';
import { asError, WardenError } from '../../errors.ts';
import { accessOf } from '../../etcd/client/access.ts';
import { confirmQuorum } from '../../etcd/cluster/confirm-quorum.ts';
import { probeCluster } from '../../etcd/cluster/probe.ts';
import { hex } from '../../etcd/ids.ts';
import type { LossAccount } from '../loss/account/types.ts';
import {
  compareRunningCluster,
  type ListedStores,
  readGenerationLoss,
  type RunningComparison,
  withStoredData,
} from '../loss/acceptance.ts';
import { withStores } from '../../store/stores.ts';
import { clusterText } from '../../util/names.ts';
import { abortAfter, withTimeout } from '../../util/timeouts.ts';
import { checkPendingAcceptance, readDataToAccept } from './accepted-data.ts';
import { acceptanceWarningOf, refuseReplacedCluster } from './emptied.ts';
import { detectNewHistory, type NewHistory } from './new-history.ts';
import { type ProbedCluster, probeOwnerIfUnaccepted } from '../../changes/probe-owner.ts';

const PROBE_TIMEOUT_MS = 15_000;

export interface AcceptanceRequest extends ListedStores {
  /** False for the default endpoint, which may belong to any cluster. */
  readonly hasNamedEndpoints: boolean;
  readonly reason: string | undefined;
}

interface Recording {
  /** What to write to the stores. */
  readonly fact: NewFact;
  readonly loss: LossAccount;
}

/** The running cluster, which has no backup yet. */
type RunningPlan = { readonly kind: 'running'; readonly next: NewHistory } & Recording;

/** The newest generation. */
interface StoredPlan extends Recording {
  readonly kind: 'stored';
  /** The backups that may not continue the ones before them. */
  readonly uncertainIds: readonly string[];
  readonly warnings: readonly string[];
}

export type AcceptancePlan =
  | RunningPlan
  | StoredPlan
  /** The running cluster is accepted already, and still has no backup. */
  | { readonly kind: 'pending'; readonly next: NewHistory }
  | { readonly kind: 'nothing'; readonly probeFailure: Error | undefined };

type Probe =
  /** `next` is the history that the next backup will start, unless a restore or a recovery has announced it. */
  | ({ readonly kind: 'running'; readonly next: NewHistory | undefined; readonly keyPrefix: string } & ProbedCluster)
  | { readonly kind: 'unknown'; readonly failure?: Error };

/** @throws WardenError `nothing-found` without a backup */
export function newestGenerationOf(catalog: Catalog): Generation {
  const generation = generationFor(catalog, undefined);
  if (generation === undefined) throw noBackupError(catalog);
  return generation;
}

/** Beside a clone, the endpoints decide which generation is accepted. */
export async function withGenerationToAccept(catalog: Catalog, context: JobContext): Promise<Catalog> {
  return catalog.generations.some(isClone) ? probeOwnerIfUnaccepted(catalog, context) : catalog;
}

export function areBackupsAccepted(catalog: Catalog): boolean {
  return isAccepted(newestGenerationOf(catalog)) && catalog.discontinuities.every(({ accepted }) => accepted);
}

/** @throws WardenError `refused` for an emptied generation whose cluster has been replaced since */
export async function planAcceptance(request: AcceptanceRequest, context: JobContext): Promise<AcceptancePlan> {
  const { catalog } = request;
  const areAccepted = areBackupsAccepted(catalog);
  const probe = await probeRunningCluster(request, context);

  if (probe.kind === 'running' && probe.next !== undefined && isMeant(probe.next, catalog)) {
    if (await checkPendingAcceptance(catalog, probe, context.signal)) return { kind: 'pending', next: probe.next };
    return planRunning(request, await compareWithStores(request, probe, context), probe.next, context);
  }
  const hasUnseenBackups = unseenBackupsOf(catalog).length > 0;
  if (!areAccepted || hasUnseenBackups) return planStored(request, probe, context);
  if (probe.kind === 'unknown') return { kind: 'nothing', probeFailure: probe.failure };
  return planRollbackInChangeLog(request, probe, context);
}

/**
 * Whether the operator means the running cluster instead of the stored backups. An unaccepted generation can belong to a
 * different cluster whose backups were copied here, or to data that had replaced the accepted data for a while.
 */
function isMeant(next: NewHistory, catalog: Catalog): boolean {
  const { id, clusterId } = newestGenerationOf(catalog);
  return areBackupsAccepted(catalog) || next.clusterId !== clusterId || hasReplacedAcceptedData(catalog, id);
}

/**
 * Makes the account of the flag `--accept-cluster`.
 * @returns undefined if the cluster or the stores cannot be read, which the backup reports itself
 */
export function readLossOfFlag(settings: ClusterConfig, context: JobContext): Promise<LossAccount | undefined> {
  const { config, logger } = context;
  const read = (signal: AbortSignal): Promise<LossAccount> =>
    withStores(config, settings.backup.stores, logger, async (stores) => {
      const limited = { ...context, signal };
      const access = accessOf(settings);
      const catalog = await readTrustedCatalog(stores, settings.name, limited);
      const view = await probeCluster(access, { signal, logger });
      const { loss } = await compareWithStores({ stores, catalog, settings }, { view, access }, limited);
      return loss;
    });
  return withTimeout(PROBE_TIMEOUT_MS, context.signal, read).catch(() => undefined);
}

/** The default endpoint is queried only if the stores leave nothing to accept. */
async function probeRunningCluster({ settings, catalog, hasNamedEndpoints }: AcceptanceRequest, context: JobContext): Promise<Probe> {
  const shouldProbe = hasNamedEndpoints || areBackupsAccepted(catalog);
  if (settings === undefined || !shouldProbe) return { kind: 'unknown' };
  const access = accessOf(settings);
  const signal = abortAfter(PROBE_TIMEOUT_MS, context.signal);
  const now = context.now();
  try {
    const probed = await probeCluster(access, { signal, logger: context.logger });
    const view = await confirmQuorum(access, probed, signal);
    const next = await detectNewHistory(catalog, access, view, { signal, now });
    return { kind: 'running', view, access, next, keyPrefix: settings.keyPrefix };
  } catch (error) {
    context.signal.throwIfAborted();
    return { kind: 'unknown', failure: asError(error) };
  }
}

/** As after a restore, the generation gets its ID only with its first backup. */
async function planRunning(
  request: AcceptanceRequest,
  { running, loss }: RunningComparison,
  next: NewHistory,
  context: JobContext,
): Promise<RunningPlan> {
  const { catalog, reason } = request;
  const data = await readDataToAccept(running, { cluster: catalog.cluster, clusterId: next.clusterId }, context.signal);
  const fact = {
    kind: 'advance-acceptance',
    clusterId: next.clusterId,
    reason: reason ?? next.reason,
    backup: highestBackupId(catalog),
    data,
  } as const;
  return { kind: 'running', next, fact, loss };
}

async function planStored(request: AcceptanceRequest, probe: Probe, context: JobContext): Promise<AcceptancePlan> {
  const { catalog, reason } = request;
  const { id: generationId, clusterId } = newestGenerationOf(catalog);
  const newest = catalog.backups.findLast((backup) => backup.generationId === generationId);
  if (newest === undefined) throw noBackupError(catalog);
  const dataLoss = dataLossOf(catalog, newest);
  if (dataLoss !== undefined && probe.kind === 'running') await refuseReplacedCluster(dataLoss, probe, context.signal);
  const warnings = dataLoss === undefined ? [] : [acceptanceWarningOf(dataLoss), ...uncheckedWarningsOf(probe)];

  const uncertainIds = catalog.discontinuities.filter(({ accepted }) => !accepted).map(({ id }) => id);
  // A running cluster has far more records to compare than a manifest.
  const loss =
    probe.kind === 'running' && uncertainIds.length === 0
      ? (await compareWithStores(request, probe, context)).loss
      : await withStoredData(request, context, (stored) => readGenerationLoss(stored, newest, context.signal));
  const fact = { kind: 'acceptance', generationId, clusterId, backup: newest.id, reason } as const;
  return { kind: 'stored', uncertainIds, warnings, fact, loss };
}

function uncheckedWarningsOf(probe: Probe): string[] {
  if (probe.kind === 'running') return [];
  return [`could not check whether the cluster has been restored since: ${probe.failure?.message ?? 'no endpoints are configured'}`];
}

/** A cluster that was rolled back to a state after its newest backup still continues that backup. */
async function planRollbackInChangeLog(request: AcceptanceRequest, running: ProbedCluster, context: JobContext): Promise<AcceptancePlan> {
  const { catalog } = request;
  const nothing = { kind: 'nothing', probeFailure: undefined } as const;
  const clusterId = hex(running.view.clusterId);
  const isComparable = running.view.quorum && clusterId === newestGenerationOf(catalog).clusterId;
  if (!isComparable || isAnnounced(catalog, clusterId)) return nothing;
  const comparison = await compareWithStores(request, running, context);
  if (comparison.loss.verdict !== 'lost') return nothing;
  return planRunning(request, comparison, { clusterId, reason: 'it does not continue the change log' }, context);
}

function compareWithStores(stores: ListedStores, { view, access }: ProbedCluster, context: JobContext): Promise<RunningComparison> {
  return withStoredData(stores, context, (stored) => compareRunningCluster(stored, view, access, context.signal));
}

function noBackupError(catalog: Catalog): WardenError {
  return nothingFound(catalog, `there is no backup of ${clusterText(catalog.cluster)}`, 'the first backup does not need to be accepted');
}
