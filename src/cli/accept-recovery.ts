/** The parts of `accept-cluster` that follow a recovery: the choice between two clusters, and the size of the new one. */
import { planChoice, probeIfRunning, recordChoice } from '../restore/accept-recovery.ts';
import type { ClusterConfig } from '../config/types.ts';
import { refused, usageError } from '../errors.ts';
import { accessOf } from '../etcd/client/access.ts';
import { probeCluster } from '../etcd/cluster/probe.ts';
import { hex } from '../etcd/ids.ts';
import { withStores } from '../store/stores.ts';
import { acceptSize } from '../backup/succession/in-etcd.ts';
import { count } from '../util/words.ts';
import { acceptWith } from './accept-generation.ts';
import type { CommandResult, Invocation } from './command.ts';
import { factResult } from './facts.ts';
import type { CLUSTER_ID, PREVIEW_ACCEPTANCE, REASON } from './flags.ts';
import { resolveCluster } from './selection.ts';

export async function acceptVoters({ context }: Invocation, settings: ClusterConfig, given: string): Promise<CommandResult> {
  const { signal, logger } = context;
  if (!/^\d+$/.test(given))
    throw usageError(`--voters ${JSON.stringify(given)} is not a number`, 'give the number of voters that the cluster has');
  const view = await probeCluster(accessOf(settings), { signal, logger });
  const { voters } = view;
  if (voters !== Number(given))
    throw refused(`--voters is ${given}, but the member list has ${voters}`, `to accept the present size, give --voters ${voters}`);
  await acceptSize(accessOf(settings), view, { keyPrefix: settings.keyPrefix, signal });
  const clusterId = hex(view.clusterId);
  return {
    json: { cluster: settings.name, lineage: null, clusterId, accepted: true, voters, stores: [] },
    text: `cluster ${clusterId} is accepted with ${count(voters, 'voter')}`,
  };
}

/** @returns undefined if there is nothing to choose */
export async function chooseCluster(
  invocation: Invocation<[typeof CLUSTER_ID, typeof REASON, typeof PREVIEW_ACCEPTANCE]>,
  settings: ClusterConfig,
): Promise<CommandResult | undefined> {
  const { loaded, context } = invocation;
  const { clusterId, reason } = invocation.options;
  const access = accessOf(settings);
  const view = await probeIfRunning(access, context);
  if (view === undefined && clusterId === undefined) return undefined;
  const names = loaded.selected.from.length > 0 ? loaded.selected.from : settings.backup.stores;
  return withStores(loaded.config, names, context.logger, async (stores) => {
    const cluster = stores.length === 0 ? settings.name : await resolveCluster(invocation, stores).catch(() => settings.name);
    const request = { settings, access, view, stores, cluster, clusterId, reason };
    const choice = await planChoice(request, context);
    if (choice === undefined) return undefined;

    const { winner, superseded, loss } = choice;
    return acceptWith(invocation, { cluster, lineage: null, clusterId: winner, accepted: true, superseded, loss }, async (json) => {
      const { storeOutcomes, clusterFailures } = await recordChoice(choice, request, context);
      const summary = `cluster ${winner} is accepted, and supersedes ${superseded.join(', ')}; \`etcd-warden doctor\` shows the next steps`;
      const result = factResult(json, summary, storeOutcomes);
      const failureLines = Array.from(clusterFailures, ([id, { message }]) => `not recorded in cluster ${id}: ${message}`);
      return { ...result, text: [result.text, failureLines] };
    });
  });
}
