/** The part of `accept-cluster` for a cluster that another tool has restored or rebuilt. */
import { detectNewHistory, type NewHistory } from '../backup/take/running-cluster.ts';
import { writeAcceptance } from '../catalog/facts.ts';
import { announcedRestore, currentGeneration } from '../catalog/history/generations.ts';
import { readTrustedCatalog } from '../catalog/load.ts';
import type { Catalog, Generation } from '../catalog/types.ts';
import type { ClusterConfig } from '../config/types.ts';
import { asError, WardenError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import type { ClusterAccess, ClusterView } from '../etcd/types.ts';
import { IMPORTED_LINEAGE } from '../format/ids.ts';
import type { LossAccount } from '../loss/types.ts';
import { type ListedStores, readGenerationLoss, readRunningLoss, withStoredData } from '../restore/loss/acceptance.ts';
import { withStores } from '../store/stores.ts';
import { withTimeout } from '../util/timeouts.ts';
import { acceptWith } from './acceptance.ts';
import type { CommandResult, Invocation } from './command.ts';
import { factResult, signedFactContext } from './facts.ts';
import type { PREVIEW_ACCEPTANCE, REASON } from './flags.ts';
import { lostText, showBeforeActing } from './output/loss.ts';
import { withCatalog } from './selection.ts';

const PROBE_TIMEOUT_MS = 15_000;

type AcceptInvocation = Invocation<[typeof REASON, typeof PREVIEW_ACCEPTANCE]>;

interface Running {
  readonly view: ClusterView;
  readonly access: ClusterAccess;
  /** The history that its next backup will start, if that is not accepted. */
  readonly next: NewHistory | undefined;
}

interface Subject extends ListedStores {
  readonly cluster: string;
  /** The newest one. */
  readonly generation: Generation;
}

/** @param choose decides a contested recovery */
export function acceptGeneration(
  invocation: AcceptInvocation,
  choose: (() => Promise<CommandResult | undefined>) | undefined,
): Promise<CommandResult> {
  return withCatalog(invocation, async ({ stores, cluster, settings, catalog }) => {
    const generation = currentGeneration(catalog.generations);
    if (generation === undefined)
      throw new WardenError('nothing-found', `there is no backup of ${cluster}`, { hint: 'the first backup does not need to be accepted' });
    const subject = { stores, cluster, settings, catalog, generation };
    const isDone = generation.accepted && catalog.seams.every(({ accepted }) => accepted);
    const choice = isDone ? await choose?.() : undefined;
    if (choice !== undefined) return choice;

    const shouldProbe = isDone || invocation.loaded.origins[`clusters.${settings?.name}.endpoints`]?.kind !== 'default';
    const probed = shouldProbe && settings !== undefined ? await probeRunningCluster(invocation, settings, catalog) : undefined;
    const running = probed instanceof Error ? undefined : probed;
    // An unaccepted generation can also belong to a different cluster whose backups were copied here.
    if (running?.next !== undefined && (isDone || running.next.clusterId !== generation.clusterId))
      return acceptRunning(invocation, subject, { ...running, next: running.next });
    if (!isDone) return acceptStored(invocation, subject, running);
    const next = running && (await findRollbackInChangeLog(invocation, subject, running));
    if (running !== undefined && next !== undefined) return acceptRunning(invocation, subject, { ...running, next });
    return alreadyAccepted(subject, probed instanceof Error ? probed : undefined);
  });
}

/** A cluster that was rolled back to a state after its newest backup still continues that backup. */
async function findRollbackInChangeLog(
  { context }: Invocation,
  subject: Subject,
  { view, access }: Running,
): Promise<NewHistory | undefined> {
  const clusterId = hex(view.clusterId);
  if (!view.quorum || clusterId !== subject.generation.clusterId || announcedRestore(subject.catalog, clusterId) !== undefined)
    return undefined;
  const { verdict } = await withStoredData(subject, context, (stored) => readRunningLoss(stored, view, access, context.signal));
  return verdict === 'lost' ? { clusterId, reason: 'it does not continue the change log' } : undefined;
}

async function acceptRunning(
  invocation: AcceptInvocation,
  subject: Subject,
  { view, access, next }: Running & { readonly next: NewHistory },
): Promise<CommandResult> {
  const { context, options } = invocation;
  const { stores, cluster, generation } = subject;
  const loss = await withStoredData(subject, context, (stored) => readRunningLoss(stored, view, access, context.signal));
  // As after a restore, the generation gets its lineage only with its first backup.
  const fact = { kind: 'restore', lineage: IMPORTED_LINEAGE, clusterId: next.clusterId, reason: options.reason ?? next.reason } as const;
  const summary = `the running cluster ${next.clusterId} is accepted (${next.reason}): its next backup starts a new generation`;
  return acceptWith(invocation, { ...jsonOf(subject), accepted: generation.accepted, next, loss }, async (json) =>
    factResult(json, summary, await writeAcceptance(stores, cluster, fact, signedFactContext(invocation, cluster))),
  );
}

async function acceptStored(invocation: AcceptInvocation, subject: Subject, running: Running | undefined): Promise<CommandResult> {
  const { context, options } = invocation;
  const { stores, cluster, catalog, generation } = subject;
  const { lineage, clusterId } = generation;
  const newest = catalog.backups.findLast(({ manifest }) => manifest.lineage === lineage)!;
  const uncertain = catalog.seams.filter(({ accepted }) => !accepted).map(({ id }) => id);
  // A running cluster has far more records to compare than a manifest.
  const loss = await withStoredData(subject, context, (stored) =>
    running === undefined || uncertain.length > 0
      ? readGenerationLoss(stored, newest, context.signal)
      : readRunningLoss(stored, running.view, running.access, context.signal),
  );
  const fact = {
    kind: 'accept',
    lineage,
    clusterId,
    backup: newest.id,
    ...(options.reason !== undefined && { reason: options.reason }),
  } as const;
  const summary = generation.accepted
    ? `${uncertain.join(', ')}: accepted as the same cluster as before; older backups are no longer kept as a precaution`
    : `${nameOf(generation)} is accepted; the newest verified backup of each earlier generation is kept until you release it`;
  return acceptWith(invocation, { ...jsonOf(subject), loss }, async (json) =>
    factResult(json, summary, await writeAcceptance(stores, cluster, fact, signedFactContext(invocation, cluster))),
  );
}

/**
 * Shows what the flag `--accept-cluster` gives up. It never prevents the backup, which reports its own failures.
 * @returns undefined if the cluster or the stores cannot be read
 */
export async function showLossOfFlag(invocation: Invocation, settings: ClusterConfig): Promise<LossAccount | undefined> {
  const { config, logger } = invocation.context;
  const read = (signal: AbortSignal): Promise<LossAccount> =>
    withStores(config, settings.backup.stores, logger, async (stores) => {
      const context = { ...invocation.context, signal };
      const access = accessOf(settings);
      const catalog = await readTrustedCatalog(stores, settings.name, context);
      const view = await probeCluster(access, { signal, logger });
      return withStoredData({ stores, catalog, settings }, context, (stored) => readRunningLoss(stored, view, access, signal));
    });
  const loss = await withTimeout(PROBE_TIMEOUT_MS, invocation.context.signal, read).catch(() => undefined);
  if (loss !== undefined && loss.verdict !== 'none' && !invocation.json) showBeforeActing(invocation, lostText(loss), loss);
  return loss;
}

function alreadyAccepted(subject: Subject, probeFailure: Error | undefined): CommandResult {
  return {
    json: { ...jsonOf(subject), stores: [] },
    text: [
      `${nameOf(subject.generation)} is already accepted`,
      probeFailure !== undefined && [
        `could not check whether the running cluster is a different one: ${probeFailure.message}`,
        'if `etcd-warden backup` refuses the cluster, add --accept-cluster to that command',
      ],
    ],
  };
}

function jsonOf({ cluster, generation: { lineage, clusterId } }: Subject): Record<string, unknown> {
  return { cluster, lineage, clusterId, accepted: true };
}

function nameOf({ clusterId, lineage, firstId }: Generation): string {
  return `cluster ${clusterId} (generation ${lineage}, since ${firstId})`;
}

/** @returns an error if no member responds */
async function probeRunningCluster({ context }: Invocation, settings: ClusterConfig, catalog: Catalog): Promise<Running | Error> {
  const access = accessOf(settings);
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(PROBE_TIMEOUT_MS)]);
  const now = context.now();
  try {
    const view = await probeCluster(access, { signal, logger: context.logger });
    return { view, access, next: await detectNewHistory(catalog, access, view, { signal, now }) };
  } catch (error) {
    context.signal.throwIfAborted();
    return asError(error);
  }
}
