import type { NewHistory } from '../../../backup/take/running-cluster.ts';
import { currentGeneration } from '../../../catalog/history/generations.ts';
import type { Catalog } from '../../../catalog/types.ts';
import type { ClusterConfig } from '../../../config/types.ts';
import { asError, WardenError, usageError } from '../../../errors.ts';
import { IMPORTED_LINEAGE } from '../../../format/ids.ts';
import { FACT_EXIT_CODES, factResult, signedFactContext } from '../../facts.ts';
import { CLUSTER_ID, REASON } from '../../flags.ts';
import { withCatalog, chosenCluster, hasStores } from '../../selection.ts';
import { defineCommand, type CommandResult, type Invocation } from '../../command.ts';
import { clusterOf } from '../../../store/stores.ts';

const PROBE_TIMEOUT_MS = 15_000;

export const definition = defineCommand({
  description:
    'After another tool has rebuilt or restored a cluster, its backups start a new generation. The daemon then reports a problem and stops pruning older backups.\nThis command accepts the running cluster, the newest generation, and backups that may belong to a different cluster than the backups before them. The newest verified backup of each earlier generation is kept until you run `release`.\nClusters restored with `etcd-warden restore` are accepted automatically.\nIf a recovery is contested, this command decides for the cluster at the endpoints, and supersedes the other. That needs no store.',
  exitCodes: FACT_EXIT_CODES,
  examples: [
    ['etcd-warden accept-cluster --cluster prod --reason "restored on 22 November"', 'the stores record the reason'],
    ['etcd-warden accept-cluster --voters 1', 'a recovered cluster stays at one member'],
  ],
  options: [REASON, CLUSTER_ID, ['--voters <count>', 'after a restore: accept that the cluster has only this many voters']],
  uses: ['stores'],
  connects: () => true,
  changes: true,
  watchedPrefixes: true,
  run: async (invocation) => {
    const { loaded } = invocation;
    const [voters, chosen] = [invocation.options.voters, invocation.options.clusterId];
    if (voters !== undefined && chosen !== undefined)
      throw usageError('--voters and --cluster-id cannot be combined', 'choose the cluster first');
    const { acceptVoters, chooseCluster } = await import('../../accept-recovery.ts');
    const running = (): ClusterConfig => clusterOf(loaded.config, chosenCluster(loaded));
    if (voters !== undefined) return acceptVoters(invocation, running(), voters);
    const names = Object.keys(loaded.config.clusters).filter((name) => name === (loaded.selected.cluster ?? name));
    // The default endpoint may belong to any cluster, so it is asked only if the stores leave nothing to accept.
    const isNamed = names.length === 1 && loaded.origins[`clusters.${names[0]}.endpoints`]?.kind !== 'default';
    const choose = async (): Promise<CommandResult | undefined> =>
      chosen !== undefined || names.length === 1 ? chooseCluster(invocation, running()) : undefined;
    const isAskedFirst = isNamed || chosen !== undefined || !hasStores(loaded);
    return (isAskedFirst ? await choose() : undefined) ?? acceptGeneration(invocation, isAskedFirst ? undefined : choose);
  },
});

/** @param choose decides a contested recovery */
function acceptGeneration(
  invocation: Invocation<[typeof REASON]>,
  choose: (() => Promise<CommandResult | undefined>) | undefined,
): Promise<CommandResult> {
  return withCatalog(invocation, async ({ stores, cluster, settings, catalog }) => {
    const { backups, generations, seams } = catalog;
    const newest = currentGeneration(generations);
    if (newest === undefined)
      throw new WardenError('nothing-found', `there is no backup of ${cluster}`, {
        hint: 'the first backup does not need to be accepted',
      });
    const { lineage, clusterId, firstId, accepted } = newest;
    const json = { cluster, lineage, clusterId, accepted: true };
    const uncertain = seams.filter((seam) => !seam.accepted).map(({ id }) => id);
    const name = `cluster ${clusterId} (generation ${lineage}, since ${firstId})`;
    const { writeAcceptance } = await import('../../../catalog/facts.ts');
    const isDone = accepted && uncertain.length === 0;
    const choice = isDone ? await choose?.() : undefined;
    if (choice !== undefined) return choice;
    const shouldProbe = isDone || invocation.loaded.origins[`clusters.${settings?.name}.endpoints`]?.kind !== 'default';
    const running = shouldProbe && settings !== undefined ? await probeRunningCluster(invocation, settings, catalog) : undefined;
    // An unaccepted generation can also belong to a different cluster whose backups were copied here.
    const isDifferentCluster = running !== undefined && !(running instanceof Error) && running.clusterId !== clusterId;
    if (isDone || isDifferentCluster) {
      if (running instanceof Error)
        return {
          json: { ...json, stores: [] },
          text: [
            `${name} is already accepted`,
            `could not check whether the running cluster is a different one: ${running.message}`,
            'if `etcd-warden backup` refuses the cluster, add --accept-cluster to that command',
          ],
        };
      if (running === undefined) return { json: { ...json, stores: [] }, text: `${name} is already accepted` };
      // As after a restore, the generation gets its lineage only with its first backup.
      const fact = {
        kind: 'restore',
        lineage: IMPORTED_LINEAGE,
        clusterId: running.clusterId,
        reason: invocation.options.reason ?? running.reason,
      } as const;
      return factResult(
        { ...json, accepted, next: running },
        `the running cluster ${running.clusterId} is accepted (${running.reason}): its next backup starts a new generation`,
        await writeAcceptance(stores, cluster, fact, signedFactContext(invocation, cluster)),
      );
    }
    const backup = backups.findLast(({ manifest }) => manifest.lineage === lineage)!.id;
    const { reason } = invocation.options;
    const fact = { kind: 'accept', lineage, clusterId, backup, ...(reason === undefined ? {} : { reason }) } as const;
    return factResult(
      json,
      accepted
        ? `${uncertain.join(', ')}: accepted as the same cluster as before; older backups are no longer kept as a precaution`
        : `${name} is accepted; the newest verified backup of each earlier generation is kept until you release it`,
      await writeAcceptance(stores, cluster, fact, signedFactContext(invocation, cluster)),
    );
  });
}

/** @returns the new history that the cluster's next backup will start, if it is not accepted; an error if no member responds */
async function probeRunningCluster(
  { context }: Invocation,
  settings: ClusterConfig,
  catalog: Catalog,
): Promise<NewHistory | undefined | Error> {
  const { detectNewHistory } = await import('../../../backup/take/running-cluster.ts');
  const { accessOf } = await import('../../../etcd/client/access.ts');
  const signal = AbortSignal.any([context.signal, AbortSignal.timeout(PROBE_TIMEOUT_MS)]);
  try {
    return await detectNewHistory(catalog, accessOf(settings), { signal, logger: context.logger, now: context.now() });
  } catch (error) {
    context.signal.throwIfAborted();
    return asError(error);
  }
}
