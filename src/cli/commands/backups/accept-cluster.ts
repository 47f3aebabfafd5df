import type { ClusterConfig } from '../../../config/types.ts';
import { usageError } from '../../../errors.ts';
import { FACT_EXIT_CODES } from '../../facts.ts';
import { CLUSTER_ID, PREVIEW_ACCEPTANCE, REASON } from '../../flags.ts';
import { chosenCluster, hasStores } from '../../selection.ts';
import { defineCommand, type CommandResult } from '../../command.ts';
import { clusterOf } from '../../../store/stores.ts';

export const definition = defineCommand({
  description:
    'Accepts a cluster that another tool has rebuilt or restored. Its backups start a new generation: until you accept it, the daemon reports a problem and stops pruning older backups.\nThis command accepts the running cluster, the newest generation, and backups that may belong to a different cluster than the backups before them. The newest verified backup of each earlier generation is kept until you run `release`.\nClusters restored with `etcd-warden restore` are accepted automatically.\nIf the newest backup is of an emptied cluster that has been restored since, the command is refused: use `backup --accept-cluster`.\nIf a recovery is contested, this command decides for the cluster at the endpoints, and supersedes the other. That needs no store.\nThe command first shows the writes that it gives up, and where they remain. It does not prompt: use --dry-run to see them.',
  exitCodes: FACT_EXIT_CODES,
  examples: [
    ['etcd-warden accept-cluster --cluster prod --reason "restored on 22 November"', 'the stores record the reason'],
    ['etcd-warden accept-cluster --voters 1', 'a recovered cluster stays at one member'],
  ],
  mainFlags: ['reason', 'dry-run', 'cluster-id', 'voters', 'cluster'],
  options: [
    REASON,
    CLUSTER_ID,
    PREVIEW_ACCEPTANCE,
    ['--voters <count>', 'after a restore: accept that the cluster has only this many voters'],
  ],
  findsLocalEtcd: () => true,
  hasSideEffects: true,
  run: async (invocation) => {
    const { loaded } = invocation;
    const [voters, chosen] = [invocation.options.voters, invocation.options.clusterId];
    if (voters !== undefined && chosen !== undefined)
      throw usageError('--voters and --cluster-id cannot be combined', 'choose the cluster first');
    if (voters !== undefined && invocation.options.dryRun === true)
      throw usageError('--voters and --dry-run cannot be combined', '--voters gives up no write');
    const { acceptGeneration, acceptVoters, chooseCluster } = await import('../../accept-generation.ts');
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
